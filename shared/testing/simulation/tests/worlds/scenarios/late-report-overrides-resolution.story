# An operator resolves a step as not done, and the retry fails. The worker then reports the first
# attempt as completed.

    8.532  e1 v1: bot submits: later for e1
    8.532  e1 is submitted: 201
    8.532  e1 v2: a plan of 3 steps is compiled from the intent's draft
    8.532  e1 v3: plan verdict: Autonomous, risk Low
    8.532  e1 v4: run 1 starts
    8.532  e1 v5: `look` starts, attempt 1
    8.532  the worker receives `look`, attempt 1
    8.532  e1 v6: `look` fails, attempt 1, with BUSY: not performed, will be retried
    8.785  e1 v7: `look` starts, attempt 2
    8.785  the worker receives `look`, attempt 2
    8.896  the worker performs `look`
    9.008  e1 v8: `look` completes, attempt 2
    9.008  e1 v9: `later` starts, attempt 1
    9.008  the worker receives `later`, attempt 1
    9.008  e1 v10: `later` will complete asynchronously
   11.827  e1 v11: the run is stopping: DEADLINE_EXCEEDED
   11.827  e1 v12: `later` fails, attempt 1, with DEADLINE_EXCEEDED: outcome unknown, will not be retried
   11.827  e1 v13: the execution fails: DEADLINE_EXCEEDED
   14.827  e1 v14: grace resolves `later` as not done
   14.827  e1 v15: grace requests a retry
   14.827  grace calls execution.resolve on e1: 200
   14.827  e1 v16: run 2 starts
   14.827  e1 v17: `later` starts, attempt 2
   14.827  the worker receives `later`, attempt 2
   14.827  e1 v18: `later` will complete asynchronously
   14.827  e1 v19: `later` is reported as failed
   14.827  walt calls execution.step.report on e1: 200
   14.827  e1 v20: `later` fails, attempt 2, with NOT_DONE: not performed, will not be retried
   14.827  e1 v21: the execution fails: STEP_FAILED
   14.827  walt calls execution.step.report on e1: 200
   20.908  the worker performs `later`
   20.908  e1 v22: `later` is reported as completed
   20.908  e1 v1: intake reports OUTCOME_CONTRADICTED: the worker reported that attempt 1 of step `later` succeeded, after it was resolved as not done
   20.908  walt calls execution.step.report on e1: 200
   20.908  e1 v23: `later` completes, attempt 1
   20.908  walt calls execution.step.report on e1: EXECUTION_ENDED
   21.879  the faults stop
