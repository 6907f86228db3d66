@id("expiring-tools")
@expires("3s")
permit (principal, action == Action::"runAssisted", resource)
when {
  resource == SkillAction::"openai-agents/hurry" ||
  resource == SkillAction::"pydantic-ai/hurry" ||
  resource == SkillAction::"langgraph/hurry" ||
  resource == SkillAction::"vercel-ai/hurry"
};
