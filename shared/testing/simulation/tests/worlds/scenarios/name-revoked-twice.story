# Two agents are named Kit in turn, and both are revoked. Lifting the second one's hold does not
# release the first one's execution.

    0.100  principal kit v1: kit is added
    0.100  root calls principal.add: 200
    1.000  e1 v1: kit submits: gate for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e1 v3: plan verdict: Autonomous, risk Low
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `gate` starts, attempt 1
    2.000  principal kit v2: kit is revoked
    2.000  root calls principal.revoke: 200
    3.000  principal kit v3: kit is added
    3.000  root calls principal.add: 200
    4.000  e2 v1: kit submits: gate for e2
    4.000  e2 is submitted: 201
    4.000  e2 v2: a plan of 2 steps is compiled from the intent's draft
    4.000  e2 v3: plan verdict: Autonomous, risk Low
    4.000  e2 v4: run 1 starts
    4.000  e2 v5: `gate` starts, attempt 1
    5.000  principal kit v4: kit is revoked
    5.000  root calls principal.revoke: 200
    7.000  e1 v6: ada sends the signal `gate`
    7.000  ada calls execution.signal on e1: 200
    7.000  e1 v7: `gate` completes, attempt 1
    7.000  e1 v8: the run waits for the hold on actor:kit (revocation 1)
    7.500  e2 v6: ada sends the signal `gate`
    7.500  ada calls execution.signal on e2: 200
    7.500  e2 v7: `gate` completes, attempt 1
    7.500  e2 v8: the run waits for the hold on actor:kit (revocation 2)
    8.000  hold actor:kit v1: root lifts the hold on actor:kit (revocation 2)
    8.000  root calls hold.lift: 200
    8.001  e2 v9: `note` needs a new verdict: InputsKnown
    8.001  e2 v10: `note` is evaluated: Autonomous
    8.001  e2 v11: `note` starts, attempt 1
    8.001  the worker receives `note`, attempt 1
    8.003  the worker performs `note`
    8.005  e2 v12: `note` completes, attempt 1
    8.005  e2 v13: the execution completes
   12.000  kit tries token 1: UNAUTHENTICATED
   12.000  kit tries token 2: UNAUTHENTICATED
   12.020  the faults stop
   12.420  hold actor:kit v2: root lifts the hold on actor:kit (revocation 1)
   12.420  root calls hold.lift: 200
   12.420  e1 v9: `note` needs a new verdict: InputsKnown
   12.420  e1 v10: `note` is evaluated: Autonomous
   12.420  e1 v11: `note` starts, attempt 1
   12.420  the worker receives `note`, attempt 1
   12.422  the worker performs `note`
   12.424  e1 v12: `note` completes, attempt 1
   12.424  e1 v13: the execution completes
