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

@id("undeclared-steps-need-approval")
@reason("no declared step of the task covers this call")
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
