// The exception keeps the tools listed, so that agents call them and receive the denial.
@id("forbidden-tools")
@reason("this tool is off limits")
forbid (principal, action, resource)
when {
  resource == SkillAction::"filesystem/write_file" ||
  resource == SkillAction::"everything/get-annotated-message"
}
unless { context.usesSecrets };
