# Ivy gives one of two required approvals and is then revoked. Her vote lapses, so Grace's vote
# does not start the step. An intake that cannot check the log does not accept Ivy's token either.

    0.100  principal ivy v1: ivy is added
    0.100  root calls principal.add: 200
    0.200  policy active v3: root submits a policy
    0.200  policy active v4: the policy is activated
    0.200  root calls policy.activate: 200
    1.000  e1 v1: ada submits: erase for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e1 v3: plan verdict: Assist, risk High
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `erase` waits for 2 approvals
    2.000  e1 v6: ivy approves `erase`
    2.000  ivy calls execution.approve on e1: 200
    3.000  principal ivy v2: ivy is revoked
    3.000  root calls principal.revoke: 200
    3.000  e1 v7: the vote of ivy on `erase` lapses
    4.000  e1 v8: grace approves `erase`
    4.000  grace calls execution.approve on e1: 200
    6.000  the broker has no leader for 0.050 s
    6.021  the faults stop
    6.421  e1 v9: heidi approves `erase`
    6.421  heidi calls execution.approve on e1: 200
    6.421  e1 v10: `erase` starts, attempt 1
    6.421  the worker receives `erase`, attempt 1
    6.423  the worker performs `erase`
    6.425  e1 v11: `erase` completes, attempt 1
    6.425  e1 v12: `note` starts, attempt 1
    6.425  the worker receives `note`, attempt 1
    6.427  the worker performs `note`
    6.429  e1 v13: `note` completes, attempt 1
    6.429  e1 v14: the execution completes
    6.701  ivy tries token 1: UNAUTHENTICATED
