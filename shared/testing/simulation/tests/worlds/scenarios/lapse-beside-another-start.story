# A vote lapses in the decision that starts another step. Replay must accept that order.

    0.380  principal ivy v1: ivy is added
    0.800  root calls principal.add: 200
    1.104  e14 v1: ada submits: change for e14
    1.106  e14 is submitted: 201
    1.110  e14 v2: a plan of 2 steps is compiled from the intent's draft
    1.115  e14 v3: plan verdict: Assist, risk Medium
    1.119  e14 v4: run 1 starts
    1.123  e14 v5: `change` waits for approval
    1.337  e3 v1: bob submits: retry for e3
    1.340  e3 v2: a plan of 2 steps is compiled from the intent's draft
    1.341  e3 is submitted: 201
    1.387  e3 v3: plan verdict: Autonomous, risk Low
    1.414  e3 v4: the execution completes
    1.729  e14 v6: ivy approves `change`
    1.730  ivy calls execution.approve on e14: 200
    2.039  principal ivy v2: ivy is revoked
    2.039  root calls principal.revoke: 200
    3.059  e14 v7: the vote of ivy on `change` lapses
    3.059  e14 v8: `look` starts, attempt 1
    3.059  the worker receives `look`, attempt 1
    3.059  e14 v9: `change` waits for approval
    3.061  the worker performs `look`
    3.070  e14 v10: `look` completes, attempt 1
   10.337  the faults stop
   23.059  e14 v11: the execution fails: APPROVAL_EXPIRED
