# An executor is killed after the worker has received its request, so the response is lost. The
# other executor takes over the attempt with the same idempotency key. The takeover does not count
# as a retry.

    0.100  executor-1 will crash after its next dispatch
    0.100  executor-2 will crash after its next dispatch
    0.100  e1 v1: ada submits: chain for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  executor-2 crashes after its next dispatch
    0.100  the worker receives `look`, attempt 1
    0.102  the worker performs `look`
    0.400  the faults stop
   15.100  e1 v6: `look` is taken over, attempt 2
   15.100  the worker receives `look`, attempt 2
   15.102  the worker performs `look`
   15.104  e1 v7: `look` completes, attempt 2
   15.104  e1 v8: `note` needs a new verdict: InputsKnown
   15.104  e1 v9: `note` is evaluated: Autonomous
   15.104  e1 v10: `note` starts, attempt 1
   15.104  the worker receives `note`, attempt 1
   15.106  the worker performs `note`
   15.108  e1 v11: `note` completes, attempt 1
   15.108  e1 v12: the execution completes
