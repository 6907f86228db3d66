# An executor is paused between storing the start of a step and sending the request, for longer than
# the broker's redelivery delay. Another process takes over the step, so the first executor does not
# send its request.

    0.100  e1 v1: ada submits: chain for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  executor-2 is paused for 33.000 s
    5.000  executor-1 will crash now
    5.000  executor-1 crashes
   30.000  e2 v1: ada submits: wait for e2
   30.000  e2 is submitted: 201
   30.000  e2 v2: a plan of 4 steps is compiled from the intent's draft
   30.000  e2 v3: plan verdict: Autonomous, risk Low
   30.000  e2 v4: run 1 starts
   30.000  e2 v5: `long` starts, attempt 1
   30.000  e2 v6: `short` starts, attempt 1
   30.020  the faults stop
   30.100  e1 v6: `look` is taken over, attempt 2
   30.100  the worker receives `look`, attempt 2
   30.102  the worker performs `look`
   30.104  e1 v7: `look` completes, attempt 2
   30.104  e1 v8: `note` needs a new verdict: InputsKnown
   30.104  e1 v9: `note` is evaluated: Autonomous
   30.700  e2 v7: `short` completes, attempt 1
   30.700  e2 v8: `note` starts, attempt 1
   30.700  the worker receives `note`, attempt 1
   30.702  the worker performs `note`
   30.704  e2 v9: `note` completes, attempt 1
   33.100  e1 v10: `note` starts, attempt 1
   33.100  the worker receives `note`, attempt 1
   33.102  the worker performs `note`
   33.104  e1 v11: `note` completes, attempt 1
   33.104  e1 v12: the execution completes
   36.000  e2 v10: `long` completes, attempt 1
   36.000  e2 v11: `end` starts, attempt 1
   36.000  the worker receives `end`, attempt 1
   36.002  the worker performs `end`
   36.004  e2 v12: `end` completes, attempt 1
   36.004  e2 v13: the execution completes
