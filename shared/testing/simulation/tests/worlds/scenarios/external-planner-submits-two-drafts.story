# The intent has no draft. The first submitted draft does not compile, and the second one does. The
# log contains both drafts, and the reason why the first was rejected.

    0.100  e1 v1: bob submits: absent for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: draft 1 is requested from a planner
    0.500  e1 v3: pat submits a draft
    0.500  e1 v4: the draft is rejected: it does not compile
    0.500  pat calls plan.compile (draft) on e1: PLAN_REJECTED
    0.500  e1 v5: draft 2 is requested from a planner
    1.000  e1 v6: pat submits a draft
    1.000  e1 v7: a plan of 2 steps is compiled from the submitted draft
    1.000  pat calls plan.compile (draft) on e1: 200
    1.000  e1 v8: plan verdict: Autonomous, risk Low
    1.000  e1 v9: run 1 starts
    1.000  e1 v10: `look` starts, attempt 1
    1.000  the worker receives `look`, attempt 1
    1.002  the worker performs `look`
    1.004  e1 v11: `look` completes, attempt 1
    1.004  e1 v12: `note` needs a new verdict: InputsKnown
    1.004  e1 v13: `note` is evaluated: Autonomous
    1.004  e1 v14: `note` starts, attempt 1
    1.004  the worker receives `note`, attempt 1
    1.006  the worker performs `note`
    1.008  e1 v15: `note` completes, attempt 1
    1.008  e1 v16: the execution completes
   10.000  the faults stop
