# Heidi drops an item, and Ivy approves the rest of the batch. Ivy is revoked while a hold delays the
# remaining items, so they need a new vote. The dropped item never runs.

    0.100  principal ivy v1: ivy is added
    0.100  root calls principal.add: 200
    1.000  e1 v1: ada submits: batch for e1
    1.000  e1 is submitted: 201
    1.000  e1 v2: a plan of 3 steps is compiled from the intent's draft
    1.000  e1 v3: plan verdict: Assist, risk Medium
    1.000  e1 v4: run 1 starts
    1.000  e1 v5: `due` starts, attempt 1
    1.000  the worker receives `due`, attempt 1
    1.004  the worker performs `due`
    1.009  e1 v6: `due` completes, attempt 1
    1.009  e1 v7: `risky` needs a new verdict: InputsKnown
    1.009  e1 v8: `risky` is evaluated: Assist
    1.009  e1 v9: `risky` waits for approval
    1.500  e1 v10: heidi rejects `risky-0`
    1.500  heidi calls execution.reject (item) on e1: 200
    2.000  e1 v11: ivy approves `risky`
    2.000  ivy calls execution.approve on e1: 200
    2.000  e1 v12: `risky` needs a new verdict: InputsKnown
    2.000  e1 v13: `risky` is evaluated: Assist
    2.000  e1 v14: batch `risky` starts with 5 items
    2.000  e1 v15: `risky-1` needs a new verdict: InputsKnown
    2.000  e1 v16: `risky-2` needs a new verdict: InputsKnown
    2.000  e1 v17: `risky-1` is evaluated: Assist
    2.000  e1 v18: `risky-2` is evaluated: Assist
    2.000  e1 v19: `risky-1` starts, attempt 1
    2.000  the worker receives `risky-1`, attempt 1
    2.000  e1 v20: `risky-2` starts, attempt 1
    2.000  the worker receives `risky-2`, attempt 1
    2.001  hold skill:shop v1: root places a hold on skill:shop
    2.001  root calls hold.place: 200
    2.350  the worker performs `risky-1`
    2.600  the worker performs `risky-2`
    2.700  e1 v21: `risky-1` completes, attempt 1
    2.700  e1 v22: the run waits for the hold on skill:shop
    3.000  principal ivy v2: ivy is revoked
    3.000  root calls principal.revoke: 200
    3.000  e1 v23: the vote of ivy on `risky` lapses
    3.020  the faults stop
    3.200  e1 v24: `risky-2` completes, attempt 1
    3.200  e1 v25: the run waits for the hold on skill:shop
    3.420  hold skill:shop v2: root lifts the hold on skill:shop
    3.420  root calls hold.lift: 200
    3.420  e1 v26: `risky-3` needs a new verdict: InputsKnown
    3.420  e1 v27: `risky-4` needs a new verdict: InputsKnown
    3.420  e1 v28: `risky-3` is evaluated: Assist
    3.420  e1 v29: `risky-4` is evaluated: Assist
    3.420  e1 v30: `risky` waits for approval
    3.820  e1 v31: grace approves `risky`
    3.820  grace calls execution.approve on e1: 200
    3.820  e1 v32: `risky-3` starts, attempt 1
    3.820  the worker receives `risky-3`, attempt 1
    3.820  e1 v33: `risky-4` starts, attempt 1
    3.820  the worker receives `risky-4`, attempt 1
    3.822  the worker performs `risky-3`
    3.824  e1 v34: `risky-3` completes, attempt 1
    4.420  the worker performs `risky-4`
    5.020  e1 v35: `risky-4` completes, attempt 1
    5.020  e1 v36: batch `risky` finishes with 0 failed items
    5.020  e1 v37: `sum` needs a new verdict: InputsKnown
    5.020  e1 v38: `sum` is evaluated: Autonomous
    5.020  e1 v39: `sum` starts, attempt 1
    5.020  e1 v40: `sum` completes, attempt 1
    5.020  e1 v41: the execution completes
