//! Recognizes the MCP tools that this control plane serves itself. It evaluates their calls when they arrive, so the hook
//! must not decide them a second time. Any server can have any name, so the agent's configuration must prove it.

use std::path::{Path, PathBuf};

use client::context::{Context, store::is_valid_name};
use contracts::{ids::SkillKey, manifest::McpListing, operations::action::ActionSummary, truncate};
use desktop::{
    clients::Client,
    configuration::Site,
    directories::Directories,
    processes::agents_endpoints,
    server::{COMBINED_ENTRY, Endpoint, PROGRAM, Server, announced_name},
};
use shell::effect::Classification;
use terminal::session::GlobalArgs;

use super::{Program, gate::Gate, paths::real_path, plane::Plane, preset::SKILL, tools::Action};

/// How the presets and the command definitions recognize such a tool.
pub const PREFIX: &str = "mcp__control-plane__";

/// The action that records such a call in the session's task, which must know what the model has read.
pub const ACTION: &str = "governed";

/// Replaces [`PREFIX`] in the name of a tool whose server only has the control plane's usual name.
const UNVERIFIED_PREFIX: &str = "mcp__unverified-control-plane__";

/// The tools that every endpoint adds to those of its skills.
const BUILT_IN: [&str; 3] = ["wait_for_result", "cancel_execution", "submit_plan"];

/// How Cursor begins the name of any MCP tool. It omits the server.
const CURSOR_PREFIX: &str = "MCP:";

/// The number of characters of a server's name that VS Code keeps in the names of its tools.
const VS_CODE_NAME_CHARS: usize = 13;

/// An entry that leads to this control plane, and that a tool's name may refer to.
struct Candidate {
    server: String,
    skill: Option<SkillKey>,
    /// Without the prefix that the agent adds.
    tool: String,
}

/// How the hook records the calls of a tool.
#[derive(Clone)]
pub struct Record {
    name: String,
    /// Whether the tool is governed, and the installed skill has [`ACTION`].
    is_passed_on: bool,
}

impl Record {
    pub async fn of(gate: &Gate<'_>, tool: &str) -> Self {
        let verified = verified_name(gate, tool).await;
        let is_passed_on = verified.is_some() && has_action(&gate.plane).await;
        let name = match (tool.strip_prefix(PREFIX), verified) {
            (Some(name), None) => format!("{UNVERIFIED_PREFIX}{name}"),
            (None, Some(verified)) => verified,
            (Some(_), Some(_)) | (None, None) => tool.to_owned(),
        };
        Self { name, is_passed_on }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Turns routine work into a read without arguments. Otherwise, a rule for `"*"` would apply to the call twice, and
    /// take a read for a write.
    pub fn pass_on(&self, action: &mut Action, classification: &Classification) {
        if self.is_passed_on
            && classification.effect().is_routine()
            && let Some(inputs) = action.inputs.as_object_mut()
        {
            action.name = ACTION;
            inputs.shift_remove("arguments");
        }
    }
}

/// Version 1.1.0 of the skill lacks the action.
async fn has_action(plane: &Plane<'_>) -> bool {
    let actions = plane.actions(SKILL.parse().ok().as_ref()).await;
    actions.is_ok_and(|all| all.iter().any(|it| it.action.as_str() == ACTION))
}

async fn verified_name(gate: &Gate<'_>, tool: &str) -> Option<String> {
    let clients: &[Client] = match gate.event.program {
        Program::Cursor if tool.starts_with(CURSOR_PREFIX) => &[Client::Cursor],
        // Both also read the project's file for Claude Code.
        Program::Copilot if tool.starts_with("mcp_") => &[Client::VsCode, Client::ClaudeCode],
        Program::Copilot if tool.contains('-') => &[Client::Copilot, Client::ClaudeCode],
        Program::ClaudeCode if tool.starts_with("mcp_") => &[Client::ClaudeCode],
        Program::Codex if tool.starts_with("mcp_") => &[Client::Codex],
        Program::Gemini if tool.starts_with("mcp_") => &[Client::Gemini],
        Program::ClaudeCode
        | Program::Codex
        | Program::Cursor
        | Program::Gemini
        | Program::Copilot => return None,
    };
    let mut found = Vec::new();
    for project in [&gate.project].into_iter().chain(&gate.event.other_roots) {
        found.extend(candidates(clients, tool, project, gate.global)?);
    }
    // These agents have servers that no file lists, whose tools can have similar names.
    let mut must_be_listed = matches!(gate.event.program, Program::Cursor | Program::Copilot);
    if found.is_empty() {
        found.extend(started_candidate(*clients.first()?, tool, gate.global));
        must_be_listed = true;
    }
    for candidate in found {
        if !must_be_listed || is_listed(&candidate, &gate.plane).await {
            return Some(format!("{PREFIX}{}__{}", candidate.server, candidate.tool));
        }
    }
    None
}

/// Returns `None` if the name may also refer to another server. The first of `clients` is the agent.
fn candidates(
    clients: &[Client],
    tool: &str,
    project: &Path,
    global: &GlobalArgs,
) -> Option<Vec<Candidate>> {
    let agent = *clients.first()?;
    let directories = global.home().map(Directories::from_environment);
    let mut found = Vec::new();
    // An agent also loads the files of the directories above, so each entry that the name could refer to is checked.
    for root in project.ancestors() {
        // The user's file can be large. It has a section for this directory, or for its repository.
        let reads_user_files = root == project || root.join(".git").exists();
        let mut site = Site {
            root,
            directories: None,
        };
        if reads_user_files {
            site.directories = directories.as_ref();
        }
        let (mut configurations, unreadable) = site.find(clients);
        if !unreadable.is_empty() {
            return None;
        }
        configurations.retain(|it| it.client == agent || it.is_in_project);
        for server in configurations.iter().flat_map(|it| &it.servers) {
            let Some(name) = own_name(agent, server, tool, root) else {
                continue;
            };
            if !leads_here(server, root, global) {
                return None;
            }
            found.push(Candidate {
                server: server.name.clone(),
                skill: server.endpoint().and_then(|it| it.skill),
                tool: name.to_owned(),
            });
        }
    }
    Some(found)
}

/// An option such as `--mcp-config` defines a server without a file, but the agent then runs its process.
fn started_candidate(agent: Client, tool: &str, global: &GlobalArgs) -> Option<Candidate> {
    let tool = tool.strip_prefix(&prefix(agent, COMBINED_ENTRY)?)?;
    // Without `--context`, the process's variables select its control plane.
    let serves_all = |(endpoint, directory): &(Endpoint, PathBuf)| {
        endpoint.skill.is_none()
            && endpoint.context.is_some()
            && is_own(endpoint, directory, global)
    };
    agents_endpoints()
        .iter()
        .any(serves_all)
        .then(|| Candidate {
            server: COMBINED_ENTRY.to_owned(),
            skill: None,
            tool: tool.to_owned(),
        })
}

async fn is_listed(candidate: &Candidate, plane: &Plane<'_>) -> bool {
    let is_it = |action: &ActionSummary| {
        if candidate.skill.is_none() {
            return candidate.tool
                == format!(
                    "{}__{}",
                    action.skill_key.as_str().replace('.', "_"),
                    action.action
                );
        }
        let listing = action.mcp.as_ref().and_then(|it| {
            if let McpListing::Tool(it) = it {
                it.get("name")
            } else {
                None
            }
        });
        candidate.tool
            == listing
                .and_then(|it| it.as_str())
                .unwrap_or(action.action.as_str())
    };
    BUILT_IN.contains(&candidate.tool.as_str())
        || plane
            .actions(candidate.skill.as_ref())
            .await
            .is_ok_and(|all| all.iter().any(is_it))
}

/// Returns the tool's name without the prefix that the agent adds for this server.
fn own_name<'a>(agent: Client, server: &Server, tool: &'a str, root: &Path) -> Option<&'a str> {
    if agent == Client::Cursor && !server.is_disabled {
        return tool.strip_prefix(CURSOR_PREFIX);
    }
    // Newer versions of VS Code prefer the name that the server reports.
    let endpoint = server
        .endpoint()
        .filter(|_endpoint| agent == Client::VsCode);
    let announced = endpoint.and_then(|it| match &it.skill {
        Some(skill) => announced_name(&it.context_file(root), skill),
        None => Some(COMBINED_ENTRY.to_owned()),
    });
    let mut names = announced.iter().chain([&server.name]);
    names.find_map(|name| tool.strip_prefix(&prefix(agent, name)?))
}

