# An executor is paused, and the other one takes over its step and crashes. The first executor has
# resumed, and is still waiting for the response to its own request when the wake-up is redelivered
# to it. Because another process had the wake-up in between, it reloads the log and continues
# immediately, before its own request times out.

    0.100  e1 v1: ada submits: chain for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  the worker receives `look`, attempt 1
    0.100  the worker performs `look`
    0.101  executor-2 is paused for 31.000 s
   30.100  e1 v6: `look` is taken over, attempt 2
   30.100  the worker receives `look`, attempt 2
   31.338  the worker performs `look`
   31.500  executor-1 will crash now
   31.500  executor-1 crashes
   31.600  the broker redelivers unacknowledged messages to any process
   31.600  e1 v7: `look` is taken over, attempt 3
   31.600  the worker receives `look`, attempt 3
   31.608  the worker performs `look`
   31.617  e1 v8: `look` completes, attempt 3
   31.617  e1 v9: `note` needs a new verdict: InputsKnown
   31.617  e1 v10: `note` is evaluated: Autonomous
   31.617  e1 v11: `note` starts, attempt 1
   31.617  the worker receives `note`, attempt 1
   32.131  the worker performs `note`
   32.645  e1 v12: `note` completes, attempt 1
   32.645  e1 v13: the execution completes
   40.600  the faults stop
