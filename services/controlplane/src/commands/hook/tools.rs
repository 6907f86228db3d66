//! Maps the tools of coding agents to the actions of the skill `coding`, so that one policy covers all agents.

use std::path::{Component, Path, PathBuf};

use serde_json::{Value, json};

use super::Program;

/// The number of symbolic links that one path may go through.
const LINKS_MAX: usize = 40;

/// The lines of a Codex patch that contain a path.
const PATCH_HEADERS: [&str; 4] = [
    "*** Add File:",
    "*** Delete File:",
    "*** Update File:",
    "*** Move to:",
];

pub struct Directories<'a> {
    pub project: &'a Path,
    pub current: &'a Path,
}

/// Returns the action and the inputs for a tool call. An unknown tool, or a known one with unexpected arguments, maps
/// to the action `other`.
pub fn to_action(
    program: Program,
    tool: &str,
    input: &Value,
    directories: &Directories<'_>,
) -> (&'static str, Value) {
    known_action(program, tool, input, directories)
        .unwrap_or_else(|| ("other", json!({ "tool": tool, "arguments": input })))
}

/// Adds the input `usesControlPlaneFiles` if a command or path refers to the hook's context file, or to the directory
/// that contains it. Under `up`, that is the data directory.
pub fn mark_credentials(inputs: &mut Value, context: &Path, project: &Path) {
    let directory = context.parent().filter(|it| !project.starts_with(it));
    let protected = directory.unwrap_or(context).to_string_lossy();
    let is_mention = |text: &str| {
        let mut rests = text.split(&*protected).skip(1);
        rests.any(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || "-_.".contains(c)))
    };
    let paths = inputs
        .get("paths")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let mut texts = paths
        .chain(inputs.get("command"))
        .chain(inputs.get("directory"))
        .filter_map(Value::as_str);
    if texts.any(is_mention)
        && let Some(fields) = inputs.as_object_mut()
    {
        fields.insert("usesControlPlaneFiles".to_owned(), true.into());
    }
}

fn known_action(
    program: Program,
    tool: &str,
    input: &Value,
    directories: &Directories<'_>,
) -> Option<(&'static str, Value)> {
    if let Some(patch) = shell_patch(program, tool, input) {
        return known_action(
            program,
            "apply_patch",
            &json!({ "command": patch }),
            directories,
        );
    }
    let field = |name: &str| input.get(name)?.as_str();
    let project = directories.project.to_str()?;
    let files = |action, paths: Vec<&str>| {
        let paths: Option<Vec<_>> = paths
            .iter()
            .map(|it| resolve(directories.current, it))
            .collect();
        let paths = paths.filter(|it| !it.is_empty())?;
        Some((
            action,
            json!({ "paths": paths, "project": project, "tool": tool, "arguments": input }),
        ))
    };
    match (program, tool) {
        (_, "Bash") => {
            // A model rewords the description when it repeats a call, which must still find the same approval.
            let mut options = input.as_object()?.clone();
            options
                .retain(|name, _| !["command", "description", "timeout"].contains(&name.as_str()));
            let command = field("command")?;
            let directory = resolve(directories.current, ".")?;
            let inputs = json!({ "command": command, "directory": directory, "project": project, "options": options });
            Some(("shell", inputs))
        }
        (Program::Codex, "apply_patch") => files("edit", patch_paths(field("command")?)?),
        (Program::Codex, "view_image") => files("read", vec![field("path")?]),
        (Program::ClaudeCode, "Edit" | "MultiEdit" | "Write") => {
            files("edit", vec![field("file_path")?])
        }
        (Program::ClaudeCode, "NotebookEdit") => files("edit", vec![field("notebook_path")?]),
        (Program::ClaudeCode, "Read") => files("read", vec![field("file_path")?]),
        (Program::ClaudeCode, "Grep" | "Glob") => {
            let directory = field("path").unwrap_or(".");
            let pattern = field(if tool == "Glob" { "pattern" } else { "glob" });
            let matched = pattern.map(|it| Path::new(directory).join(it));
            files(
                "read",
                [directory]
                    .into_iter()
                    .chain(matched.as_deref().and_then(Path::to_str))
                    .collect(),
            )
        }
        (Program::ClaudeCode, "WebFetch") => Some(("fetch", json!({ "url": field("url")? }))),
        _ => None,
    }
}

/// Returns the patch in a shell command of the form `apply_patch <<'EOF'`. Codex passes such a patch to its own tool,
/// and runs the hook again.
pub fn shell_patch<'a>(program: Program, tool: &str, input: &'a Value) -> Option<&'a str> {
    if program != Program::Codex || tool != "Bash" {
        return None;
    }
    let command = input.get("command")?.as_str()?;
    let (marker, rest) = command
        .trim_end()
        .strip_prefix("apply_patch <<'")?
        .split_once("'\n")?;
    let patch = rest.strip_suffix(marker)?.strip_suffix('\n')?;
    let is_plain = !marker.is_empty()
        && marker
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_');
    // An earlier marker would end the document, and the shell would run the remaining lines.
    (is_plain && patch.lines().all(|line| line != marker)).then_some(patch)
}

/// Returns the files that a patch changes, or `None` if it contains an unknown instruction.
fn patch_paths(text: &str) -> Option<Vec<&str>> {
    let mut paths = Vec::new();
    // Codex accepts indented instructions, so a context line that looks like one counts too.
    for line in text.lines().filter(|line| line.trim().starts_with("*** ")) {
        let path = PATCH_HEADERS
            .iter()
            .find_map(|header| line.trim().strip_prefix(header));
        let is_marker =
            ["*** Begin Patch", "*** End Patch", "*** End of File"].contains(&line.trim());
        match path.and_then(|it| it.strip_prefix(' ')) {
            Some(path) => paths.push(path),
            None if is_marker || line.starts_with(' ') => {}
            None => return None,
        }
    }
    Some(paths)
}

/// Returns the file that a path refers to. Returns `None` if tools disagree about that: they may expand `~`, trim
/// spaces, or resolve `..` before or after symbolic links.
fn resolve(directory: &Path, path: &str) -> Option<String> {
    let joined = directory.join(path);
    let real = real_path(&joined);
    let mut normalized = PathBuf::new();
    for component in joined.components() {
        if component == Component::ParentDir {
            normalized.pop();
        } else {
            normalized.push(component);
        }
    }
    let is_plain = !path.starts_with('~') && path.trim() == path && real == real_path(&normalized);
    if !is_plain {
        return None;
    }
    real.into_os_string().into_string().ok()
}

/// Resolves symbolic links. Unlike `fs::canonicalize`, it accepts a file that does not exist yet, even behind a link.
pub fn real_path(path: &Path) -> PathBuf {
    let mut links_left = LINKS_MAX;
    follow(PathBuf::new(), path, &mut links_left)
}

fn follow(mut real: PathBuf, path: &Path, links_left: &mut usize) -> PathBuf {
    for component in path.components().filter(|it| *it != Component::CurDir) {
        if component == Component::ParentDir {
            real.pop();
            continue;
        }
        real.push(component);
        if *links_left > 0
            && let Ok(target) = real.read_link()
        {
            *links_left -= 1;
            real.pop();
            real = follow(real, &target, links_left);
        }
    }
    real
}
