//! The files with which an agent could grant itself more. Each name applies in every directory, and that of a directory
//! ends with `/`.

/// The control plane's tokens and keys.
pub const SECRETS: [&str; 2] = [".control-plane/", ".control-plane-private/"];

/// The project's files, and the settings and hooks of agents.
pub const SETTINGS: [&str; 25] = [
    "controlplane.yaml",
    "controlplane.lock",
    ".claude/",
    ".codex/",
    ".cursor/",
    ".gemini/",
    ".copilot/",
    ".windsurf/",
    ".continue/",
    ".opencode/",
    ".factory/",
    ".kiro/",
    ".roo/",
    ".amazonq/",
    ".mcp.json",
    "mcp.json",
    ".claude.json",
    "opencode.json",
    "opencode.jsonc",
    ".aider.conf.yml",
    "claude_desktop_config.json",
    "managed-settings.json",
    ".github/hooks/",
    ".github/copilot/",
    ".config/opencode/",
];

/// The managed settings of agents, by absolute path.
pub const MANAGED: [&str; 5] = [
    "/etc/claude-code/",
    "/etc/codex/",
    "/etc/cursor/",
    "/etc/gemini-cli/",
    "/etc/github-copilot/",
];

/// Agents keep a project's worktrees in these directories, which contain no settings of their own.
pub const WORKTREES: [&str; 3] = [
    ".claude/worktrees/",
    ".cursor/worktrees/",
    ".gemini/worktrees/",
];

/// Where an agent writes its plans.
pub const PLANS: &str = ".claude/plans/";
