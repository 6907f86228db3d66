# The log records what an execution waits for, but the process crashes before it arms the timer. The
# broker redelivers the wake-up, and another process arms the timer.

    0.050  executor-1 will crash before its next arm
    0.050  executor-2 will crash before its next arm
    0.050  planner-1 will crash before its next arm
    0.050  planner-2 will crash before its next arm
    0.100  e1 v1: ada submits: wait for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 4 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Autonomous, risk Low
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `long` starts, attempt 1
    0.100  e1 v6: `short` starts, attempt 1
    0.100  executor-2 crashes before its next arm
    0.200  e2 v1: ada submits: absent for e2
    0.200  e2 is submitted: 201
    0.200  e2 v2: draft 1 is requested from a planner
    0.200  planner-1 crashes before its next arm
    0.220  the faults stop
   15.100  e1 v7: `long` completes, attempt 1
   15.100  e1 v8: `short` completes, attempt 1
   15.100  e1 v9: `note` starts, attempt 1
   15.100  the worker receives `note`, attempt 1
   15.102  the worker performs `note`
   15.104  e1 v10: `note` completes, attempt 1
   15.104  e1 v11: `end` starts, attempt 1
   15.104  the worker receives `end`, attempt 1
   15.106  the worker performs `end`
   15.108  e1 v12: `end` completes, attempt 1
   15.108  e1 v13: the execution completes
 3600.200  e2 v3: the plan is rejected: no draft was submitted in time
