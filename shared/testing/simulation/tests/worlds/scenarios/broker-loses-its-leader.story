# The broker does not respond for seven seconds, but still stores some of the appends. Afterward,
# each process compares bytes to find out which of its events were stored, and sends the others
# again.

    0.100  the broker has no leader for 7.000 s
    0.100  e1 v1: ada submits: wide for e1
    2.200  the faults stop
    2.200  e1 is submitted: 200
    2.300  e2 v1: ada submits: chain for e2
    2.300  e2 is submitted: 201
    2.300  e2 v2: a plan of 2 steps is compiled from the intent's draft
    2.300  e2 v3: plan verdict: Autonomous, risk Low
    2.300  e2 v4: run 1 starts
    2.300  e2 v5: `look` starts, attempt 1
    2.300  the worker receives `look`, attempt 1
    2.302  the worker performs `look`
    2.304  e2 v6: `look` completes, attempt 1
    2.304  e2 v7: `note` needs a new verdict: InputsKnown
    2.304  e2 v8: `note` is evaluated: Autonomous
    2.304  e2 v9: `note` starts, attempt 1
    2.304  the worker receives `note`, attempt 1
    2.306  the worker performs `note`
    2.308  e2 v10: `note` completes, attempt 1
    2.308  e2 v11: the execution completes
   15.100  e1 v2: a plan of 7 steps is compiled from the intent's draft
   15.100  e1 v3: plan verdict: Assist, risk Medium
   15.100  e1 v4: run 1 starts
   15.100  e1 v5: `a` starts, attempt 1
   15.100  the worker receives `a`, attempt 1
   15.100  e1 v6: `b` starts, attempt 1
   15.100  the worker receives `b`, attempt 1
   15.100  e1 v7: `c` waits for approval
   15.100  e1 v8: `d` waits for approval
   15.100  e1 v9: `f` starts, attempt 1
   15.100  the worker receives `f`, attempt 1
   15.102  the worker performs `a`
   15.102  the worker performs `b`
   15.102  the worker performs `f`
   15.104  e1 v10: `f` completes, attempt 1
   15.104  e1 v11: `b` completes, attempt 1
   15.104  e1 v12: `a` completes, attempt 1
   15.104  e1 v13: `e` needs a new verdict: InputsKnown
   15.104  e1 v14: `e` is evaluated: Autonomous
   15.104  e1 v15: `e` starts, attempt 1
   15.104  the worker receives `e`, attempt 1
   15.106  the worker performs `e`
   15.108  e1 v16: `e` completes, attempt 1
   15.400  e1 v17: grace approves `c`
   15.400  grace calls execution.approve on e1: 200
   15.400  e1 v18: `c` starts, attempt 1
   15.400  the worker receives `c`, attempt 1
   15.402  the worker performs `c`
   15.404  e1 v19: `c` completes, attempt 1
   15.800  e1 v20: grace approves `d`
   15.800  grace calls execution.approve on e1: 200
   15.800  e1 v21: `d` starts, attempt 1
   15.800  the worker receives `d`, attempt 1
   15.802  the worker performs `d`
   15.804  e1 v22: `d` completes, attempt 1
   15.804  e1 v23: `last` starts, attempt 1
   15.804  the worker receives `last`, attempt 1
   15.806  the worker performs `last`
   15.808  e1 v24: `last` completes, attempt 1
   15.808  e1 v25: the execution completes
