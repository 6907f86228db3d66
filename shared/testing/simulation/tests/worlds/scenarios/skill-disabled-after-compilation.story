# A skill is disabled after the plan is compiled and before its step starts. The step does not
# start, and the run records why it failed.

    0.100  e1 v1: ada submits: mail for e1
    0.100  e1 is submitted: 201
    0.100  e1 v2: a plan of 2 steps is compiled from the intent's draft
    0.100  e1 v3: plan verdict: Assist, risk Medium
    0.600  skill mail v3: root disables the skill
    0.600  root calls skill.disable: 200
    1.200  e1 v4: root starts the execution manually
    1.200  e1 v5: run 1 starts
    1.200  root calls execution.start on e1: 200
    1.200  budget f0d29c1b9e92ec057aba7924412284cf5ccff269859e21139720d818382c53de v1: 0 calls guard an effect
    1.200  e1 v6: the execution fails: SKILL_UNAVAILABLE
    1.220  the faults stop
