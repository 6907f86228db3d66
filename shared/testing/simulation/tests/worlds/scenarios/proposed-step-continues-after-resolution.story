# A step is proposed, and another step fails before the verdict is stored. An operator resolves the
# failed step as done, which resumes the run. The first step must be proposed again.

    0.279  policy active v3: root submits a policy
    0.279  policy active v4: the policy is activated
    0.279  root calls policy.activate: 200
    1.125  e12 v1: ada submits: payout for e12
    1.125  e12 is submitted: 201
    1.125  e12 v2: a plan of 6 steps is compiled from the intent's draft
    1.125  e12 v3: plan verdict: Autonomous, risk Medium
    1.125  e12 v4: run 1 starts
    1.125  e12 v5: `charge` needs a new verdict: AboutToStart
    1.125  e12 v6: `list-0` starts, attempt 1
    1.125  the worker receives `list-0`, attempt 1
    1.125  the worker performs `list-0`
    1.125  e12 v7: `list-1` starts, attempt 1
    1.125  budget 0644eb8117be65c4d9f90b2bd40b092d54b701f3609a6c736b399b70928ca867 v1: budget `payments`: 1 reserved
    1.125  the worker receives `list-1`, attempt 1
    1.125  e12 v8: `list-0` fails, attempt 1, with OUTPUT_INVALID: outcome unknown, will not be retried
    1.325  e12 v9: root resolves `list-0` as done
    1.325  e12 v10: `charge` needs a new verdict: AboutToStart
    1.325  e12 v11: `measure` starts, attempt 1
    1.325  root calls execution.resolve on e12: 200
    1.325  the worker receives `measure`, attempt 1
    1.325  the worker performs `measure`
    1.325  e12 v12: `charge` is evaluated: Autonomous
    1.325  e12 v13: `charge` starts, attempt 1
    1.325  the worker receives `charge`, attempt 1
    1.325  the worker performs `charge`
    2.825  budget eaa45974398e25799a5e9cf52f5e564936b66ec2184055032dce23f7344000fe v1: 1 calls guard an effect
    2.825  e12 v14: `charge` fails, attempt 1, with TIMEOUT: outcome unknown, will not be retried
    3.125  the faults stop
   41.125  e12 v15: `list-1` fails, attempt 1, with TIMEOUT: outcome unknown, will not be retried
   41.325  e12 v16: `measure` fails, attempt 1, with TIMEOUT: outcome unknown, will not be retried
   41.325  budget eaa45974398e25799a5e9cf52f5e564936b66ec2184055032dce23f7344000fe v2: 1 calls guard an effect
   41.325  e12 v17: the execution fails: STEP_FAILED
