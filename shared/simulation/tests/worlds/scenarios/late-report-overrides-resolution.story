# An operator resolves a step as not done, and the retry fails. The worker then reports the first
# attempt as completed.

    8.532  e1 v1: bot asks: later for e1
    8.532  e1 is submitted: 201
    8.532  e1 v2: a plan of 3 steps is compiled from the intent's draft
    8.532  e1 v3: the plan is judged: Autonomous, risk Low
    8.532  e1 v4: run 1 begins
    8.532  e1 v5: `look` starts, attempt 1
    8.532  the worker is asked for `look`, attempt 1
    8.532  e1 v6: `look` fails, attempt 1, with BUSY: it was not done, it is tried again
    8.785  e1 v7: `look` starts, attempt 2
    8.785  the worker is asked for `look`, attempt 2
    8.896  the worker does `look`
    9.008  e1 v8: `look` is done, attempt 2
    9.008  e1 v9: `later` starts, attempt 1
    9.008  the worker is asked for `later`, attempt 1
    9.008  e1 v10: `later` will be completed later
   11.827  e1 v11: it stops: DEADLINE_EXCEEDED
   11.827  e1 v12: `later` fails, attempt 1, with DEADLINE_EXCEEDED: nobody knows whether it was done, it is not tried again
   11.827  e1 v13: it has failed: DEADLINE_EXCEEDED
   14.827  e1 v14: grace says that `later` was not done
   14.827  e1 v15: grace wants it tried again
   14.827  grace asks for execution.resolve of e1: 200
   14.827  e1 v16: run 2 begins
   14.827  e1 v17: `later` starts, attempt 2
   14.827  the worker is asked for `later`, attempt 2
   14.827  e1 v18: `later` will be completed later
   14.827  e1 v19: `later` is reported as failed
   14.827  walt asks for execution.step.report of e1: 200
   14.827  e1 v20: `later` fails, attempt 2, with NOT_DONE: it was not done, it is not tried again
   14.827  walt asks for execution.step.report of e1: 200
   14.827  e1 v21: it has failed: STEP_FAILED
   20.908  the worker does `later`
   20.908  e1 v22: `later` is reported as done
   20.908  walt asks for execution.step.report of e1: 200
   20.908  walt asks for execution.step.report of e1: 200
   20.908  e1 v23: `later` is done, attempt 1
   21.879  the faults stop
