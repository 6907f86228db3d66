# Sending the same request twice creates one execution. A different request with the same
# idempotency key is rejected.

    0.100  the responses to the next 1 appends of intake-1 will be lost
    0.100  e1 v1: ada submits: pair for e1
    0.100  e1 v2: a plan of 3 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `a` starts, attempt 1
    0.100  the worker receives `a`, attempt 1
    0.100  e1 v6: `b` starts, attempt 1
    0.100  the worker receives `b`, attempt 1
    0.102  the worker performs `a`
    0.102  the worker performs `b`
    0.104  e1 v7: `b` completes, attempt 1
    0.104  e1 v8: `a` completes, attempt 1
    0.104  e1 v9: `c` starts, attempt 1
    0.104  the worker receives `c`, attempt 1
    0.106  the worker performs `c`
    0.108  e1 v10: `c` completes, attempt 1
    0.108  e1 v11: the execution completes
    0.200  e1 is submitted: 200
    0.300  ada submits e1 with another body: IDEMPOTENCY_CONFLICT
    0.320  the faults stop
    0.800  e1 is submitted: 200
