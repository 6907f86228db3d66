//! The servers that an agent has started, which include those that no file lists. Only Linux shows them.

use std::{fs, os::unix::process::parent_id, path::PathBuf};

use crate::server::Endpoint;

/// The programs through which agents run a hook's command.
const SHELLS: [&str; 4] = ["sh", "bash", "dash", "zsh"];

/// Returns the running endpoints of the agent that has started this process, each with its working directory.
pub fn agents_endpoints() -> Vec<(Endpoint, PathBuf)> {
    let agent = match status(parent_id()) {
        Some((name, parent)) if SHELLS.contains(&name.as_str()) => parent,
        Some(_) | None => parent_id(),
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter_map(|it| it.file_name().to_str()?.parse().ok());
    let children = processes.filter(|pid| status(*pid).is_some_and(|it| it.1 == agent));
    children.filter_map(endpoint).collect()
}

/// Returns a process's name and parent.
fn status(pid: u32) -> Option<(String, u32)> {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let field = |name: &str| {
        text.lines()
            .find_map(|it| it.strip_prefix(name))
            .map(str::trim)
    };
    Some((field("Name:")?.to_owned(), field("PPid:")?.parse().ok()?))
}

fn endpoint(pid: u32) -> Option<(Endpoint, PathBuf)> {
    let link = |name: &str| fs::read_link(format!("/proc/{pid}/{name}")).ok();
    let command = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
    // A process can give itself any name, but not another executable.
    let mut words = vec![link("exe")?.to_str()?.to_owned()];
    words.extend(command.split_terminator('\0').skip(1).map(str::to_owned));
    Endpoint::of_command(&words).zip(link("cwd"))
}
