@id("orders-run-automatically")
permit (principal, action in Action::"run", resource in Skill::"support.orders");

@id("refunds-of-500-a-day-run-automatically")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"support.refunds/refund")
when {
  context has limits.refunds.amount && context.limits.refunds.amount.currency == "EUR" &&
  context.limits.refunds.amount.minor <= 50000
};

@id("finance-approves-other-refunds")
@approvers("grant:finance")
@quorum("2")
permit (principal, action == Action::"runAssisted", resource == SkillAction::"support.refunds/refund");
