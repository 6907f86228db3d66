# A step waits for approval after an attempt with an unknown outcome, so its inputs cannot be
# corrected.

    2.643  execution 019cad98-af33-7a3e-9416-0627e32564a2 v1: bob asks: later for e1
    2.643  e1 is submitted: 201
    2.643  e1 v2: a plan of 3 steps is compiled from the intent's draft
    2.643  e1 v3: the plan is judged: Autonomous, risk Low
    2.643  e1 v4: run 1 begins
    2.643  e1 v5: `look` starts, attempt 1
    2.643  the worker is asked for `look`, attempt 1
    2.645  the worker does `look`
    2.647  e1 v6: `look` is done, attempt 1
    2.647  e1 v7: `later` starts, attempt 1
    2.647  the worker is asked for `later`, attempt 1
    2.647  e1 v8: `later` will be completed later
    6.280  policy active v3: root wants another policy
    6.280  policy active v4: the policy is active
    6.280  root asks for policy.activate: 200
    6.647  the broker has no room for 7.000 s
    7.647  the worker does `later`
   10.447  walt asks for execution.step.report of e1: LOG_UNAVAILABLE
   13.247  walt asks for execution.step.report of e1: LOG_UNAVAILABLE
   14.647  e1 v9: `later` fails, attempt 1, with TIMEOUT: nobody knows whether it was done, it is tried again
   14.943  e1 v10: `later` is to be judged again: PolicyChanged
   14.943  e1 v11: `later` is judged: Assist
   14.943  e1 v12: `later` waits for someone to approve it
   15.843  the faults stop
   15.843  grace asks for execution.correct of e1: INVALID_INPUT
   16.243  e1 v13: grace approves `later`
   16.243  grace asks for execution.approve of e1: 200
   16.243  e1 v14: `later` starts, attempt 2
   16.243  the worker is asked for `later`, attempt 2
   16.243  e1 v15: `later` will be completed later
   28.243  the worker does `later`
   28.243  e1 v16: `later` is reported as done
   28.243  walt asks for execution.step.report of e1: 200
   28.243  walt asks for execution.step.report of e1: 200
   28.243  e1 v17: `later` is done, attempt 2
   28.243  e1 v18: `then` is to be judged again: PolicyChanged
   28.243  e1 v19: `then` is judged: Assist
   28.243  e1 v20: `then` waits for someone to approve it
   28.643  e1 v21: grace approves `then`
   28.643  grace asks for execution.approve of e1: 200
   28.643  e1 v22: `then` starts, attempt 1
   28.643  the worker is asked for `then`, attempt 1
   28.645  the worker does `then`
   28.647  e1 v23: `then` is done, attempt 1
   28.647  e1 v24: it is completed
