# The intake that stores a scheduled run crashes before it arms the timer for the next one. The
# broker redelivers the timer, and the run is stored only once. A hold keeps the run active, so the
# next minute's run is skipped.

    1.000  schedule minutely v1: bob creates the schedule minutely
    1.000  bob calls schedule.create: 200
    2.000  hold all v1: root places a hold on all
    2.000  root calls hold.place: 200
   11.900  intake-1 will crash after its next append
   11.900  intake-2 will crash after its next append
   12.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v1: bob submits: echo for minutely
   12.000  intake-1 crashes after its next append
   12.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v2: a plan of 2 steps is compiled from the intent's draft
   12.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v3: plan verdict: Autonomous, risk Low
   12.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v4: run 1 starts
   12.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v5: the run waits for the hold on all
   50.000  the whole system is paused for 20.000 s
   72.000  execution 382171ec-2bb0-59c9-8410-ccb546a75113 v1: bob submits: echo for minutely
   72.000  execution 382171ec-2bb0-59c9-8410-ccb546a75113 v2: bob cancels the execution
   72.000  execution 382171ec-2bb0-59c9-8410-ccb546a75113 v3: the execution fails: CANCELLED
   75.000  hold all v2: root lifts the hold on all
   75.000  intake-2 crashes after its next append
   75.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v6: `echo` starts, attempt 1
   75.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v7: `echo` completes, attempt 1
   75.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v8: `note` needs a new verdict: InputsKnown
   75.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v9: `note` is evaluated: Autonomous
   75.000  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v10: `note` starts, attempt 1
   75.000  the worker receives `note`, attempt 1
   75.002  the worker performs `note`
   75.004  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v11: `note` completes, attempt 1
   75.004  execution 52395457-91ae-53f5-a943-d5ffc45cf579 v12: the execution completes
   75.300  the faults stop
   87.700  root calls hold.lift: HOLD_NOT_FOUND
   88.100  schedule minutely v2: bob disables the schedule minutely
   88.100  bob calls schedule.disable: 200
