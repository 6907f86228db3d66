# A poll is reported after its step has failed. Its output does not satisfy the condition, so the step stays failed.

    0.083  task 019cad98-a533-7957-8adb-7ce56564362f v1: root opens the task for tod
    0.083  root calls task.open: 200
    1.587  execution 019cad98-ab13-786a-85a5-8fa79d63d90a v1: tod (through root) submits: poll for e22
    1.587  e22 is submitted: 201
    1.587  e22 v2: a plan of 4 steps is compiled from the intent's draft
    1.587  task 019cad98-a533-7957-8adb-7ce56564362f v2: an attempted call is recorded
    1.587  e22 v3: plan verdict: Autonomous, risk Low
    1.587  e22 v4: run 1 starts
    1.587  e22 v5: `poll` needs a new verdict: AboutToStart
    1.587  e22 v6: `polls` needs a new verdict: InputsKnown
    1.587  e22 v7: `until` needs a new verdict: AboutToStart
    1.587  task 019cad98-a533-7957-8adb-7ce56564362f v3: `shop/look`, call 1 is recorded
    1.587  e22 v8: `poll` is evaluated: Autonomous
    1.587  e22 v9: `polls` is evaluated: Autonomous
    1.587  task 019cad98-a533-7957-8adb-7ce56564362f v4: `core.date/wait`, call 2 is recorded
    1.587  e22 v10: `until` is evaluated: Autonomous
    1.587  e22 v11: batch `polls` starts with 2 items
    1.587  e22 v12: `poll` starts, attempt 1
    1.587  the worker receives `poll`, attempt 1
    1.587  e22 v13: `polls-0` needs a new verdict: InputsKnown
    1.587  e22 v14: `until` starts, attempt 1
    1.587  e22 v15: `until` completes, attempt 1
    1.587  task 019cad98-a533-7957-8adb-7ce56564362f v5: `shop/look`, call 3 is recorded
    1.587  task 019cad98-a533-7957-8adb-7ce56564362f v6: the result of call 2 is recorded
    1.587  e22 v16: `polls-0` is evaluated: Autonomous
    1.587  e22 v17: `polls-0` starts, attempt 1
    1.587  the worker receives `polls-0`, attempt 1
    1.887  the faults stop
    1.975  the worker performs `poll`
    2.363  e22 v18: `poll` fails, attempt 1, with POLL_PENDING: not performed, will be retried
    2.656  the worker performs `polls-0`
    3.087  e22 v19: `polls-0` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
    3.263  e22 v20: `poll` starts, attempt 2
    3.263  the worker receives `poll`, attempt 2
    3.276  the worker performs `poll`
    3.289  e22 v21: `poll` fails, attempt 2, with POLL_PENDING: not performed, will be retried
    3.571  e22 v22: `polls-0` starts, attempt 2
    3.571  the worker receives `polls-0`, attempt 2
    3.571  e22 v23: `polls-0` will complete asynchronously
    4.189  e22 v24: `poll` starts, attempt 3
    4.189  the worker receives `poll`, attempt 3
    4.509  the worker performs `poll`
    4.830  e22 v25: `poll` fails, attempt 3, with POLL_EXHAUSTED: not performed, will not be retried
   15.571  the worker performs `polls-0`
   15.571  e22 v26: `polls-0` fails, attempt 2, with TIMEOUT: outcome unknown, will not be retried
   15.571  e22 v27: the execution fails: STEP_FAILED
   15.571  e22 v28: `polls-0` is reported as completed
   15.571  walt calls execution.step.report on e22: 200
   15.571  walt calls execution.step.report on e22: 200
