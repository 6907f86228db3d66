# A process crashes during a step whose wake-up was redelivered to the other executor and
# acknowledged. That executor processes a vote, and arms a timer for the step. The step times out
# and is retried.

    5.710  e1 v1: bob submits: playbook for e1
    5.710  e1 is submitted: 201
    5.710  e1 v2: a plan of 2 steps is compiled from a playbook
    5.719  e1 v3: plan verdict: Assist, risk Low
    5.719  executor-2 is paused for 9.000 s
    5.724  executor-1 is restarted
    7.278  e3 v1: bob submits: change for e3
    7.278  e3 is submitted: 201
    7.284  e3 v2: a plan of 2 steps is compiled from the intent's draft
    7.287  executor-2 will crash after its next dispatch
    7.648  e3 v3: plan verdict: Assist, risk Medium
    8.150  e3 v4: root starts the execution manually
    8.150  the broker has no leader for 0.400 s
    8.694  execution 019cad98-c6c1-73cc-b78b-3ef7ac84b9ab v1: bot submits: playbook for e2
    8.694  e2 is submitted: 201
    8.694  e2 v2: a plan of 2 steps is compiled from a playbook
    8.958  e2 v3: plan verdict: Autonomous, risk Low
    9.275  e2 v4: run 1 starts
    9.275  e2 v5: `look` starts, attempt 1
    9.275  the worker receives `look`, attempt 1
    9.277  the worker performs `look`
    9.317  e2 v6: `look` completes, attempt 1
    9.318  e2 v7: `note` needs a new verdict: InputsKnown
    9.320  e2 v8: `note` is evaluated: Autonomous
   13.688  policy active v3: root submits a policy
   13.742  policy active v4: the policy is activated
   13.742  root calls policy.activate: 200
   14.480  the broker redelivers unacknowledged messages to any process
   14.520  e1 v4: run 1 starts
   14.520  e3 v5: run 1 starts
   14.520  root calls execution.start on e3: 200
   14.520  e3 v6: `change` needs a new verdict: PolicyChanged
   14.520  e3 v7: `look` needs a new verdict: PolicyChanged
   14.522  e2 v9: `note` needs a new verdict: PolicyChanged
   14.524  e1 v5: `look` needs a new verdict: PolicyChanged
   14.531  e3 v8: `change` is evaluated: Assist
   14.531  e1 v6: `look` is evaluated: Assist
   14.531  e1 v7: `look` waits for approval
   14.531  e3 v9: `look` is evaluated: Autonomous
   14.534  e2 v10: `note` is evaluated: Autonomous
   14.589  e2 v11: `note` starts, attempt 1
   14.617  the worker receives `note`, attempt 1
   14.619  the worker performs `note`
   14.621  e2 v12: `note` completes, attempt 1
   14.624  e2 v13: the execution completes
   14.722  e3 v10: `change` waits for approval
   14.722  e3 v11: `look` starts, attempt 1
   14.722  executor-2 crashes after its next dispatch
   14.722  the worker receives `look`, attempt 1
   14.724  the worker performs `look`
   16.480  the faults stop
   16.880  e3 v12: grace approves `change`
   16.880  grace calls execution.approve on e3: 200
   16.880  e1 v8: grace approves `look`
   16.880  grace calls execution.approve on e1: 200
   16.880  e3 v13: `change` starts, attempt 1
   16.880  the worker receives `change`, attempt 1
   16.880  e1 v9: `look` starts, attempt 1
   16.880  the worker receives `look`, attempt 1
   16.882  the worker performs `change`
   16.882  the worker performs `look`
   16.884  e1 v10: `look` completes, attempt 1
   16.884  e3 v14: `change` completes, attempt 1
   16.884  e1 v11: `note` needs a new verdict: InputsKnown
   16.884  e1 v12: `note` is evaluated: Assist
   16.884  e1 v13: `note` waits for approval
   17.280  e1 v14: grace approves `note`
   17.280  grace calls execution.approve on e1: 200
   17.280  e1 v15: `note` starts, attempt 1
   17.280  the worker receives `note`, attempt 1
   17.282  the worker performs `note`
   17.284  e1 v16: `note` completes, attempt 1
   17.284  e1 v17: the execution completes
   74.822  e3 v15: `look` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
   75.148  e3 v16: `look` starts, attempt 2
   75.148  the worker receives `look`, attempt 2
   75.150  the worker performs `look`
   75.152  e3 v17: `look` completes, attempt 2
   75.152  e3 v18: the execution completes