/// Returns how an agent begins the names of a server's tools, if those show the server.
fn prefix(agent: Client, server: &str) -> Option<String> {
    let replace = |name: &str, kept: &str| {
        let is_invalid = |it: char| !it.is_ascii_alphanumeric() && !kept.contains(it);
        name.replace(is_invalid, "_")
    };
    Some(match agent {
        Client::ClaudeCode => format!("mcp__{}__", replace(server, "-")),
        Client::Codex => format!("mcp__{}__", replace(server, "")),
        Client::Gemini => format!("mcp_{}_", replace(server, "-.:")),
        Client::Copilot => format!("{}-", replace(server, "-")),
        Client::VsCode => {
            let name = replace(&server.to_lowercase(), "-");
            format!("mcp_{}_", truncate::chars(&name, VS_CODE_NAME_CHARS))
        }
        Client::Cursor | Client::ClaudeDesktop | Client::OpenCode => return None,
    })
}

/// Another control plane's rules are no substitute for this one's.
fn leads_here(server: &Server, root: &Path, global: &GlobalArgs) -> bool {
    let Ok(own) = global.context() else {
        return false;
    };
    if let Some(url) = server.url() {
        let address = |it: &str| {
            it.replace("//localhost:", "//127.0.0.1:")
                .trim_end_matches('/')
                .to_owned()
        };
        let url = address(url.split('?').next().unwrap_or(url));
        let rest = url.strip_prefix(&format!("{}/mcp", address(&own.url)));
        return !server.has_command()
            && rest.is_some_and(|it| it.is_empty() || (it.starts_with('/') && !it.contains("..")));
    }
    !server.sets_environment()
        && server
            .endpoint()
            .is_some_and(|it| is_own(&it, root, global))
}

fn is_own(endpoint: &Endpoint, root: &Path, global: &GlobalArgs) -> bool {
    let is_this_program = endpoint.program == PROGRAM
        || std::env::current_exe().is_ok_and(|it| real_path(Path::new(&endpoint.program)) == it);
    let contexts = Context::read(&context_file(endpoint, root, global))
        .ok()
        .zip(global.context().ok());
    is_this_program
        && contexts.is_some_and(|(it, own)| it.url == own.url && it.workspace == own.workspace)
}

/// Returns the context that `controlplane mcp` selects in the project `root`: a file, or else one that `login` saved.
fn context_file(endpoint: &Endpoint, root: &Path, global: &GlobalArgs) -> PathBuf {
    let file = endpoint.context_file(root);
    let Ok(store) = global.context_store() else {
        return file;
    };
    let name = match &endpoint.context {
        Some(name) if is_valid_name(name) && !file.is_file() => Some(name.clone()),
        None if !file.with_file_name("").is_dir() => store.selected(),
        Some(_) | None => None,
    };
    name.map_or(file, |it| store.file(&it))
}
