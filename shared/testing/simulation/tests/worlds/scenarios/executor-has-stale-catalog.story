# Two policies are activated in quick succession. The verifier evaluates a step under the second
# while the executor knows only the first. The executor must reload the catalog instead of
# requesting verdicts in a loop.

    5.079  e1 v1: ada submits: pair for e1
    5.079  e1 is submitted: 201
    5.079  e1 v2: a plan of 3 steps is compiled from the intent's draft
    5.079  e1 v3: plan verdict: Autonomous, risk Low
    5.079  e1 v4: run 1 starts
    5.079  e1 v5: `a` starts, attempt 1
    5.079  the worker receives `a`, attempt 1
    5.079  e1 v6: `b` starts, attempt 1
    5.079  the worker receives `b`, attempt 1
    6.879  executor-1 will crash after its next append
    7.300  policy active v3: root submits a policy
    7.300  policy active v4: the policy is activated
    7.300  root calls policy.activate: 200
    8.079  e1 v7: `a` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
    8.146  policy active v5: root submits a policy
    8.146  policy active v6: the policy is activated
    8.146  root calls policy.activate: 200
    8.338  e1 v8: `a` needs a new verdict: PolicyChanged
    8.338  e1 v9: `a` is evaluated: Assist
    8.338  e1 v10: `a` waits for approval
   17.146  the faults stop
   28.338  e1 v11: the run is stopping: APPROVAL_EXPIRED
   45.079  e1 v12: `b` fails, attempt 1, with TIMEOUT: outcome unknown, will not be retried
   45.079  e1 v13: the execution fails: APPROVAL_EXPIRED
