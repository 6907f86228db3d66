# A retry is cancelled before it starts. The compensation that the failed run abandoned stays unfinished.

    1.202  policy erasures v1: root changes retention
    1.202  root calls retention.set: 200
    2.125  e2 v1: ada submits: broken for e2
    2.125  e2 is submitted: 201
    2.128  e2 v2: the plan is rejected: it does not compile
    2.942  root calls execution.start on e2: MODE_NOT_PERMITTED
    6.419  execution 019cad98-bdf3-71b8-a6a1-a9224a533f3b v1: bob submits: undo for e3
    6.419  e3 is submitted: 201
    6.424  e3 v2: a plan of 9 steps is compiled from the intent's draft
    6.442  e3 v3: plan verdict: Assist, risk Medium
    6.450  e3 v4: run 1 starts
    6.452  e3 v5: `book` waits for approval
    6.453  e3 v6: `list-0` waits for approval
    6.453  e3 v7: `list-1` waits for approval
    7.680  root calls plan.compile on e3: 200
    8.675  e1 v1: ada submits: choice for e1
    8.675  e1 v2: a plan of 9 steps is compiled from the intent's draft
    8.680  e1 v3: plan verdict: Assist, risk Medium
    8.694  e1 is submitted: 201
    8.739  policy erasures v2: root requests an erasure
    8.740  e1 v4: run 1 starts
    8.743  root calls erasure.request: 200
    8.777  e1 v5: `look` starts, attempt 1
    8.782  the worker receives `look`, attempt 1
    8.790  the worker performs `look`
    8.802  e1 v6: `look` completes, attempt 1
    8.804  e1 v7: `each-0` needs a new verdict: InputsKnown
    8.804  e1 v8: `thank` starts, attempt 1
    8.804  the worker receives `thank`, attempt 1
    8.806  e1 v9: `each-1` is skipped: its condition is false: item != 'two'
    8.806  e1 v10: `report` is skipped: its condition is false: steps.look.output.paid.minor > 5000
    8.810  e1 v11: `follow` is skipped: required step `report` was skipped
    8.822  e1 v12: `each-0` is evaluated: Assist
    8.917  e1 v13: `each-0` waits for approval
   10.041  e3 v8: grace approves `book`
   10.041  grace calls execution.approve on e3: 200
   10.044  e3 v9: `book` starts, attempt 1
   10.044  the worker receives `book`, attempt 1
   11.802  e1 v14: `thank` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
   12.084  skill shop v3: root disables the skill
   12.084  root calls skill.disable: 200
   12.174  e1 v15: `thank` starts, attempt 2
   12.174  the worker receives `thank`, attempt 2
   12.674  the worker performs `thank`
   12.983  the worker performs `book`
   13.043  e3 v10: `book` fails, attempt 1, with TIMEOUT: outcome unknown, will be retried
   13.174  e1 v16: `thank` completes, attempt 2
   13.177  e1 v17: the execution fails: SKILL_UNAVAILABLE
   13.457  e3 v11: the run is stopping: SKILL_UNAVAILABLE
   13.461  e3 v12: `book-undo` is skipped: skill `shop@1.0.0#4e4bd92e38ac1c497b52a4e3f804bd98f16c10dc9e39362f8e6822ff1274891e` is no longer available
   13.462  e3 v13: the execution fails: SKILL_UNAVAILABLE
   13.471  e3 v1: executor reports COMPENSATION_FAILED: run 1: `book-undo` did not reverse step `book`: skill `shop@1.0.0#4e4bd92e38ac1c497b52a4e3f804bd98f16c10dc9e39362f8e6822ff1274891e` is no longer available
   13.481  e3 v14: heidi resolves `book` for a retry
   13.524  the faults stop
   15.252  e3 v15: heidi requests a retry
   15.252  heidi calls execution.resolve on e3: 200
   15.252  e3 v16: root cancels the execution
   15.252  root calls execution.cancel on e3: 200
   15.252  e3 v17: the execution fails: CANCELLED
