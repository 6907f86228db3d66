# Ivy approves, is revoked, is added again and approves again before her first vote has lapsed.
# The second vote replaces the first, so the two never make the quorum of two.

    0.049  policy active v3: root submits a policy
    0.103  policy active v4: the policy is activated
    0.103  root calls policy.activate: 200
    0.245  principal kit v1: kit is added
    0.245  root calls principal.add: 200
    0.339  principal ivy v1: ivy is added
    0.339  root calls principal.add: 200
    0.417  policy active v5: root submits a policy
    0.421  policy active v6: the policy is activated
    0.421  root calls policy.activate: 200
    2.188  e14 v1: kit submits: wait for e14
    2.188  e14 is submitted: 201
    2.192  e14 v2: a plan of 4 steps is compiled from the intent's draft
    2.192  e14 v3: plan verdict: Autonomous, risk Low
    2.198  e14 v4: run 1 starts
    2.200  e14 v5: `long` starts, attempt 1
    2.200  e14 v6: `short` starts, attempt 1
    2.245  kit calls plan.verify on e14: PLAN_NOT_FOUND
    2.799  e14 v7: kit cancels the execution
    2.799  e14 v8: `long` fails, attempt 1, with CANCELLED: not performed, will not be retried
    2.799  e14 v9: `short` fails, attempt 1, with CANCELLED: not performed, will not be retried
    2.799  e14 v10: the execution fails: CANCELLED
    2.801  kit calls execution.cancel on e14: 200
    2.829  kit calls execution.signal on e14: EXECUTION_ENDED
    2.900  e13 v1: ada submits: erase for e13
    2.900  e13 is submitted: 201
    2.905  e13 v2: a plan of 2 steps is compiled from the intent's draft
    2.907  e13 v3: plan verdict: Assist, risk High
    2.907  e13 v4: run 1 starts
    2.909  e13 v5: `erase` waits for 2 approvals
    3.561  e13 v6: ivy approves `erase`
    3.561  ivy calls execution.approve on e13: 200
    3.811  principal ivy v2: ivy is revoked
    3.811  root calls principal.revoke: 200
    3.828  principal ivy v3: ivy is added
    3.828  root calls principal.add: 200
    3.840  e13 v7: ivy approves `erase`
    3.843  ivy calls execution.approve on e13: 200
   10.997  e1 v1: ada submits: later for e1
   10.997  e1 is submitted: 201
   10.997  e1 v2: a plan of 3 steps is compiled from the intent's draft
   10.997  e1 v3: plan verdict: Autonomous, risk Low
   11.011  the faults stop
   11.411  e13 v8: grace approves `erase`
   11.411  grace calls execution.approve on e13: 200
   11.411  e1 v4: root starts the execution manually
   11.411  e13 v9: `erase` starts, attempt 1
   11.411  the worker receives `erase`, attempt 1
   11.411  e1 v5: run 1 starts
   11.411  root calls execution.start on e1: 200
   11.411  e1 v6: `look` starts, attempt 1
   11.411  the worker receives `look`, attempt 1
   11.413  the worker performs `erase`
   11.413  the worker performs `look`
   11.415  e1 v7: `look` completes, attempt 1
   11.415  e13 v10: `erase` completes, attempt 1
   11.415  e1 v8: `later` starts, attempt 1
   11.415  e13 v11: `note` starts, attempt 1
   11.415  the worker receives `later`, attempt 1
   11.415  the worker receives `note`, attempt 1
   11.415  e1 v9: `later` will complete asynchronously
   11.417  the worker performs `note`
   11.419  e13 v12: `note` completes, attempt 1
   11.419  e13 v13: the execution completes
   22.907  the worker performs `later`
   22.907  e1 v10: `later` is reported as completed
   22.907  walt calls execution.step.report on e1: 200
   22.907  e1 v11: `later` completes, attempt 1
   22.907  e1 v12: `then` starts, attempt 1
   22.907  walt calls execution.step.report on e1: STEP_NOT_IN_FLIGHT
   22.907  the worker receives `then`, attempt 1
   22.909  the worker performs `then`
   22.911  e1 v13: `then` completes, attempt 1
   22.911  e1 v14: the execution completes
