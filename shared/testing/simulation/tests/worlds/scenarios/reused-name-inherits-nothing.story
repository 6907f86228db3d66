# The agent Kit cannot cancel Ada's execution. After Kit is revoked, its own execution is held. A
# new agent with the same name cannot reach that execution, and is not affected by the hold.

    0.100  principal kit v1: kit is added
    0.100  root calls principal.add: 200
    0.500  e1 v1: ada submits: erase for e1
    0.500  e1 is submitted: 201
    0.500  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.500  e1 v3: plan verdict: Assist, risk High
    0.500  e1 v4: run 1 starts
    0.500  e1 v5: `erase` waits for approval
    1.000  e2 v1: kit submits: gate for e2
    1.000  e2 is submitted: 201
    1.000  e2 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e2 v3: plan verdict: Autonomous, risk Low
    1.000  e2 v4: run 1 starts
    1.000  e2 v5: `gate` starts, attempt 1
    1.500  kit calls execution.cancel.many on e1: EXECUTION_NOT_FOUND
    1.600  e2 v6: kit comments: please hurry
    1.600  kit calls execution.comment on e2: 200
    2.000  principal kit v2: kit is revoked
    2.000  root calls principal.revoke: 200
    3.000  principal kit v3: kit is added
    3.000  root calls principal.add: 200
    3.500  kit calls execution.cancel on e2: EXECUTION_NOT_FOUND
    4.000  e2 v7: ada sends the signal `gate`
    4.000  ada calls execution.signal on e2: 200
    4.000  e2 v8: `gate` completes, attempt 1
    4.000  e2 v9: the run waits for the hold on actor:kit (revocation 1)
    4.500  e3 v1: kit submits: echo for e3
    4.500  e3 is submitted: 201
    4.500  e3 v2: a plan of 2 steps is compiled from the intent's draft
    4.500  e3 v3: plan verdict: Autonomous, risk Low
    4.500  e3 v4: run 1 starts
    4.500  e3 v5: `echo` starts, attempt 1
    4.500  e3 v6: `echo` completes, attempt 1
    4.500  e3 v7: `note` needs a new verdict: InputsKnown
    4.500  e3 v8: `note` is evaluated: Autonomous
    4.500  e3 v9: `note` starts, attempt 1
    4.500  the worker receives `note`, attempt 1
    4.502  the worker performs `note`
    4.504  e3 v10: `note` completes, attempt 1
    4.504  e3 v11: the execution completes
    5.000  kit tries token 1: UNAUTHENTICATED
    5.000  kit tries token 2: INVALID_INPUT
    6.000  root calls hold.lift: HOLD_NOT_FOUND
    6.000  hold actor:kit v1: root lifts the hold on actor:kit (revocation 1)
    6.000  root calls hold.lift: 200
    6.000  e2 v10: `note` needs a new verdict: InputsKnown
    6.000  e2 v11: `note` is evaluated: Autonomous
    6.000  e2 v12: `note` starts, attempt 1
    6.000  the worker receives `note`, attempt 1
    6.002  the worker performs `note`
    6.004  e2 v13: `note` completes, attempt 1
    6.004  e2 v14: the execution completes
    6.020  the faults stop
    6.420  e1 v6: grace approves `erase`
    6.420  grace calls execution.approve on e1: 200
    6.420  e1 v7: `erase` starts, attempt 1
    6.420  the worker receives `erase`, attempt 1
    6.422  the worker performs `erase`
    6.424  e1 v8: `erase` completes, attempt 1
    6.424  e1 v9: `note` starts, attempt 1
    6.424  the worker receives `note`, attempt 1
    6.426  the worker performs `note`
    6.428  e1 v10: `note` completes, attempt 1
    6.428  e1 v11: the execution completes
