# Only the host can report an answer. A confirmed read covers an identical one, and a declined write is not put to the
# user again.

    0.100  task 019cad98-a544-745f-abbd-6f8daaf80705 v1: root opens the task for tod
    0.100  root calls task.open: 200
    1.000  execution 019cad98-a8c8-744f-8546-d628bb84f69e v1: tod (through root) submits: list-shared for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    1.000  e1 v3: plan verdict: Autonomous, risk Low
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `look` needs a new verdict: AboutToStart
    1.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v2: `shop/look`, call 1 is recorded
    1.000  e1 v6: `look` is evaluated: Autonomous
    1.000  e1 v7: `look` starts, attempt 1
    1.000  the worker receives `look`, attempt 1
    1.002  the worker performs `look`
    1.004  e1 v8: `look` completes, attempt 1
    1.004  e1 v9: `list` needs a new verdict: InputsKnown
    1.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v3: the result of call 1 is recorded
    1.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v4: an attempted call is recorded
    1.004  e1 v10: `list` is evaluated: Assist
    1.004  e1 v11: `list` waits for approval
    2.000  tod calls task.confirm on e1: NOT_ELIGIBLE
    2.500  e1 v12: `list` is confirmed by heidi, as reported by root
    2.500  root calls task.confirm on e1: 200
    2.500  e1 v13: `list` needs a new verdict: AboutToStart
    2.500  task 019cad98-a544-745f-abbd-6f8daaf80705 v5: `shop/list`, call 2 is recorded
    2.500  e1 v14: `list` is evaluated: Assist
    2.500  e1 v15: `list` starts, attempt 1
    2.500  the worker receives `list`, attempt 1
    2.502  the worker performs `list`
    2.504  e1 v16: `list` completes, attempt 1
    2.504  e1 v17: the execution completes
    4.000  execution 019cad98-b480-7404-b74b-cee6348035ee v1: tod (through root) submits: list-shared for e2
    4.000  e2 is submitted: 201
    4.000  e2 v2: a plan of 2 steps is compiled from the intent's draft
    4.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v6: the result of call 2 is recorded
    4.000  e2 v3: plan verdict: Assist, risk Low
    4.000  e2 v4: run 1 starts
    4.000  e2 v5: `look` needs a new verdict: AboutToStart
    4.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v7: `shop/look`, call 3 is recorded
    4.000  e2 v6: `look` is evaluated: Autonomous
    4.000  e2 v7: `look` starts, attempt 1
    4.000  the worker receives `look`, attempt 1
    4.002  the worker performs `look`
    4.004  e2 v8: `look` completes, attempt 1
    4.004  e2 v9: `list` needs a new verdict: InputsKnown
    4.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v8: the result of call 3 is recorded
    4.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v9: `shop/list`, call 4 is recorded, using a standing approval
    4.004  e2 v10: `list` is evaluated: Autonomous
    4.004  e2 v11: `list` starts, attempt 1
    4.004  the worker receives `list`, attempt 1
    4.006  the worker performs `list`
    4.008  e2 v12: `list` completes, attempt 1
    4.008  e2 v13: the execution completes
    5.000  execution 019cad98-b868-7f51-a939-a607c24c81f4 v1: tod (through root) submits: save-same for e3
    5.000  e3 is submitted: 201
    5.000  e3 v2: a plan of 2 steps is compiled from the intent's draft
    5.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v10: the result of call 4 is recorded
    5.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v11: an attempted call is recorded
    5.000  e3 v3: plan verdict: Assist, risk Medium
    5.000  e3 v4: run 1 starts
    5.000  e3 v5: `look` needs a new verdict: AboutToStart
    5.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v12: `shop/look`, call 5 is recorded
    5.000  e3 v6: `look` is evaluated: Autonomous
    5.000  e3 v7: `look` starts, attempt 1
    5.000  the worker receives `look`, attempt 1
    5.002  the worker performs `look`
    5.004  e3 v8: `look` completes, attempt 1
    5.004  e3 v9: `save` needs a new verdict: InputsKnown
    5.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v13: the result of call 5 is recorded
    5.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v14: an attempted call is recorded
    5.004  e3 v10: `save` is evaluated: Assist
    5.004  e3 v11: `save` waits for approval
    6.000  e3 v12: `save` is declined by heidi, as reported by root
    6.000  root calls task.confirm on e3: 200
    6.000  e3 v13: the execution fails: APPROVAL_REJECTED
    7.000  execution 019cad98-c038-7aff-bf46-e93c6bf1ed6c v1: tod (through root) submits: save-same for e4
    7.000  e4 is submitted: 201
    7.000  e4 v2: a plan of 2 steps is compiled from the intent's draft
    7.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v15: an attempted call is recorded
    7.000  e4 v3: plan verdict: Assist, risk Medium
    7.000  e4 v4: run 1 starts
    7.000  e4 v5: `look` needs a new verdict: AboutToStart
    7.000  task 019cad98-a544-745f-abbd-6f8daaf80705 v16: `shop/look`, call 6 is recorded
    7.000  e4 v6: `look` is evaluated: Autonomous
    7.000  e4 v7: `look` starts, attempt 1
    7.000  the worker receives `look`, attempt 1
    7.002  the worker performs `look`
    7.004  e4 v8: `look` completes, attempt 1
    7.004  e4 v9: `save` needs a new verdict: InputsKnown
    7.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v17: the result of call 6 is recorded
    7.004  task 019cad98-a544-745f-abbd-6f8daaf80705 v18: an attempted call is recorded
    7.004  e4 v10: `save` is evaluated: Assist
    7.004  e4 v11: `save` waits for approval
    8.000  root calls task.confirm on e4: NOT_ELIGIBLE
    8.300  the faults stop
   27.004  e4 v12: the execution fails: APPROVAL_EXPIRED
