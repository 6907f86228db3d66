# The task has read untrusted content. Its host can still declare the steps that a later message asks for.

    0.072  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v1: root opens the task for tod
    0.072  root calls task.open: 200
    2.223  execution 019cad98-ad8f-73ab-97d1-dfe0a2e6209c v1: tod (through root) submits: undo for e18
    2.223  e18 is submitted: 201
    2.223  e18 v2: a plan of 9 steps is compiled from the intent's draft
    2.223  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v2: an attempted call is recorded
    2.223  e18 v3: plan verdict: Assist, risk Medium
    2.223  e18 v4: run 1 starts
    2.223  e18 v5: `book` needs a new verdict: AboutToStart
    2.223  e18 v6: `list-0` needs a new verdict: AboutToStart
    2.223  e18 v7: `list-1` needs a new verdict: AboutToStart
    2.223  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v3: `shop/note`, call 1 is recorded
    2.223  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v4: `shop/note`, call 2 is recorded
    2.223  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v5: `shop/note`, call 3 is recorded
    2.223  e18 v8: `book` is evaluated: Autonomous
    2.223  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v6: root adds a request
    2.223  e18 v9: `list-0` is evaluated: Autonomous
    2.223  root calls task.continue: 200
    2.223  e18 v10: `list-1` is evaluated: Autonomous
    2.223  e18 v11: `book` starts, attempt 1
    2.223  the worker receives `book`, attempt 1
    2.223  e18 v12: `list-0` starts, attempt 1
    2.223  the worker receives `list-0`, attempt 1
    2.223  e18 v13: `list-1` starts, attempt 1
    2.223  the worker receives `list-1`, attempt 1
    2.225  the worker performs `book`
    2.225  the worker performs `list-0`
    2.225  the worker performs `list-1`
    2.225  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v7: root declares the steps
    2.225  root calls task.declare: 200
    2.227  e18 v14: `list-1` completes, attempt 1
    2.227  e18 v15: `list-0` completes, attempt 1
    2.227  e18 v16: `book` completes, attempt 1
    2.227  e18 v17: `change` needs a new verdict: AboutToStart
    2.227  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v8: the result of call 1 is recorded
    2.227  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v9: the result of call 2 is recorded
    2.227  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v10: the result of call 3 is recorded
    2.227  e18 v18: `change` is evaluated: Assist
    2.227  e18 v19: `change` waits for approval
    2.245  the faults stop
    2.645  e18 v20: grace approves `change`
    2.645  grace calls execution.approve on e18: 200
    2.645  e18 v21: `change` needs a new verdict: AboutToStart
    2.645  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v11: `shop/change`, call 4 is recorded, using a declared step
    2.645  e18 v22: `change` is evaluated: Assist
    2.645  e18 v23: `change` starts, attempt 1
    2.645  the worker receives `change`, attempt 1
    2.647  the worker performs `change`
    2.649  e18 v24: `change` completes, attempt 1
    2.649  e18 v25: `flaky` needs a new verdict: AboutToStart
    2.649  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v12: the result of call 4 is recorded
    2.649  task 019cad98-a528-7a4d-88fa-a8a301d928f3 v13: `shop/look`, call 5 is recorded
    2.649  e18 v26: `flaky` is evaluated: Autonomous
    2.649  e18 v27: `flaky` starts, attempt 1
    2.649  the worker receives `flaky`, attempt 1
    2.651  the worker performs `flaky`
    2.653  e18 v28: `flaky` completes, attempt 1
    2.653  e18 v29: the execution completes
