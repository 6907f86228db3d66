# A worker accepts a step, and every executor crashes before the worker reports the result. The
# report is stored in the log, and the next executor to start completes the step from it. The worker
# is not called again.

    0.100  e1 v1: ada submits: later for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 3 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  the worker receives `look`, attempt 1
    0.102  the worker performs `look`
    0.104  e1 v6: `look` completes, attempt 1
    0.104  e1 v7: `later` starts, attempt 1
    0.104  the worker receives `later`, attempt 1
    0.104  e1 v8: `later` will complete asynchronously
    1.104  executor-1 will crash now
    1.104  executor-2 will crash now
    1.104  executor-1 crashes
    1.104  executor-2 crashes
    2.100  the faults stop
   12.104  the worker performs `later`
   12.104  e1 v9: `later` is reported as completed
   12.104  walt calls execution.step.report on e1: 200
   12.104  e1 v10: `later` completes, attempt 1
   12.104  walt calls execution.step.report on e1: 200
   12.104  e1 v11: `then` starts, attempt 1
   12.104  the worker receives `then`, attempt 1
   12.106  the worker performs `then`
   12.108  e1 v12: `then` completes, attempt 1
   12.108  e1 v13: the execution completes
