# Only one call to the shop may run at a time. An executor crashes after it has claimed the slot and
# before it starts the step. The other execution stays queued, even across a long pause, until the
# first one has used the slot.

    0.100  policy active v3: root submits a policy
    0.100  policy active v4: the policy is activated
    0.100  root calls policy.activate: 200
    0.500  executor-2 will crash after its next change to slots
    1.000  e1 v1: ada submits: echo for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e1 v3: plan verdict: Autonomous, risk Low
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `echo` starts, attempt 1
    1.000  e1 v6: `echo` completes, attempt 1
    1.000  e1 v7: `note` needs a new verdict: InputsKnown
    1.000  e1 v8: `note` is evaluated: Autonomous
    1.000  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v1: 1 of 1 slots of shop are taken
    1.000  executor-2 crashes after its next change to slots
    5.000  e2 v1: bob submits: echo for e2
    5.000  e2 is submitted: 201
    5.000  e2 v2: a plan of 2 steps is compiled from the intent's draft
    5.000  e2 v3: plan verdict: Autonomous, risk Low
    5.000  e2 v4: run 1 starts
    5.000  e2 v5: `echo` starts, attempt 1
    5.000  e2 v6: `echo` completes, attempt 1
    5.000  e2 v7: `note` needs a new verdict: InputsKnown
    5.000  e2 v8: `note` is evaluated: Autonomous
    5.000  e2 v9: `note` is queued for shop
    6.000  the whole system is paused for 660.000 s
  666.000  e1 v9: `note` starts, attempt 1
  666.000  the worker receives `note`, attempt 1
  666.002  the worker performs `note`
  666.004  e1 v10: `note` completes, attempt 1
  666.004  e1 v11: the execution completes
  666.004  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v2: 1 of 1 slots of shop are taken
  666.004  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v3: 1 of 1 slots of shop are taken
  666.004  e2 v10: `note` starts, attempt 1
  666.004  the worker receives `note`, attempt 1
  666.006  the worker performs `note`
  666.008  e2 v11: `note` completes, attempt 1
  666.008  e2 v12: the execution completes
  666.008  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v4: 0 of 1 slots of shop are taken
  666.020  the faults stop
