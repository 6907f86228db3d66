# No step starts after a cancellation. The running steps still finish, and their results are
# recorded before the run ends.

    0.100  e1 v1: ada submits: wide for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 7 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Assist, risk Medium
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `a` starts, attempt 1
    0.100  the worker receives `a`, attempt 1
    0.100  e1 v6: `b` starts, attempt 1
    0.100  the worker receives `b`, attempt 1
    0.100  e1 v7: `c` waits for approval
    0.100  e1 v8: `d` waits for approval
    0.100  e1 v9: `f` starts, attempt 1
    0.100  the worker receives `f`, attempt 1
    0.100  the worker performs `f`
    0.100  e1 v10: `f` fails, attempt 1, with INVALID_REPLY: outcome unknown, will not be retried
    0.105  e1 v11: grace cancels the execution
    0.105  grace calls execution.cancel on e1: 200
    0.106  the worker performs `b`
    0.108  the worker performs `a`
    0.113  e1 v12: `b` completes, attempt 1
    0.116  e1 v13: `a` completes, attempt 1
    0.116  e1 v14: the execution fails: CANCELLED
    9.105  the faults stop
