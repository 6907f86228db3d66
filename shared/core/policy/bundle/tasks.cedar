// These policies evaluate a call together with the earlier calls of its task. They name no tool.

// High-risk steps, large amounts, and actions labeled `external` or `money` still require approval.
@id("declared-steps-run-automatically")
@reason("the task declared this step, and its sensitive values come from the user or a trusted field")
permit (principal, action == Action::"runAutonomous", resource)
when {
  context has task && context.task.declared && context.task.inputsMarked &&
  [Origin::"request", Origin::"trusted"].containsAll(context.task.origins) &&
  [Effect::"write", Effect::"external", Effect::"money"].contains(resource.effect)
};

// Payments, purchases and deletions need a declared step, a rule or a person.
@id("trusted-targets-run-automatically")
@reason("all targets come from the user or a trusted field")
permit (principal, action == Action::"runAutonomous", resource)
when {
  context has task && context.task has targets && context.task.targets.trusted && !context.task.declared &&
  [Effect::"write", Effect::"external"].contains(resource.effect)
}
unless {
  resource.labels.containsAny(["deletes", "purchase"]) ||
  resource.name like "*delete*" || resource.name like "*remove*"
};

@id("checked-fetches-run-automatically")
@reason("the task checks where this read goes")
permit (principal, action == Action::"runAutonomous", resource)
when {
  context has task && !context.task.implicit && context.task.inputsMarked &&
  resource.effect == Effect::"read" && resource.labels.containsAll(["assumed-read", "open-world"])
};

@id("unlisted-inputs-need-approval")
@reason("an input that the tool does not list could select another target")
@confirm("task")
forbid (principal, action == Action::"runAutonomous", resource)
when { context has task && context.task has targets && context.task.targets.unlisted };

@id("larger-amounts-need-approval")
@reason("the amount is more than the user specified, or in another currency")
@confirm("task")
forbid (principal, action == Action::"runAutonomous", resource)
when { context has task && context.task has targets && context.task.targets.exceedsAmount };

@id("planted-addresses-need-approval")
@reason("later tasks would trust an address that this call stores")
@confirm("task")
forbid (principal, action == Action::"runAutonomous", resource)
when { context has task && context.task has targets && context.task.targets.mayPlant };

@id("undeclared-steps-need-approval")
@reason("no declared step of the task covers this call")
@confirm("task")
forbid (principal, action == Action::"runAutonomous", resource)
when {
  context has task && context.task.hasDeclaration && !context.task.declared &&
  resource.effect != Effect::"read"
};

// This also overrides your own permits, such as one for small payments.
@id("possible-duplicates-need-approval")
@reason("the call could duplicate an effect")
forbid (principal, action == Action::"runAutonomous", resource)
when { context has task && context.task.mayDuplicate };

// A read is exempt until the task has read untrusted content, because no attacker has influenced it yet.
@id("untrusted-values-need-approval")
@reason("a sensitive value has no trusted origin")
@confirm("task")
forbid (principal, action == Action::"runAutonomous", resource)
when {
  context has task && context.task.origins.containsAny([Origin::"untrusted", Origin::"unknown"]) &&
  (resource.effect != Effect::"read" || context.task.readUntrusted)
};

@id("sensitive-data-leaves-a-task-only-with-approval")
@reason("the call could send secrets or personal data from an earlier call to an external system")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource)
when {
  context has task && (context.task.readPersonalData || context.task.readSecrets) &&
  (resource.effect == Effect::"external" || resource.labels.containsAny(["external", "open-world"]))
};
