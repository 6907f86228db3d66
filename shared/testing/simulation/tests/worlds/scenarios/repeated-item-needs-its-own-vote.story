# An automatic item is repeated after an unknown outcome, and a new policy requires approval. The item gets its own request.

    0.038  policy active v3: root submits a policy
    0.038  policy active v4: the policy is activated
    0.038  root calls policy.activate: 200
    1.520  e22 v1: ada submits: lenient for e22
    1.520  e22 is submitted: 201
    1.520  e22 v2: a plan of 3 steps is compiled from the intent's draft
    1.520  e22 v3: plan verdict: Autonomous, risk Low
    1.520  e22 v4: run 1 starts
    1.520  e22 v5: `risky` needs a new verdict: InputsKnown
    1.520  e22 v6: `risky` is evaluated: Autonomous
    1.520  e22 v7: batch `risky` starts with 4 items
    1.520  e22 v8: `risky-0` needs a new verdict: InputsKnown
    1.520  e22 v9: `risky-1` needs a new verdict: InputsKnown
    1.520  e22 v10: `risky-0` is evaluated: Autonomous
    1.520  e22 v11: `risky-1` is evaluated: Autonomous
    1.520  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v1: 1 of 1 slots of shop are taken
    1.520  e22 v12: `risky-0` starts, attempt 1
    1.520  the worker receives `risky-0`, attempt 1
    1.520  e22 v13: `risky-0` fails, attempt 1, with NO_SUCH_THING: not performed, will not be retried
    1.520  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v2: 1 of 1 slots of shop are taken
    1.520  e22 v14: `risky-1` starts, attempt 1
    1.520  the worker receives `risky-1`, attempt 1
    1.520  e22 v15: `risky-2` needs a new verdict: InputsKnown
    1.520  e22 v16: `risky-1` fails, attempt 1, with NO_SUCH_THING: not performed, will not be retried
    1.520  e22 v17: `risky-3` needs a new verdict: InputsKnown
    1.520  e22 v18: `risky-2` is evaluated: Autonomous
    1.520  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v3: 0 of 1 slots of shop are taken
    1.520  e22 v19: `risky-3` is evaluated: Autonomous
    1.520  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v4: 1 of 1 slots of shop are taken
    1.520  e22 v20: `risky-2` starts, attempt 1
    1.520  the worker receives `risky-2`, attempt 1
    1.520  e22 v21: `risky-3` is queued for shop
    2.120  the worker performs `risky-2`
    2.720  e22 v22: `risky-2` completes, attempt 1
    2.720  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v5: 1 of 1 slots of shop are taken
    2.720  e22 v23: `risky-3` starts, attempt 1
    2.720  the worker receives `risky-3`, attempt 1
    2.720  the worker performs `risky-3`
    2.720  e22 v24: `risky-3` fails, attempt 1, with INVALID_REPLY: outcome unknown, will not be retried
    2.720  e22 v25: the execution fails: STEP_FAILED
    2.720  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v6: 1 of 1 slots of shop are taken
    5.520  e22 v26: root resolves `risky-3` for a retry
    5.520  e22 v27: root requests a retry
    5.520  root calls execution.resolve on e22: 200
    5.520  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v7: 0 of 1 slots of shop are taken
    5.520  e22 v28: run 2 starts
    5.520  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v8: 1 of 1 slots of shop are taken
    5.520  e22 v29: `risky-0` starts, attempt 2
    5.520  the worker receives `risky-0`, attempt 2
    5.520  e22 v30: `risky-1` is queued for shop
    5.870  the worker performs `risky-0`
    6.220  e22 v31: `risky-0` completes, attempt 2
    6.220  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v9: 1 of 1 slots of shop are taken
    6.220  e22 v32: `risky-1` starts, attempt 2
    6.220  the worker receives `risky-1`, attempt 2
    6.220  e22 v33: `risky-3` is queued for shop
    6.342  policy active v5: root submits a policy
    6.342  policy active v6: the policy is activated
    6.342  root calls policy.activate: 200
    6.362  the faults stop
    6.570  the worker performs `risky-1`
    6.920  e22 v34: `risky-1` completes, attempt 2
    6.920  e22 v35: `risky-3` needs a new verdict: PolicyChanged
    6.920  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v10: 1 of 256 slots of shop are taken
    6.920  e22 v36: `risky-3` is evaluated: Assist
    6.920  e22 v37: `risky-3` waits for approval
    6.920  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v11: 0 of 256 slots of shop are taken
    7.162  e22 v38: grace approves `risky-3`
    7.162  grace calls execution.approve on e22: 200
    7.162  e22 v39: `risky-3` starts, attempt 2
    7.162  the worker receives `risky-3`, attempt 2
    7.162  e22 v40: `risky-3` fails, attempt 2, with NO_SUCH_THING: not performed, will not be retried
    7.162  e22 v41: the execution fails: STEP_FAILED
