# A standing approval covers two later calls. A verifier crashes between recording the first of them and storing its
# verdict. That call counts once, so the second runs too, and the third needs its own approval.

    0.100  task 019cad98-a544-745f-abbd-6f8daaf80705 v1: root opens the task for tod
    0.100  root calls task.open: 200
    1.000  execution 019cad98-a8c8-744f-8546-d628bb84f69e v1: tod (through root) submits: call for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 1 steps is compiled from the intent's draft
    1.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v2: an attempted call is recorded
    1.000  e1 v3: plan verdict: Assist, risk Medium
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `change` needs a new verdict: AboutToStart
    1.000  e1 v6: `change` is evaluated: Assist
    1.000  e1 v7: `change` waits for approval
    2.000  e1 v8: grace approves `change`
    2.000  grace calls execution.approve on e1: 200
    2.000  e1 v9: `change` needs a new verdict: AboutToStart
    2.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v3: `shop/change`, call 1 is recorded
    2.000  e1 v10: `change` is evaluated: Assist
    2.000  e1 v11: `change` starts, attempt 1
    2.000  the worker receives `change`, attempt 1
    2.002  the worker performs `change`
    2.004  e1 v12: `change` completes, attempt 1
    2.004  e1 v13: the execution completes
    3.000  verifier-2 will crash after it next records a call in a task
    3.100  execution 019cad98-b0fc-7404-b74b-cee6348035ee v1: tod (through root) submits: call for e2
    3.100  e2 is submitted: 201
    3.100  e2 v2: a plan of 1 steps is compiled from the intent's draft
    3.100  task 019cad98-a544-745f-abbd-6f8daaf80705 v4: the result of call 1 is recorded
    3.100  task 019cad98-a544-745f-abbd-6f8daaf80705 v5: an attempted call is recorded
    3.100  e2 v3: plan verdict: Autonomous, risk Medium
    3.100  e2 v4: run 1 starts
    3.100  e2 v5: `change` needs a new verdict: AboutToStart
    3.100  task 019cad98-a544-745f-abbd-6f8daaf80705 v6: `shop/change`, call 2 is recorded, using a standing approval
    3.100  verifier-2 crashes after it next records a call in a task
   18.100  e2 v6: `change` is evaluated: Autonomous
   18.100  e2 v7: `change` starts, attempt 1
   18.100  the worker receives `change`, attempt 1
   18.102  the worker performs `change`
   18.104  e2 v8: `change` completes, attempt 1
   18.104  e2 v9: the execution completes
   25.000  execution 019cad99-0688-7f51-a939-a607c24c81f4 v1: tod (through root) submits: call for e3
   25.000  e3 is submitted: 201
   25.000  e3 v2: a plan of 1 steps is compiled from the intent's draft
   25.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v7: the result of call 2 is recorded
   25.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v8: an attempted call is recorded
   25.000  e3 v3: plan verdict: Autonomous, risk Medium
   25.000  e3 v4: run 1 starts
   25.000  e3 v5: `change` needs a new verdict: AboutToStart
   25.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v9: `shop/change`, call 3 is recorded, using a standing approval
   25.000  e3 v6: `change` is evaluated: Autonomous
   25.000  e3 v7: `change` starts, attempt 1
   25.000  the worker receives `change`, attempt 1
   25.002  the worker performs `change`
   25.004  e3 v8: `change` completes, attempt 1
   25.004  e3 v9: the execution completes
   26.000  execution 019cad99-0a70-7aff-bf46-e93c6bf1ed6c v1: tod (through root) submits: call for e4
   26.000  e4 is submitted: 201
   26.000  e4 v2: a plan of 1 steps is compiled from the intent's draft
   26.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v10: the result of call 3 is recorded
   26.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v11: an attempted call is recorded
   26.000  e4 v3: plan verdict: Assist, risk Medium
   26.000  e4 v4: run 1 starts
   26.000  e4 v5: `change` needs a new verdict: AboutToStart
   26.000  e4 v6: `change` is evaluated: Assist
   26.000  e4 v7: `change` waits for approval
   26.300  the faults stop
   46.000  e4 v8: the execution fails: APPROVAL_EXPIRED
