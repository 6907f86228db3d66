//! Recognizes the MCP tools that this control plane serves itself. It evaluates their calls when they arrive, so the hook
//! must not decide them a second time. Any server can have any name, so the agent's configuration must prove it.

use std::path::{Path, PathBuf};

use client::context::{Context, store::is_valid_name};
use desktop::{
    clients::Client,
    configuration::Site,
    directories::Directories,
    server::{Endpoint, PROGRAM, Server},
};
use terminal::session::GlobalArgs;

use super::{Program, paths::real_path};

/// How the presets and the command definitions recognize such a tool.
pub const PREFIX: &str = "mcp__control-plane__";

/// Replaces [`PREFIX`] in the name of a tool whose server only has the control plane's usual name.
const UNVERIFIED_PREFIX: &str = "mcp__unverified-control-plane__";

/// Returns the name under which a tool is recorded, if it differs from the agent's. `project` is the directory in which
/// the agent was started.
pub fn recorded_name(
    program: Program,
    tool: &str,
    project: &Path,
    global: &GlobalArgs,
) -> Option<String> {
    let verified = verified_name(program, tool, project, global);
    match (tool.strip_prefix(PREFIX), verified) {
        (Some(name), None) => Some(format!("{UNVERIFIED_PREFIX}{name}")),
        (Some(_), Some(_)) => None,
        (None, verified) => verified,
    }
}

fn verified_name(
    program: Program,
    tool: &str,
    project: &Path,
    global: &GlobalArgs,
) -> Option<String> {
    if !tool.starts_with("mcp_") {
        return None;
    }
    let directories = global.home().map(Directories::from_environment);
    let mut found = None;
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
        let (configurations, unreadable) = site.find(&[program.client()]);
        if !unreadable.is_empty() {
            return None;
        }
        for server in configurations.iter().flat_map(|it| &it.servers) {
            let Some(name) = own_name(server, tool) else {
                continue;
            };
            if !leads_here(server, root, global) {
                return None;
            }
            found = Some(format!("{PREFIX}{}__{name}", server.name));
        }
    }
    found
}

/// Returns the tool's name without the prefix that the agent adds for this server.
fn own_name<'a>(server: &Server, tool: &'a str) -> Option<&'a str> {
    let replace = |kept: &str| {
        let is_invalid = |it: char| !it.is_ascii_alphanumeric() && !kept.contains(it);
        server.name.replace(is_invalid, "_")
    };
    let prefix = match server.client {
        Client::ClaudeCode => format!("mcp__{}__", replace("-")),
        Client::Codex => format!("mcp__{}__", replace("")),
        Client::Gemini => format!("mcp_{}_", replace("-.:")),
        Client::ClaudeDesktop
        | Client::Copilot
        | Client::Cursor
        | Client::OpenCode
        | Client::VsCode => return None,
    };
    tool.strip_prefix(&prefix)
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
    let Some(endpoint) = server.endpoint() else {
        return false;
    };
    let is_this_program = endpoint.program == PROGRAM
        || std::env::current_exe().is_ok_and(|it| real_path(Path::new(&endpoint.program)) == it);
    let context = Context::read(&context_file(&endpoint, root, global));
    is_this_program
        && !server.sets_environment()
        && context.is_ok_and(|it| it.url == own.url && it.workspace == own.workspace)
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
