# The clock of one executor is an hour ahead, and that of one verifier is an hour behind. Event
# times still never decrease, and the skew does not shorten the time that approvers have to vote.

    0.050  the clock of executor-1 is set forward by 3600.000 s
    0.050  the clock of verifier-1 is set back by 3600.000 s
    0.100  e1 v1: ada submits: pay for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Assist, risk High
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  the worker receives `look`, attempt 1
    0.102  the worker performs `look`
    0.104  e1 v6: `look` completes, attempt 1
    0.104  e1 v7: `pay` needs a new verdict: InputsKnown
    0.104  e1 v8: `pay` is evaluated: Assist
    0.104  e1 v9: `pay` waits for approval
    0.400  policy active v3: root submits a policy
    0.400  policy active v4: the policy is activated
    0.400  root calls policy.activate: 200
    0.900  e1 v10: grace approves `pay`
    0.900  grace calls execution.approve on e1: 200
    0.900  e1 v11: `pay` needs a new verdict: PolicyChanged
    0.900  e1 v12: `pay` is evaluated: Assist
    0.900  e1 v13: `pay` starts, attempt 1
    0.900  the worker receives `pay`, attempt 1
    0.902  the worker performs `pay`
    0.904  e1 v14: `pay` completes, attempt 1
    0.904  e1 v15: the execution completes
    0.920  the faults stop
