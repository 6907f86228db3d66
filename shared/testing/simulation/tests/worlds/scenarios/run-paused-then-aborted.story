# A run is paused while a worker completes a step asynchronously. The worker's report is recorded,
# and no step starts until the run is resumed. The run is then aborted, after which it cannot be
# retried.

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
    1.104  e1 v9: root pauses the run
    1.104  root calls execution.pause on e1: 200
    5.104  the worker performs `later`
    5.104  e1 v10: `later` is reported as completed
    5.104  walt calls execution.step.report on e1: 200
    5.104  e1 v11: `later` completes, attempt 1
    5.104  walt calls execution.step.report on e1: 200
    8.104  e1 v12: root resumes the run
    8.104  root calls execution.resume on e1: 200
    8.104  e1 v13: `then` starts, attempt 1
    8.104  the worker receives `then`, attempt 1
    8.104  e1 v14: root cancels the execution
    8.104  root calls execution.abort on e1: 200
    8.106  the worker performs `then`
    8.108  e1 v15: `then` completes, attempt 1
    8.108  e1 v16: the execution fails: CANCELLED
    9.108  root calls execution.retry on e1: RETRY_NOT_PERMITTED
   20.000  e2 v1: bob submits: echo for e2
   20.000  e2 is submitted: 201
   20.000  e2 v2: a plan of 2 steps is compiled from the intent's draft
   20.000  e2 v3: plan verdict: Autonomous, risk Low
   20.000  e2 v4: run 1 starts
   20.000  e2 v5: `echo` starts, attempt 1
   20.000  e2 v6: `echo` completes, attempt 1
   20.000  e2 v7: `note` needs a new verdict: InputsKnown
   20.000  e2 v8: `note` is evaluated: Autonomous
   20.000  e2 v9: `note` starts, attempt 1
   20.000  the worker receives `note`, attempt 1
   20.002  the worker performs `note`
   20.004  e2 v10: `note` completes, attempt 1
   20.004  e2 v11: the execution completes
   20.020  the faults stop
