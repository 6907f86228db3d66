# The output of a lookup determines which steps run. A step whose condition is false is skipped, and
# so is the step that needs it. Neither requires approval. A step that is only ordered after them
# still runs.

    0.100  e1 v1: ada submits: choice for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 9 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Assist, risk Medium
    0.100  e1 v4: run 1 starts
    0.100  e1 v5: `look` starts, attempt 1
    0.100  the worker receives `look`, attempt 1
    0.102  the worker performs `look`
    0.104  e1 v6: `look` completes, attempt 1
    0.104  e1 v7: `each-0` needs a new verdict: InputsKnown
    0.104  e1 v8: `thank` starts, attempt 1
    0.104  the worker receives `thank`, attempt 1
    0.104  e1 v9: `each-1` is skipped: its condition is false: item != 'two'
    0.104  e1 v10: `report` is skipped: its condition is false: steps.look.output.paid.minor > 5000
    0.104  e1 v11: `each-0` is evaluated: Assist
    0.104  e1 v12: `each-0` waits for approval
    0.104  e1 v13: `follow` is skipped: required step `report` was skipped
    0.106  the worker performs `thank`
    0.108  e1 v14: `thank` completes, attempt 1
    0.108  e1 v15: `sum` needs a new verdict: InputsKnown
    0.108  e1 v16: `sum` is evaluated: Autonomous
    0.108  e1 v17: `sum` starts, attempt 1
    0.108  the worker receives `sum`, attempt 1
    0.110  the worker performs `sum`
    0.112  e1 v18: `sum` completes, attempt 1
   10.000  e3 v1: ada submits: choice for e3
   10.000  e3 is submitted: 201
   10.000  e3 v2: a plan of 9 steps is compiled from the intent's draft
   10.000  e3 v3: plan verdict: Assist, risk Medium
   10.000  e3 v4: run 1 starts
   10.000  e3 v5: `look` starts, attempt 1
   10.000  the worker receives `look`, attempt 1
   10.002  the worker performs `look`
   10.004  e3 v6: `look` completes, attempt 1
   10.004  e3 v7: `each-0` needs a new verdict: InputsKnown
   10.004  e3 v8: `report` needs a new verdict: InputsKnown
   10.004  e3 v9: `each-1` is skipped: its condition is false: item != 'two'
   10.004  e3 v10: `thank` is skipped: its condition is false: !(steps.look.output.paid.minor > 5000)
   10.004  e3 v11: `each-0` is evaluated: Assist
   10.004  e3 v12: `report` is evaluated: Autonomous
   10.004  e3 v13: `each-0` waits for approval
   10.004  e3 v14: `report` starts, attempt 1
   10.004  the worker receives `report`, attempt 1
   10.006  the worker performs `report`
   10.008  e3 v15: `report` completes, attempt 1
   10.008  e3 v16: `follow` waits for approval
   10.008  e3 v17: `sum` needs a new verdict: InputsKnown
   10.008  e3 v18: `sum` is evaluated: Autonomous
   10.008  e3 v19: `sum` starts, attempt 1
   10.008  the worker receives `sum`, attempt 1
   10.010  the worker performs `sum`
   10.012  e3 v20: `sum` completes, attempt 1
   10.020  the faults stop
   10.420  e3 v21: grace approves `each-0`
   10.420  grace calls execution.approve on e3: 200
   10.420  e1 v19: grace approves `each-0`
   10.420  grace calls execution.approve on e1: 200
   10.420  e3 v22: `each-0` starts, attempt 1
   10.420  the worker receives `each-0`, attempt 1
   10.420  e1 v20: `each-0` starts, attempt 1
   10.420  the worker receives `each-0`, attempt 1
   10.422  the worker performs `each-0`
   10.422  the worker performs `each-0`
   10.424  e1 v21: `each-0` completes, attempt 1
   10.424  e3 v23: `each-0` completes, attempt 1
   10.424  e3 v24: `each-2` needs a new verdict: InputsKnown
   10.424  e1 v22: `each-2` needs a new verdict: InputsKnown
   10.424  e3 v25: `each-2` is evaluated: Assist
   10.424  e1 v23: `each-2` is evaluated: Assist
   10.424  e3 v26: `each-2` waits for approval
   10.424  e1 v24: `each-2` waits for approval
   10.820  e3 v27: grace approves `each-2`
   10.820  grace calls execution.approve on e3: 200
   10.820  e1 v25: grace approves `each-2`
   10.820  grace calls execution.approve on e1: 200
   10.820  e3 v28: `each-2` starts, attempt 1
   10.820  the worker receives `each-2`, attempt 1
   10.820  e1 v26: `each-2` starts, attempt 1
   10.820  the worker receives `each-2`, attempt 1
   10.822  the worker performs `each-2`
   10.822  the worker performs `each-2`
   10.824  e1 v27: `each-2` completes, attempt 1
   10.824  e3 v29: `each-2` completes, attempt 1
   10.824  e1 v28: `last` starts, attempt 1
   10.824  the worker receives `last`, attempt 1
   10.826  the worker performs `last`
   10.828  e1 v29: `last` completes, attempt 1
   10.828  e1 v30: the execution completes
   11.220  e3 v30: grace approves `follow`
   11.220  grace calls execution.approve on e3: 200
   11.220  e3 v31: `follow` starts, attempt 1
   11.220  the worker receives `follow`, attempt 1
   11.222  the worker performs `follow`
   11.224  e3 v32: `follow` completes, attempt 1
   11.224  e3 v33: `last` starts, attempt 1
   11.224  the worker receives `last`, attempt 1
   11.226  the worker performs `last`
   11.228  e3 v34: `last` completes, attempt 1
   11.228  e3 v35: the execution completes
