# A step waits for approval after an attempt with an unknown outcome, so its inputs cannot be
# corrected.

    2.643  execution 019cad98-af33-7a3e-9416-0627e32564a2 v1: bob submits: later for e1
    2.643  e1 is submitted: 201
    2.643  e1 v2: a plan of 3 steps is compiled from the intent's draft
    2.643  e1 v3: plan verdict: Autonomous, risk Low
    2.643  e1 v4: run 1 starts
    2.643  e1 v5: `look` starts, attempt 1
    2.643  the worker receives `look`, attempt 1
    2.645  the worker performs `look`
    2.647  e1 v6: `look` completes, attempt 1
    2.647  e1 v7: `later` starts, attempt 1
    2.647  the worker receives `later`, attempt 1
    2.647  e1 v8: `later` will complete asynchronously
    6.280  policy active v3: root submits a policy
    6.280  policy active v4: the policy is activated
    6.280  root calls policy.activate: 200
    6.647  the broker's storage is full for 7.000 s
    7.647  the worker performs `later`
   10.447  walt calls execution.step.report on e1: LOG_UNAVAILABLE
   13.247  walt calls execution.step.report on e1: LOG_UNAVAILABLE
   14.647  e1 v9: `later` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
   14.943  e1 v10: `later` needs a new verdict: PolicyChanged
   14.943  e1 v11: `later` is evaluated: Assist
   14.943  e1 v12: `later` waits for approval
   15.843  the faults stop
   15.843  grace calls execution.correct on e1: INVALID_INPUT
   16.243  e1 v13: grace approves `later`
   16.243  grace calls execution.approve on e1: 200
   16.243  e1 v14: `later` starts, attempt 2
   16.243  the worker receives `later`, attempt 2
   16.243  e1 v15: `later` will complete asynchronously
   28.243  the worker performs `later`
   28.243  e1 v16: `later` is reported as completed
   28.243  walt calls execution.step.report on e1: 200
   28.243  e1 v17: `later` completes, attempt 2
   28.243  walt calls execution.step.report on e1: STEP_NOT_IN_FLIGHT
   28.243  e1 v18: `then` needs a new verdict: PolicyChanged
   28.243  e1 v19: `then` is evaluated: Assist
   28.243  e1 v20: `then` waits for approval
   28.643  e1 v21: grace approves `then`
   28.643  grace calls execution.approve on e1: 200
   28.643  e1 v22: `then` starts, attempt 1
   28.643  the worker receives `then`, attempt 1
   28.645  the worker performs `then`
   28.647  e1 v23: `then` completes, attempt 1
   28.647  e1 v24: the execution completes
