// The standard policies for coding agents. The hook classifies each call, and `coding_effect` is its most harmful
// effect. A call that no policy permits to run automatically needs a person.

@id("coding-routine-work")
@reason("inspection, builds, tests, edits and local commits in the project run automatically")
permit (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when {
  context has inputs.coding_effect &&
  ["inspect", "build", "change", "history"].contains(context.inputs.coding_effect)
};

// The developer's confirmation is enough for the following effects. To require an approver, remove `@confirm`.

@id("coding-outside-the-project")
@reason("the call reaches outside the project")
@confirm("true")
permit (principal, action == Action::"runAssisted", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "outside" };

@id("coding-network")
@reason("the call uses the network")
@confirm("true")
permit (principal, action == Action::"runAssisted", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "network" };

@id("coding-unknown")
@reason("the effect of the call is unknown")
@confirm("true")
permit (principal, action == Action::"runAssisted", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "unknown" };

@id("coding-ci-settings")
@reason("the call changes CI settings")
@confirm("true")
permit (principal, action == Action::"runAssisted", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "ci" };

@id("coding-publication")
@reason("the call publishes work")
@confirm("true")
permit (principal, action == Action::"runAssisted", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "publish" };

// The default policies allow all reads.
@id("coding-reads-outside-the-project")
@reason("the file is outside the project")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/read")
when { context has inputs.coding_effect && ["outside", "unknown"].contains(context.inputs.coding_effect) };

// The following effects always need an approver.

@id("coding-generated-code")
@reason("the call runs code that cannot be inspected")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "opaque" };

@id("coding-deployment")
@reason("the call releases software or changes infrastructure")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "deploy" };

@id("coding-system")
@reason("the call changes the machine or gains privileges")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "system" };

@id("coding-settings-and-hooks")
@reason("the call changes settings that can run commands, or turn off this hook")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "settings" };

@id("coding-credentials")
@reason("the call uses credentials")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "credentials" };

@id("coding-destruction")
@reason("the call can destroy data")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "destroy" };

@id("coding-unclassified")
@reason("the hook is too old to classify the call: update `controlplane` on the developer's machine")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
unless { context has inputs.coding_effect };

// The following effects are denied.

@id("coding-never-removes-the-system")
@reason("a coding agent cannot remove the root or home directory")
forbid (principal, action in Action::"run", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "wipe" };

@id("coding-never-uses-the-control-plane")
@reason("a coding agent cannot use the control plane's CLI, data directory or credentials")
forbid (principal, action in Action::"run", resource in Skill::"coding")
when { context has inputs.coding_effect && context.inputs.coding_effect == "bypass" };
