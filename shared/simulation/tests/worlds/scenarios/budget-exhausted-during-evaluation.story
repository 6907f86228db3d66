# The budget allows two automatic notes a day. One verifier reads the budget's usage, and pauses
# before it reserves its share. Meanwhile, the other verifier allows the notes of two other
# executions. The first verifier's append conflicts, so it evaluates the step again, and the step
# requires approval.

    0.100  policy active v3: root wants another policy
    0.100  policy active v4: the policy is active
    0.100  root asks for policy.activate: 200
    1.000  e1 v1: ada asks: echo for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e1 v3: the plan is judged: Autonomous, risk Low
    1.000  e1 v4: run 1 begins
    1.000  verifier-2 is to stand still before its next append, for 2.000 s
    1.000  e1 v5: `echo` starts, attempt 1
    1.000  e1 v6: `echo` is done, attempt 1
    1.000  e1 v7: `note` is to be judged again: InputsKnown
    1.500  e2 v1: ada asks: echo for e2
    1.500  e2 is submitted: 201
    1.500  e2 v2: a plan of 2 steps is compiled from the intent's draft
    1.500  e2 v3: the plan is judged: Autonomous, risk Low
    1.500  e2 v4: run 1 begins
    1.500  e2 v5: `echo` starts, attempt 1
    1.500  e2 v6: `echo` is done, attempt 1
    1.500  e2 v7: `note` is to be judged again: InputsKnown
    1.600  e3 v1: ada asks: echo for e3
    1.600  e3 is submitted: 201
    1.600  e3 v2: a plan of 2 steps is compiled from the intent's draft
    1.700  e4 v1: ada asks: echo for e4
    1.700  e4 is submitted: 201
    1.700  e4 v2: a plan of 2 steps is compiled from the intent's draft
    1.700  e4 v3: the plan is judged: Autonomous, risk Low
    1.700  e4 v4: run 1 begins
    1.700  e4 v5: `echo` starts, attempt 1
    1.700  e4 v6: `echo` is done, attempt 1
    1.700  e4 v7: `note` is to be judged again: InputsKnown
    1.700  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v1: `notes` counts 1
    1.700  e4 v8: `note` is judged: Autonomous
    1.700  e4 v9: `note` starts, attempt 1
    1.700  the worker is asked for `note`, attempt 1
    1.702  the worker does `note`
    1.704  e4 v10: `note` is done, attempt 1
    1.704  e4 v11: it is completed
    1.800  e5 v1: ada asks: echo for e5
    1.800  e5 is submitted: 201
    1.800  e5 v2: a plan of 2 steps is compiled from the intent's draft
    1.800  e5 v3: the plan is judged: Autonomous, risk Low
    1.800  e5 v4: run 1 begins
    1.800  e5 v5: `echo` starts, attempt 1
    1.800  e5 v6: `echo` is done, attempt 1
    1.800  e5 v7: `note` is to be judged again: InputsKnown
    1.800  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v2: `notes` counts 2
    1.800  e5 v8: `note` is judged: Autonomous
    1.800  e5 v9: `note` starts, attempt 1
    1.800  the worker is asked for `note`, attempt 1
    1.802  the worker does `note`
    1.804  e5 v10: `note` is done, attempt 1
    1.804  e5 v11: it is completed
    1.820  the faults stop
    3.000  e1 v8: `note` is judged: Assist
    3.000  e2 v8: `note` is judged: Assist
    3.000  e3 v3: the plan is judged: Assist, risk Low
    3.000  e1 v9: `note` waits for someone to approve it
    3.000  e2 v9: `note` waits for someone to approve it
    3.000  e3 v4: run 1 begins
    3.000  e3 v5: `echo` starts, attempt 1
    3.000  e3 v6: `echo` is done, attempt 1
    3.000  e3 v7: `note` is to be judged again: InputsKnown
    3.000  e3 v8: `note` is judged: Assist
    3.000  e3 v9: `note` waits for someone to approve it
    3.020  e3 v10: grace approves `note`
    3.020  grace asks for execution.approve of e3: 200
    3.020  e3 v11: `note` is to be judged again: AboutToStart
    3.020  e2 v10: grace approves `note`
    3.020  grace asks for execution.approve of e2: 200
    3.020  e2 v11: `note` is to be judged again: AboutToStart
    3.020  e1 v10: grace approves `note`
    3.020  grace asks for execution.approve of e1: 200
    3.020  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v3: `notes` counts 3
    3.020  e1 v11: `note` is to be judged again: AboutToStart
    3.020  e3 v12: `note` is judged: Assist
    3.020  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v4: `notes` counts 4
    3.020  e3 v13: `note` starts, attempt 1
    3.020  e2 v12: `note` is judged: Assist
    3.020  the worker is asked for `note`, attempt 1
    3.020  budget efc87814d9d8ed7ecb4a7cff031e7e0797f738cbf3d4657193b2e4fb5928f762 v5: `notes` counts 5
    3.020  e2 v13: `note` starts, attempt 1
    3.020  the worker is asked for `note`, attempt 1
    3.020  e1 v12: `note` is judged: Assist
    3.020  e1 v13: `note` starts, attempt 1
    3.020  the worker is asked for `note`, attempt 1
    3.022  the worker does `note`
    3.022  the worker does `note`
    3.022  the worker does `note`
    3.024  e1 v14: `note` is done, attempt 1
    3.024  e2 v14: `note` is done, attempt 1
    3.024  e3 v14: `note` is done, attempt 1
    3.024  e3 v15: it is completed
    3.024  e2 v15: it is completed
    3.024  e1 v15: it is completed
