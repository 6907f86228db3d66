// Policies for coding agents. A call that no policy here permits to run automatically requires approval.

@id("coding-needs-approval")
@reason("this call of a coding agent requires approval")
permit (principal, action == Action::"runAssisted", resource in Skill::"coding");

@id("coding-edits-in-the-project")
@reason("edits in the project run automatically")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/edit");

@id("coding-outside-the-project")
@reason("the path is outside the directory that the session started in")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when {
  context has inputs.coding_path && context has inputs.coding_project &&
  !context.inputs.coding_path.within.contains(context.inputs.coding_project.text)
};

@id("coding-credential-files")
@reason("the file may contain credentials")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource in Skill::"coding")
when {
  context has inputs.coding_path &&
  (context.inputs.coding_path.parts.containsAny(
     [".ssh", ".aws", ".gnupg", ".kube", ".netrc", ".npmrc", ".pypirc", ".env", ".control-plane"]) ||
   ["pem", "key", "p12"].contains(context.inputs.coding_path.extension) ||
   context.inputs.coding_path.text like "*/.env*" ||
   context.inputs.coding_path.text like "*/.config/controlplane*")
};

@id("coding-settings-and-hooks")
@reason("the file can make a program run commands, or turn off this hook")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/edit")
when {
  context has inputs.coding_path &&
  (context.inputs.coding_path.parts.containsAny(
     [".git", ".gitconfig", ".claude", ".codex", ".mcp.json", ".vscode", ".husky",
      "controlplane.yaml", "controlplane.lock",
      ".bashrc", ".bash_profile", ".zshrc", ".zshenv", ".zprofile", ".profile"]) ||
   // A file named `HEAD` makes its directory a repository, whose settings can make `git status` run a command.
   (context.inputs.coding_path.parts.contains("head") && context.inputs.coding_path.extension == ""))
};

@id("coding-inspection-commands")
@reason("commands that only inspect the project run automatically")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/shell")
when {
  context has inputs.coding_command &&
  (["pwd", "ls", "cat", "head", "tail", "wc", "nl", "echo", "true"].contains(context.inputs.coding_command.program) ||
   (["grep", "rg"].contains(context.inputs.coding_command.program) &&
    ["-n", "-i", "-l", "-c", "-v", "-w", "-o", "-E", "-F", "-A", "-B", "-C", "-S", "--files"].containsAll(
      context.inputs.coding_command.options)) ||
   (context.inputs.coding_command.options == ["-n"] &&
    (context.inputs.coding_command.shape == "sed -n 0,0p" ||
     context.inputs.coding_command.shape like "sed -n 0,0p *")) ||
   (context.inputs.coding_command.program == "git" &&
    ["status", "diff", "log", "show"].contains(context.inputs.coding_command.subcommand)))
}
// These patterns match arguments that could reach outside the project or write a file.
unless {
  context has inputs.coding_command &&
  (context.inputs.coding_command.text like "* /*" ||
   context.inputs.coding_command.text like "*'/*" ||
   context.inputs.coding_command.text like "*=/*" ||
   context.inputs.coding_command.text like "* ..*" ||
   context.inputs.coding_command.text like "*'..*" ||
   context.inputs.coding_command.text like "*=..*" ||
   context.inputs.coding_command.text like "*/..*" ||
   context.inputs.coding_command.text like "*../*" ||
   context.inputs.coding_command.text like "* ~*" ||
   context.inputs.coding_command.text like "*'~*" ||
   context.inputs.coding_command.text like "*=~*" ||
   context.inputs.coding_command.text like "*\**" ||
   context.inputs.coding_command.text like "*?*" ||
   context.inputs.coding_command.text like "*[*" ||
   context.inputs.coding_command.text like "* .config*" ||
   context.inputs.coding_command.text like "*/.config*" ||
   context.inputs.coding_command.text like "*.config/*" ||
   context.inputs.coding_command.text like "*--ou*" ||
   context.inputs.coding_command.text like "*--ext*" ||
   context.inputs.coding_command.text like "*--files0*")
};

@id("coding-credentials-in-commands")
@reason("the command may refer to a file that contains credentials")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/shell")
when {
  context has inputs.coding_command &&
  (context.inputs.coding_command.text like "*.env*" ||
   context.inputs.coding_command.text like "*.pem*" ||
   context.inputs.coding_command.text like "*.key*" ||
   context.inputs.coding_command.text like "*.p12*" ||
   context.inputs.coding_command.text like "*.ssh*" ||
   context.inputs.coding_command.text like "*.aws*" ||
   context.inputs.coding_command.text like "*.gnupg*" ||
   context.inputs.coding_command.text like "*.kube*" ||
   context.inputs.coding_command.text like "*.netrc*" ||
   context.inputs.coding_command.text like "*.npmrc*" ||
   context.inputs.coding_command.text like "*.pypirc*")
};

@id("coding-dangerous-commands")
@reason("the command can destroy data, publish work or gain privileges")
@risk("high")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/shell")
when {
  context has inputs.coding_command &&
  (["sudo", "su", "doas", "dd", "shred", "mkfs", "crontab"].contains(context.inputs.coding_command.program) ||
   (["rm", "chmod", "chown"].contains(context.inputs.coding_command.program) &&
    context.inputs.coding_command.options.containsAny(["-r", "-R", "--recursive"])) ||
   (context.inputs.coding_command.program == "git" &&
    context.inputs.coding_command.arguments.containsAny(["push", "clean", "--hard"])) ||
   (["npm", "cargo", "terraform", "kubectl"].contains(context.inputs.coding_command.program) &&
    context.inputs.coding_command.arguments.containsAny(["publish", "apply", "destroy", "delete"])))
};

@id("coding-never-removes-the-system")
@reason("a coding agent cannot remove the root or home directory")
forbid (principal, action in Action::"run", resource == SkillAction::"coding/shell")
when {
  context has inputs.coding_command && context.inputs.coding_command.program == "rm" &&
  context.inputs.coding_command.arguments.containsAny(["/", "/*", "~", "~/", "~/*"])
};

@id("coding-never-uses-the-control-plane")
@reason("a coding agent cannot use the control plane's CLI or credentials")
forbid (principal, action in Action::"run", resource == SkillAction::"coding/shell")
when {
  context has inputs.coding_command &&
  (context.inputs.coding_command.program like "*controlplane" ||
   context.inputs.coding_command.text like "*.control-plane*")
};

@id("coding-never-uses-the-control-plane-files")
@reason("a coding agent cannot use the control plane's data directory or credentials")
forbid (principal, action in Action::"run", resource in Skill::"coding")
when { context has inputs.coding_own_files && context.inputs.coding_own_files };

@id("coding-planning-tools")
@reason("the tool only plans work, or starts a subagent whose calls are governed too")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"coding/other")
when {
  context has inputs.coding_tool &&
  (["Agent", "Task", "TodoWrite", "TaskCreate", "TaskGet", "TaskList", "TaskUpdate", "AskUserQuestion",
    "EnterPlanMode", "ExitPlanMode", "ToolSearch", "update_plan", "spawn_agent", "wait_agent", "list_agent_models",
    // Codex joins a tool's namespace and name without a separator.
    "collaborationspawn_agent", "collaborationwait_agent", "collaborationlist_agents", "multi_agent_v1wait_agent",
    "clocksleep"].contains(context.inputs.coding_tool) ||
   // The control plane's own MCP tools are evaluated when they are called.
   context.inputs.coding_tool like "mcp__control-plane__*")
};
