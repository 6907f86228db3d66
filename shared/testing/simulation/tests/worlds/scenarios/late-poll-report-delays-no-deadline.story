# A worker repeats a report that does not end the polling. The deadline still applies.

    2.180  e23 v1: ada submits: poll for e23
    2.180  e23 is submitted: 201
    2.180  e23 v2: a plan of 4 steps is compiled from the intent's draft
    2.180  e23 v3: plan verdict: Autonomous, risk Low
    2.180  e23 v4: run 1 starts
    2.180  e23 v5: `poll` starts, attempt 1
    2.180  the worker receives `poll`, attempt 1
    2.180  e23 v6: `polls` needs a new verdict: InputsKnown
    2.180  e23 v7: `until` starts, attempt 1
    2.180  e23 v8: `poll` will complete asynchronously
    2.180  e23 v9: `until` completes, attempt 1
    2.180  e23 v10: `polls` is evaluated: Autonomous
    2.180  e23 v11: batch `polls` starts with 2 items
    2.180  e23 v12: `polls-0` needs a new verdict: InputsKnown
    2.180  e23 v13: `polls-0` is evaluated: Autonomous
    2.180  e23 v14: `polls-0` starts, attempt 1
    2.180  the worker receives `polls-0`, attempt 1
    2.188  the worker performs `polls-0`
    2.196  e23 v15: `polls-0` fails, attempt 1, with POLL_PENDING: not performed, will be retried
    3.096  e23 v16: `polls-0` starts, attempt 2
    3.096  the worker receives `polls-0`, attempt 2
    3.096  e23 v17: `polls-0` fails, attempt 2, with TOOL_AWAY: not performed, will be retried
    3.985  e23 v18: `polls-0` starts, attempt 3
    3.985  the worker receives `polls-0`, attempt 3
    4.180  the faults stop
    4.412  the worker performs `polls-0`
    4.840  e23 v19: `polls-0` fails, attempt 3, with POLL_PENDING: not performed, will be retried
    5.740  e23 v20: `polls-0` starts, attempt 4
    5.740  the worker receives `polls-0`, attempt 4
    5.740  the worker performs `polls-0`
    5.740  e23 v21: `polls-0` fails, attempt 4, with OUTPUT_INVALID: outcome unknown, will not be retried
    5.740  e23 v22: `polls-1` needs a new verdict: InputsKnown
    5.740  e23 v23: `polls-1` is evaluated: Autonomous
    5.740  e23 v24: `polls-1` starts, attempt 1
    5.740  the worker receives `polls-1`, attempt 1
    5.756  the worker performs `polls-1`
    5.772  e23 v25: `polls-1` fails, attempt 1, with POLL_PENDING: not performed, will be retried
    6.672  e23 v26: `polls-1` starts, attempt 2
    6.672  the worker receives `polls-1`, attempt 2
    6.691  the worker performs `polls-1`
    6.711  e23 v27: `polls-1` fails, attempt 2, with POLL_PENDING: not performed, will be retried
    7.609  the worker performs `poll`
    7.609  e23 v28: `poll` is reported as completed
    7.609  walt calls execution.step.report on e23: 200
    7.609  e23 v29: `poll` fails, attempt 1, with POLL_PENDING: not performed, will be retried
    7.609  e23 v30: `poll` is reported as completed
    7.609  walt calls execution.step.report on e23: 200
    7.611  e23 v31: `polls-1` starts, attempt 3
    7.611  the worker receives `polls-1`, attempt 3
    7.621  the worker performs `polls-1`
    7.631  e23 v32: `polls-1` fails, attempt 3, with POLL_EXHAUSTED: not performed, will not be retried
    7.631  e23 v33: batch `polls` finishes with 2 failed items
    7.834  e23 v34: the execution fails: DEADLINE_EXCEEDED
