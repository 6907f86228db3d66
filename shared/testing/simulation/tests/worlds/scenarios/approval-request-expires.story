# A step waits for approval, and no eligible approver votes. The request expires, and the run fails
# with that reason.

    0.100  e1 v1: ada submits: change for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Assist, risk Medium
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `change` waits for approval
    0.100  e1 v6: `look` starts, attempt 1
    0.100  the worker receives `look`, attempt 1
    0.102  the worker performs `look`
    0.104  e1 v7: `look` completes, attempt 1
    0.200  ada calls execution.approve on e1: REQUESTER_CANNOT_APPROVE
    0.300  bob calls execution.approve on e1: FORBIDDEN
    0.320  the faults stop
   20.100  e1 v8: the execution fails: APPROVAL_EXPIRED
