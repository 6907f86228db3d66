# An executor is paused right after it has called the worker. After 15 s, the broker redelivers the
# wake-up to the same process. After 30 s, it delivers the wake-up to the other executor, which
# takes over the step with a new attempt and the same idempotency key. When the first executor
# resumes, it finds that the step was taken over and completed, and drops its own attempt. The step
# completes only once.

    0.100  e1 v1: ada submits: chain for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  the worker receives `look`, attempt 1
    0.101  executor-2 is paused for 33.000 s
    0.102  the worker performs `look`
    0.120  the faults stop
   30.100  e1 v6: `look` is taken over, attempt 2
   30.100  the worker receives `look`, attempt 2
   30.102  the worker performs `look`
   30.104  e1 v7: `look` completes, attempt 2
   30.104  e1 v8: `note` needs a new verdict: InputsKnown
   30.104  e1 v9: `note` is evaluated: Autonomous
   33.101  e1 v10: `note` starts, attempt 1
   33.101  the worker receives `note`, attempt 1
   33.103  the worker performs `note`
   33.105  e1 v11: `note` completes, attempt 1
   33.105  e1 v12: the execution completes
