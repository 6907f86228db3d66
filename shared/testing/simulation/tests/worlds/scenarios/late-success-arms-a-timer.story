# A paused executor stores a late success after it has lost its messages. Until it wakes the next driver, only the
# timer that it armed beforehand resumes the execution.

    0.428  policy active v3: root submits a policy
    0.434  policy active v4: the policy is activated
    0.434  root calls policy.activate: 200
    3.033  e1 v1: ada submits: choice for e1
    3.033  e1 is submitted: 201
    3.038  e1 v2: a plan of 9 steps is compiled from the intent's draft
    3.045  e1 v3: plan verdict: Assist, risk Medium
    3.046  e1 v4: run 1 starts
    3.050  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v1: 1 of 2 slots of shop are taken
    3.050  e1 v5: `look` starts, attempt 1
    3.050  the worker receives `look`, attempt 1
    3.058  the worker performs `look`
    3.066  e1 v6: `look` completes, attempt 1
    3.068  e1 v7: `each-0` needs a new verdict: InputsKnown
    3.070  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v1: 1 of 1 slots of shop/note are taken
    3.074  e1 v8: `thank` starts, attempt 1
    3.077  e1 v9: `each-0` is evaluated: Assist
    3.078  the worker receives `thank`, attempt 1
    3.082  e1 v10: `each-0` waits for approval
    3.082  e1 v11: `each-1` is skipped: its condition is false: item != 'two'
    3.139  e1 v12: `report` is skipped: its condition is false: steps.look.output.paid.minor > 5000
    3.142  e1 v13: `follow` is skipped: required step `report` was skipped
    3.143  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v2: 0 of 2 slots of shop are taken
    5.514  e15 v1: ada submits: later for e15
    5.524  e15 v2: a plan of 3 steps is compiled from the intent's draft
    5.550  e15 is submitted: 201
    5.563  e15 v3: plan verdict: Autonomous, risk Low
    5.563  e15 v4: run 1 starts
    5.563  executor-2 will pause for 0.200 s before its next append
    5.578  executor-2 will crash after its next change to slots
    5.668  e16 v1: ada submits: pair for e16
    5.668  e16 is submitted: 201
    5.672  e16 v2: a plan of 3 steps is compiled from the intent's draft
    5.682  e16 v3: plan verdict: Autonomous, risk Low
    5.764  e17 v1: ada submits: later for e17
    5.764  e17 v2: a plan of 3 steps is compiled from the intent's draft
    5.767  e17 is submitted: 201
    5.768  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v3: 1 of 2 slots of shop are taken
    5.768  executor-2 crashes after its next change to slots
    5.768  e17 v3: plan verdict: Autonomous, risk Low
    5.777  e17 v4: run 1 starts
    5.834  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v4: 2 of 2 slots of shop are taken
    5.834  e17 v5: `look` starts, attempt 1
    5.835  the worker receives `look`, attempt 1
    5.849  executor-1 will pause for 20.000 s before its next append
    6.781  e1 v14: heidi approves `each-0`
    6.808  heidi calls execution.approve on e1: 200
    7.506  the worker performs `look`
    9.219  the broker redelivers unacknowledged messages to any process
    9.224  e16 v4: run 1 starts
    9.224  e17 v6: `look` is taken over, attempt 2
    9.224  e15 v5: `look` starts, attempt 1
    9.224  the worker receives `look`, attempt 1
    9.226  e16 v5: `a` is queued for shop/note
    9.227  e17 v7: `look` fails, attempt 2, with CALL_LOST: outcome unknown, will be retried
    9.229  e16 v6: `b` is queued for shop
    9.230  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v5: 2 of 2 slots of shop are taken
    9.239  the worker performs `look`
    9.258  e15 v6: `look` completes, attempt 1
    9.297  e15 v7: `later` is queued for shop/note
    9.302  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v6: 2 of 2 slots of shop are taken
    9.488  e17 v8: `look` is queued for shop
   13.507  the whole system is paused for 130.000 s
  143.507  the whole system is paused for 130.000 s
  273.507  e1 v15: `each-0` is queued for shop
  273.510  e17 v9: `look` completes, attempt 1
  273.569  e1 v16: `thank` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
  273.570  e17 v10: `later` is queued for shop/note
  273.570  policy active v5: root submits a policy
  273.595  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v7: 2 of 2 slots of shop are taken
  273.597  policy active v6: the policy is activated
  273.597  root calls policy.activate: 200
  273.614  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v8: 2 of 2 slots of shop are taken
  273.628  e16 v7: `b` starts, attempt 1
  273.629  the worker receives `b`, attempt 1
  273.699  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v2: 1 of 1 slots of shop/note are taken
  273.699  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v9: 2 of 2 slots of shop are taken
  273.699  e1 v17: `each-0` starts, attempt 1
  273.701  the worker receives `each-0`, attempt 1
  273.705  the worker performs `each-0`
  273.730  e1 v18: `each-0` completes, attempt 1
  273.807  the faults stop
  273.984  e1 v19: `each-2` needs a new verdict: InputsKnown
  273.984  e1 v20: `thank` is queued for shop/note
  273.984  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v10: 1 of 2 slots of shop are taken
  273.984  e1 v21: `each-2` is evaluated: Assist
  273.984  e1 v22: `each-2` waits for approval
  273.984  e1 v23: `thank` needs a new verdict: PolicyChanged
  273.984  e1 v24: `thank` is evaluated: Autonomous
  273.984  e1 v25: `thank` starts, attempt 2
  273.984  the worker receives `thank`, attempt 2
  273.999  the worker performs `thank`
  274.015  e1 v26: `thank` completes, attempt 2
  274.015  e1 v27: `sum` needs a new verdict: InputsKnown
  274.015  e1 v28: `sum` is evaluated: Autonomous
  274.015  e1 v29: `sum` starts, attempt 1
  274.015  the worker receives `sum`, attempt 1
  274.026  the worker performs `sum`
  274.038  e1 v30: `sum` completes, attempt 1
  274.207  e1 v31: grace approves `each-2`
  274.207  grace calls execution.approve on e1: 200
  274.207  e1 v32: `each-2` starts, attempt 1
  274.207  the worker receives `each-2`, attempt 1
  274.833  the worker performs `b`
  274.934  the worker performs `each-2`
  275.661  e1 v33: `each-2` completes, attempt 1
  275.661  e1 v34: `last` needs a new verdict: PolicyChanged
  275.661  e1 v35: `last` is evaluated: Autonomous
  275.661  e1 v36: `last` starts, attempt 1
  275.661  the worker receives `last`, attempt 1
  275.675  the worker performs `last`
  275.690  e1 v37: `last` completes, attempt 1
  275.690  e1 v38: the execution completes
  276.037  e16 v8: `b` completes, attempt 1
  276.037  e16 v9: `a` needs a new verdict: PolicyChanged
  276.037  e16 v10: `a` is evaluated: Autonomous
  276.037  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v11: 0 of 256 slots of shop are taken
  276.037  e16 v11: `a` starts, attempt 1
  276.037  the worker receives `a`, attempt 1
  276.046  the worker performs `a`
  276.056  e16 v12: `a` completes, attempt 1
  276.056  e16 v13: `c` needs a new verdict: PolicyChanged
  276.056  e16 v14: `c` is evaluated: Autonomous
  276.056  e16 v15: `c` starts, attempt 1
  276.056  the worker receives `c`, attempt 1
  276.075  the worker performs `c`
  276.094  e16 v16: `c` completes, attempt 1
  276.094  e16 v17: the execution completes
  288.545  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v3: 5 of 256 slots of shop/note are taken
  288.545  e15 v8: `later` needs a new verdict: PolicyChanged
  288.545  e17 v11: `later` needs a new verdict: PolicyChanged
  288.545  e15 v9: `later` is evaluated: Autonomous
  288.545  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v4: 4 of 256 slots of shop/note are taken
  288.545  e17 v12: `later` is evaluated: Autonomous
  288.545  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v5: 3 of 256 slots of shop/note are taken
  288.545  e15 v10: `later` starts, attempt 1
  288.545  the worker receives `later`, attempt 1
  288.545  e15 v11: `later` will complete asynchronously
  288.545  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v6: 2 of 256 slots of shop/note are taken
  288.545  budget 6fe7c9b9fd4bc01cc9d73a2e89846e68b2e0407bfaa3c76a349cb1bc8a98d537 v7: 1 of 256 slots of shop/note are taken
  288.545  e17 v13: `later` starts, attempt 1
  288.545  the worker receives `later`, attempt 1
  288.545  the worker performs `later`
  288.545  e17 v14: `later` is reported as completed
  288.545  walt calls execution.step.report on e17: 200
  288.545  e17 v15: `later` completes, attempt 1
  288.545  e17 v16: `then` needs a new verdict: PolicyChanged
  288.545  walt calls execution.step.report on e17: STEP_NOT_IN_FLIGHT
  288.545  e17 v17: `then` is evaluated: Autonomous
  288.545  e17 v18: `then` starts, attempt 1
  288.545  the worker receives `then`, attempt 1
  288.545  the worker performs `then`
  288.845  the worker performs `later`
  288.845  e15 v12: `later` is reported as completed
  288.845  walt calls execution.step.report on e15: 200
  288.845  e15 v13: `later` completes, attempt 1
  288.845  walt calls execution.step.report on e15: 200
  288.845  e15 v14: `then` needs a new verdict: PolicyChanged
  288.845  e15 v15: `then` is evaluated: Autonomous
  288.845  e15 v16: `then` starts, attempt 1
  288.845  the worker receives `then`, attempt 1
  288.859  the worker performs `then`
  288.873  e15 v17: `then` completes, attempt 1
  288.873  e15 v18: the execution completes
  291.545  e17 v19: `then` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
  291.964  e17 v20: `then` starts, attempt 2
  291.964  the worker receives `then`, attempt 2
  292.226  the worker performs `then`
  292.489  e17 v21: `then` completes, attempt 2
  292.489  e17 v22: the execution completes
