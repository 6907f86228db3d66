# An executor is paused between storing the start of a step and sending the request. The whole
# system also pauses once, so the executor's progress reports reach the broker late without its
# knowledge. It reads the log before it sends the request, and finds that another process has taken
# over the step.

    0.280  e2 v1: bot submits: retry for e2
    0.280  e2 is submitted: 201
    0.280  e2 v2: a plan of 2 steps is compiled from the intent's draft
    0.280  e2 v3: plan verdict: Autonomous, risk Low
    0.280  e2 v4: run 1 starts
    0.280  e2 v5: `flaky` starts, attempt 1
    0.280  executor-2 is paused for 18.000 s
    2.404  the whole system is paused for 5.000 s
    7.404  e1 v1: bob submits: mail for e1
    7.404  e1 is submitted: 201
    7.404  e1 v2: a plan of 2 steps is compiled from the intent's draft
    7.404  e1 v3: plan verdict: Assist, risk Medium
    7.704  the faults stop
   15.280  e2 v6: `flaky` is taken over, attempt 2
   15.280  the worker receives `flaky`, attempt 2
   15.282  the worker performs `flaky`
   15.284  e2 v7: `flaky` completes, attempt 2
   15.284  e2 v8: `then` starts, attempt 1
   15.284  the worker receives `then`, attempt 1
   15.286  the worker performs `then`
   15.288  e2 v9: `then` completes, attempt 1
   15.288  e2 v10: the execution completes
   22.404  e1 v4: run 1 starts
   22.404  e1 v5: `list` starts, attempt 1
   22.404  the worker receives `list`, attempt 1
   22.406  the worker performs `list`
   22.408  e1 v6: `list` completes, attempt 1
   22.408  e1 v7: `send` waits for approval
   22.504  e1 v8: grace approves `send`
   22.504  grace calls execution.approve on e1: 200
   22.504  e1 v9: `send` starts, attempt 1
   22.504  the worker receives `send`, attempt 1
   22.506  the worker performs `send`
   22.508  e1 v10: `send` completes, attempt 1
   22.508  e1 v11: the execution completes
