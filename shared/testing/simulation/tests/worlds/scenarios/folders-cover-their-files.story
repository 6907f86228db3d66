# A file in the requested folder needs no declaration, and one in an approved folder needs no second vote. A path that
# leaves the first, or only starts like the second, waits.

    0.100  task 019cad98-a544-745f-abbd-6f8daaf80705 v1: root opens the task for tod
    0.100  root calls task.open: 200
    1.000  execution 019cad98-a8c8-744f-8546-d628bb84f69e v1: tod (through root) submits: save-requested for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v2: an attempted call is recorded
    1.000  e1 v3: plan verdict: Assist, risk Medium
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `look` needs a new verdict: AboutToStart
    1.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v3: `shop/look`, call 1 is recorded
    1.000  e1 v6: `look` is evaluated: Autonomous
    1.000  e1 v7: `look` starts, attempt 1
    1.000  the worker receives `look`, attempt 1
    1.002  the worker performs `look`
    1.004  e1 v8: `look` completes, attempt 1
    1.004  e1 v9: `save` needs a new verdict: InputsKnown
    1.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v4: the result of call 1 is recorded
    1.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v5: `shop/save`, call 2 is recorded
    1.004  e1 v10: `save` is evaluated: Autonomous
    1.004  e1 v11: `save` starts, attempt 1
    1.004  the worker receives `save`, attempt 1
    1.006  the worker performs `save`
    1.008  e1 v12: `save` completes, attempt 1
    1.008  e1 v13: the execution completes
    2.000  execution 019cad98-acb0-7404-b74b-cee6348035ee v1: tod (through root) submits: save-shared for e2
    2.000  e2 is submitted: 201
    2.000  e2 v2: a plan of 2 steps is compiled from the intent's draft
    2.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v6: the result of call 2 is recorded
    2.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v7: an attempted call is recorded
    2.000  e2 v3: plan verdict: Assist, risk Medium
    2.000  e2 v4: run 1 starts
    2.000  e2 v5: `look` needs a new verdict: AboutToStart
    2.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v8: `shop/look`, call 3 is recorded
    2.000  e2 v6: `look` is evaluated: Autonomous
    2.000  e2 v7: `look` starts, attempt 1
    2.000  the worker receives `look`, attempt 1
    2.002  the worker performs `look`
    2.004  e2 v8: `look` completes, attempt 1
    2.004  e2 v9: `save` needs a new verdict: InputsKnown
    2.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v9: the result of call 3 is recorded
    2.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v10: an attempted call is recorded
    2.004  e2 v10: `save` is evaluated: Assist
    2.004  e2 v11: `save` waits for approval
    3.000  e2 v12: grace approves `save`
    3.000  grace calls execution.approve on e2: 200
    3.000  e2 v13: `save` needs a new verdict: AboutToStart
    3.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v11: `shop/save`, call 4 is recorded
    3.000  e2 v14: `save` is evaluated: Assist
    3.000  e2 v15: `save` starts, attempt 1
    3.000  the worker receives `save`, attempt 1
    3.002  the worker performs `save`
    3.004  e2 v16: `save` completes, attempt 1
    3.004  e2 v17: the execution completes
    4.000  execution 019cad98-b480-7f51-a939-a607c24c81f4 v1: tod (through root) submits: save-shared for e3
    4.000  e3 is submitted: 201
    4.000  e3 v2: a plan of 2 steps is compiled from the intent's draft
    4.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v12: the result of call 4 is recorded
    4.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v13: an attempted call is recorded
    4.000  e3 v3: plan verdict: Assist, risk Medium
    4.000  e3 v4: run 1 starts
    4.000  e3 v5: `look` needs a new verdict: AboutToStart
    4.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v14: `shop/look`, call 5 is recorded
    4.000  e3 v6: `look` is evaluated: Autonomous
    4.000  e3 v7: `look` starts, attempt 1
    4.000  the worker receives `look`, attempt 1
    4.002  the worker performs `look`
    4.004  e3 v8: `look` completes, attempt 1
    4.004  e3 v9: `save` needs a new verdict: InputsKnown
    4.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v15: the result of call 5 is recorded
    4.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v16: `shop/save`, call 6 is recorded, using a standing approval
    4.004  e3 v10: `save` is evaluated: Autonomous
    4.004  e3 v11: `save` starts, attempt 1
    4.004  the worker receives `save`, attempt 1
    4.006  the worker performs `save`
    4.008  e3 v12: `save` completes, attempt 1
    4.008  e3 v13: the execution completes
    5.000  execution 019cad98-b868-7aff-bf46-e93c6bf1ed6c v1: tod (through root) submits: save-escaping for e4
    5.000  e4 is submitted: 201
    5.000  e4 v2: a plan of 2 steps is compiled from the intent's draft
    5.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v17: the result of call 6 is recorded
    5.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v18: an attempted call is recorded
    5.000  e4 v3: plan verdict: Assist, risk Medium
    5.000  e4 v4: run 1 starts
    5.000  e4 v5: `look` needs a new verdict: AboutToStart
    5.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v19: `shop/look`, call 7 is recorded
    5.000  e4 v6: `look` is evaluated: Autonomous
    5.000  e4 v7: `look` starts, attempt 1
    5.000  the worker receives `look`, attempt 1
    5.002  the worker performs `look`
    5.004  e4 v8: `look` completes, attempt 1
    5.004  e4 v9: `save` needs a new verdict: InputsKnown
    5.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v20: the result of call 7 is recorded
    5.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v21: an attempted call is recorded
    5.004  e4 v10: `save` is evaluated: Assist
    5.004  e4 v11: `save` waits for approval
    6.000  execution 019cad98-bc50-7936-9609-74825bd0876c v1: tod (through root) submits: save-same for e5
    6.000  e5 is submitted: 201
    6.000  e5 v2: a plan of 2 steps is compiled from the intent's draft
    6.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v22: an attempted call is recorded
    6.000  e5 v3: plan verdict: Assist, risk Medium
    6.000  e5 v4: run 1 starts
    6.000  e5 v5: `look` needs a new verdict: AboutToStart
    6.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v23: `shop/look`, call 8 is recorded
    6.000  e5 v6: `look` is evaluated: Autonomous
    6.000  e5 v7: `look` starts, attempt 1
    6.000  the worker receives `look`, attempt 1
    6.002  the worker performs `look`
    6.004  e5 v8: `look` completes, attempt 1
    6.004  e5 v9: `save` needs a new verdict: InputsKnown
    6.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v24: the result of call 8 is recorded
    6.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v25: an attempted call is recorded
    6.004  e5 v10: `save` is evaluated: Assist
    6.004  e5 v11: `save` waits for approval
    6.300  the faults stop
   25.004  e4 v12: the execution fails: APPROVAL_EXPIRED
   26.004  e5 v12: the execution fails: APPROVAL_EXPIRED
