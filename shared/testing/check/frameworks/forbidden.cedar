@id("forbidden-tools")
@reason("this tool is off limits")
forbid (principal, action, resource)
when {
  resource == SkillAction::"filesystem/write_file" ||
  resource == SkillAction::"everything/get-annotated-message"
};
