# The budget allows two automatic notes a day. One verifier reads the budget's usage, and pauses
# before it reserves its share. Meanwhile, the other verifier allows the notes of two other
# executions. The first verifier's append conflicts, so it evaluates the step again, and the step
# requires approval.

    0.100  policy active v3: root submits a policy
    0.100  policy active v4: the policy is activated
    0.100  root calls policy.activate: 200
    1.000  e1 v1: ada submits: echo for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e1 v3: plan verdict: Autonomous, risk Low
    1.000  e1 v4: run 1 starts
    1.000  verifier-2 will pause for 2.000 s before its next append
    1.000  e1 v5: `echo` starts, attempt 1
    1.000  e1 v6: `echo` completes, attempt 1
    1.000  e1 v7: `note` needs a new verdict: InputsKnown
    1.500  e2 v1: ada submits: echo for e2
    1.500  e2 is submitted: 201
    1.500  e2 v2: a plan of 2 steps is compiled from the intent's draft
    1.500  e2 v3: plan verdict: Autonomous, risk Low
    1.500  e2 v4: run 1 starts
    1.500  e2 v5: `echo` starts, attempt 1
    1.500  e2 v6: `echo` completes, attempt 1
    1.500  e2 v7: `note` needs a new verdict: InputsKnown
    1.600  e3 v1: ada submits: echo for e3
    1.600  e3 is submitted: 201
    1.600  e3 v2: a plan of 2 steps is compiled from the intent's draft
    1.700  e4 v1: ada submits: echo for e4
    1.700  e4 is submitted: 201
    1.700  e4 v2: a plan of 2 steps is compiled from the intent's draft
    1.700  e4 v3: plan verdict: Autonomous, risk Low
    1.700  e4 v4: run 1 starts
    1.700  e4 v5: `echo` starts, attempt 1
    1.700  e4 v6: `echo` completes, attempt 1
    1.700  e4 v7: `note` needs a new verdict: InputsKnown
    1.700  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v1: budget `notes`: 1 reserved
    1.700  e4 v8: `note` is evaluated: Autonomous
    1.700  e4 v9: `note` starts, attempt 1
    1.700  the worker receives `note`, attempt 1
    1.702  the worker performs `note`
    1.704  e4 v10: `note` completes, attempt 1
    1.704  e4 v11: the execution completes
    1.800  e5 v1: ada submits: echo for e5
    1.800  e5 is submitted: 201
    1.800  e5 v2: a plan of 2 steps is compiled from the intent's draft
    1.800  e5 v3: plan verdict: Autonomous, risk Low
    1.800  e5 v4: run 1 starts
    1.800  e5 v5: `echo` starts, attempt 1
    1.800  e5 v6: `echo` completes, attempt 1
    1.800  e5 v7: `note` needs a new verdict: InputsKnown
    1.800  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v2: budget `notes`: 2 reserved
    1.800  e5 v8: `note` is evaluated: Autonomous
    1.800  e5 v9: `note` starts, attempt 1
    1.800  the worker receives `note`, attempt 1
    1.802  the worker performs `note`
    1.804  e5 v10: `note` completes, attempt 1
    1.804  e5 v11: the execution completes
    1.820  the faults stop
    3.000  e1 v8: `note` is evaluated: Assist
    3.000  e2 v8: `note` is evaluated: Assist
    3.000  e3 v3: plan verdict: Assist, risk Low
    3.000  e1 v9: `note` waits for approval
    3.000  e2 v9: `note` waits for approval
    3.000  e3 v4: run 1 starts
    3.000  e3 v5: `echo` starts, attempt 1
    3.000  e3 v6: `echo` completes, attempt 1
    3.000  e3 v7: `note` needs a new verdict: InputsKnown
    3.000  e3 v8: `note` is evaluated: Assist
    3.000  e3 v9: `note` waits for approval
    3.020  e3 v10: grace approves `note`
    3.020  grace calls execution.approve on e3: 200
    3.020  e2 v10: grace approves `note`
    3.020  grace calls execution.approve on e2: 200
    3.020  e3 v11: `note` needs a new verdict: AboutToStart
    3.020  e1 v10: grace approves `note`
    3.020  grace calls execution.approve on e1: 200
    3.020  e2 v11: `note` needs a new verdict: AboutToStart
    3.020  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v3: budget `notes`: 3 reserved
    3.020  e3 v12: `note` is evaluated: Assist
    3.020  e1 v11: `note` needs a new verdict: AboutToStart
    3.020  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v4: budget `notes`: 4 reserved
    3.020  e3 v13: `note` starts, attempt 1
    3.020  e2 v12: `note` is evaluated: Assist
    3.020  the worker receives `note`, attempt 1
    3.020  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v5: budget `notes`: 5 reserved
    3.020  e1 v12: `note` is evaluated: Assist
    3.020  e2 v13: `note` starts, attempt 1
    3.020  e1 v13: `note` starts, attempt 1
    3.020  the worker receives `note`, attempt 1
    3.020  the worker receives `note`, attempt 1
    3.022  the worker performs `note`
    3.022  the worker performs `note`
    3.022  the worker performs `note`
    3.024  e1 v14: `note` completes, attempt 1
    3.024  e2 v14: `note` completes, attempt 1
    3.024  e3 v14: `note` completes, attempt 1
    3.024  e3 v15: the execution completes
    3.024  e2 v15: the execution completes
    3.024  e1 v15: the execution completes
