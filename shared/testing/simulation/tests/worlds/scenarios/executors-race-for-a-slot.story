# Only one call to the shop may run at a time. An executor stalls while it stores its claim, and the
# other executor takes the slot. The first claim then conflicts, and its step is queued.

    0.100  policy active v3: root submits a policy
    0.100  policy active v4: the policy is activated
    0.100  root calls policy.activate: 200
    2.000  e1 v1: ada submits: retry for e1
    2.000  e1 is submitted: 201
    2.000  e1 v2: a plan of 2 steps is compiled from the intent's draft
    2.000  e1 v3: plan verdict: Autonomous, risk Low
    2.000  e1 v4: run 1 starts
    2.000  executor-2 will pause for 0.200 s before its next append
    2.050  e2 v1: ada submits: retry for e2
    2.050  e2 is submitted: 201
    2.050  e2 v2: a plan of 2 steps is compiled from the intent's draft
    2.050  e2 v3: plan verdict: Autonomous, risk Low
    2.198  the faults stop
    2.198  e3 v1: ada submits: retry for e3
    2.198  e3 is submitted: 201
    2.198  e3 v2: a plan of 2 steps is compiled from the intent's draft
    2.198  e3 v3: plan verdict: Autonomous, risk Low
    2.198  e3 v4: run 1 starts
    2.198  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v1: 1 of 1 slots of shop are taken
    2.198  e3 v5: `flaky` starts, attempt 1
    2.198  the worker receives `flaky`, attempt 1
    2.200  the worker performs `flaky`
    2.200  e2 v4: run 1 starts
    2.200  e1 v5: `flaky` is queued for shop
    2.200  e2 v5: `flaky` is queued for shop
    2.202  e3 v6: `flaky` completes, attempt 1
    2.202  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v2: 1 of 1 slots of shop are taken
    2.202  e3 v7: `then` is queued for shop
    2.202  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v3: 1 of 1 slots of shop are taken
    2.202  e1 v6: `flaky` starts, attempt 1
    2.202  the worker receives `flaky`, attempt 1
    2.204  the worker performs `flaky`
    2.206  e1 v7: `flaky` completes, attempt 1
    2.206  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v4: 1 of 1 slots of shop are taken
    2.206  e1 v8: `then` is queued for shop
    2.206  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v5: 1 of 1 slots of shop are taken
    2.206  e2 v6: `flaky` starts, attempt 1
    2.206  the worker receives `flaky`, attempt 1
    2.208  the worker performs `flaky`
    2.210  e2 v7: `flaky` completes, attempt 1
    2.210  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v6: 1 of 1 slots of shop are taken
    2.210  e2 v8: `then` is queued for shop
    2.210  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v7: 1 of 1 slots of shop are taken
    2.210  e3 v8: `then` starts, attempt 1
    2.210  the worker receives `then`, attempt 1
    2.212  the worker performs `then`
    2.214  e3 v9: `then` completes, attempt 1
    2.214  e3 v10: the execution completes
    2.214  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v8: 1 of 1 slots of shop are taken
    2.214  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v9: 1 of 1 slots of shop are taken
    2.214  e1 v9: `then` starts, attempt 1
    2.214  the worker receives `then`, attempt 1
    2.216  the worker performs `then`
    2.218  e1 v10: `then` completes, attempt 1
    2.218  e1 v11: the execution completes
    2.218  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v10: 1 of 1 slots of shop are taken
    2.218  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v11: 1 of 1 slots of shop are taken
    2.218  e2 v9: `then` starts, attempt 1
    2.218  the worker receives `then`, attempt 1
    2.220  the worker performs `then`
    2.222  e2 v10: `then` completes, attempt 1
    2.222  e2 v11: the execution completes
    2.222  budget f0466cebe9556b8102d4251749ba5d63ffe5b2889064d758752de9b78a9f3aa3 v12: 0 of 1 slots of shop are taken
