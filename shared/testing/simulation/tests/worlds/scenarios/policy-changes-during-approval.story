# A step waits for one approval when a stricter policy is activated. The vote on the old approval
# request does not count for the new one, which requires two approvers.

    0.100  e1 v1: ada submits: erase for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Assist, risk High
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `erase` waits for approval
    0.500  policy active v3: root submits a policy
    0.500  policy active v4: the policy is activated
    0.500  root calls policy.activate: 200
    1.000  e1 v6: grace approves `erase`
    1.000  grace calls execution.approve on e1: 200
    1.000  e1 v7: `erase` needs a new verdict: PolicyChanged
    1.000  e1 v8: `erase` is evaluated: Assist
    1.000  e1 v9: `erase` waits for 2 approvals
    1.500  ada calls execution.approve on e1: REQUESTER_CANNOT_APPROVE
    3.500  the faults stop
    3.900  e1 v10: grace approves `erase`
    3.900  grace calls execution.approve on e1: 200
    4.300  e1 v11: heidi approves `erase`
    4.300  heidi calls execution.approve on e1: 200
    4.300  e1 v12: `erase` starts, attempt 1
    4.300  the worker receives `erase`, attempt 1
    4.302  the worker performs `erase`
    4.304  e1 v13: `erase` completes, attempt 1
    4.304  e1 v14: `note` needs a new verdict: PolicyChanged
    4.304  e1 v15: `note` is evaluated: Autonomous
    4.304  e1 v16: `note` starts, attempt 1
    4.304  the worker receives `note`, attempt 1
    4.306  the worker performs `note`
    4.308  e1 v17: `note` completes, attempt 1
    4.308  e1 v18: the execution completes
