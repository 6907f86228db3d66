//! Maps the tools of coding agents to the actions of the skill `coding`, so that one policy covers all agents.

use std::{collections::BTreeSet, path::Path};

use serde_json::{Map, Value, json};
use terminal::screen::shell_quote;

use super::{
    Program,
    event::{Event, ToolCall},
    governed, patch,
    paths::{self, real_path},
    transcript,
};

pub const ACTIONS: [&str; 6] = ["shell", "read", "edit", "fetch", "other", governed::ACTION];

/// The arguments of file tools that contain a path, or a list of paths.
const PATH_FIELDS: [&str; 11] = [
    "file_path",
    "filePath",
    "dirPath",
    "notebook_path",
    "path",
    "paths",
    "dir_path",
    "absolute_path",
    "target_file",
    "target_directory",
    "target_notebook",
];

/// The tools with which Copilot changes files in VS Code, besides `apply_patch`.
const VS_CODE_EDITS: [&str; 6] = [
    "create_file",
    "create_directory",
    "insert_edit_into_file",
    "replace_string_in_file",
    "multi_replace_string_in_file",
    "edit_notebook_file",
];

/// The arguments of shell tools that contain the working directory.
const DIRECTORY_FIELDS: [&str; 4] = ["working_directory", "cwd", "dir_path", "workdir"];

/// The arguments of shell tools that are not recorded as options. A model changes them when it repeats a call, which
/// must still find the same approval.
const INCIDENTAL_FIELDS: [&str; 11] = [
    "description",
    "goal",
    "explanation",
    "justification",
    "timeout",
    "timeout_ms",
    "initial_wait",
    "block_until_ms",
    "yield_time_ms",
    "max_output_tokens",
    "shellId",
];

/// A call of the skill `coding`.
pub struct Action {
    pub name: &'static str,
    pub inputs: Value,
    /// Whether Codex will announce this call again, as a call of `apply_patch`.
    pub is_shell_patch: bool,
}

pub struct Mapping<'a> {
    pub event: &'a Event,
    pub call: &'a ToolCall,
    pub project: &'a Path,
    pub home: Option<&'a Path>,
}

/// What a tool does.
enum Tool {
    /// Runs a command in the agent's own shell.
    Shell,
    /// Passes the command in this argument to a process whose directory, and even host, is unknown.
    Remote(&'static str),
    /// Reads files. The listed arguments contain file name patterns.
    Read(&'static [&'static str]),
    Edit,
    Fetch,
    Other,
}

impl Mapping<'_> {
    /// An unknown tool, or a known one with unexpected arguments, maps to the action `other`.
    pub fn to_action(&self) -> Action {
        let known = match self.tool() {
            Tool::Shell => self.shell(),
            Tool::Remote(field) => self.remote(field),
            Tool::Read(patterns) => self.read(patterns),
            Tool::Edit => self.edit(),
            Tool::Fetch => self.fetch(),
            Tool::Other => None,
        };
        known.unwrap_or_else(|| {
            action(
                "other",
                json!({ "tool": self.call.tool, "arguments": self.call.input }),
            )
        })
    }

    fn tool(&self) -> Tool {
        use Program::{ClaudeCode, Codex, Copilot, Cursor, Gemini};
        let name = self.call.tool.as_str();
        match (self.event.program, name) {
            (ClaudeCode, "Monitor") if self.call.input.get("ws").is_none() => Tool::Shell,
            (Copilot, "str_replace_editor") if self.text("command") == Some("view") => {
                Tool::Read(&[])
            }
            (_, "Bash")
            | (Codex, "exec_command" | "shell" | "shell_command" | "local_shell")
            | (Cursor, "Shell")
            | (Gemini, "run_shell_command")
            | (Copilot, "bash" | "run_in_terminal") => Tool::Shell,
            (Codex, "write_stdin") | (Cursor, "WriteShellStdin") => Tool::Remote("chars"),
            (Copilot, "write_bash") => Tool::Remote("input"),
            (ClaudeCode | Cursor | Copilot, "Read")
            | (Codex, "view_image")
            | (Cursor, "List" | "LS")
            | (Gemini, "read_file" | "list_directory")
            | (Copilot, "view" | "read_file" | "list_dir" | "view_image") => Tool::Read(&[]),
            (Copilot, "file_search") => Tool::Read(&["query"]),
            (Copilot, "grep_search") => Tool::Read(&["includePattern"]),
            (ClaudeCode | Cursor | Copilot, "Glob") | (Gemini | Copilot, "glob") => {
                Tool::Read(&["pattern", "glob_pattern"])
            }
            (ClaudeCode | Cursor | Copilot, "Grep")
            | (Gemini, "grep_search" | "search_file_content" | "read_many_files")
            | (Copilot, "grep" | "rg") => Tool::Read(&["glob", "include", "include_pattern"]),
            (ClaudeCode | Cursor | Copilot, "Edit" | "MultiEdit" | "Write" | "NotebookEdit")
            | (Codex | Copilot, "apply_patch")
            | (Cursor, "StrReplace" | "Delete" | "EditNotebook" | "ApplyPatch")
            | (Gemini, "write_file" | "replace")
            | (Copilot, "create" | "edit" | "str_replace_editor") => Tool::Edit,
            (Copilot, _) if VS_CODE_EDITS.contains(&name) => Tool::Edit,
            (Copilot, "fetch_webpage") => Tool::Fetch,
            (ClaudeCode | Cursor | Copilot, "WebFetch") | (Gemini | Copilot, "web_fetch") => {
                Tool::Fetch
            }
            _ if has_other_commands(name) => Tool::Other,
            _ => Tool::Remote("command"),
        }
    }

    fn shell(&self) -> Option<Action> {
        let command = self.command("command").or_else(|| self.command("cmd"))?;
        let is_codex = self.event.program == Program::Codex;
        let arguments = if is_codex && self.call.tool == "Bash" {
            self.codex_arguments(&command)
        } else {
            Some(self.call.input.clone())
        };
        let shell = arguments.as_ref().and_then(|it| it.get("shell")?.as_str());
        if shell.is_some_and(is_powershell) {
            return None;
        }
        let directory = arguments.and_then(|it| self.working_directory(&it));
        if is_codex
            && let Some(directory) = &directory
            && let Some(text) = patch::in_command(&command)
            && let Some(paths) =
                patch::paths(text).and_then(|it| self.resolve(Path::new(directory), it))
        {
            let arguments = json!({ "command": text });
            let inputs = json!({ "paths": paths, "project": self.project.to_str()?, "tool": "apply_patch", "arguments": arguments });
            return Some(Action {
                is_shell_patch: true,
                ..action("edit", inputs)
            });
        }
        let omitted = [
            &["command", "cmd"][..],
            &DIRECTORY_FIELDS,
            &INCIDENTAL_FIELDS,
        ]
        .concat();
        let inputs = self.shell_inputs(command, directory, &omitted)?;
        Some(action("shell", inputs.into()))
    }

    /// Returns the arguments that Codex omits from the event, with a `workdir` that is relative to the event's `cwd`.
    fn codex_arguments(&self, command: &str) -> Option<Value> {
        let file = self.event.transcript.as_deref()?;
        let arguments = transcript::codex_arguments(file, &self.call.id, command);
        let workdir = arguments
            .as_ref()
            .and_then(|it| it.get("workdir")?.as_str());
        let is_reported = transcript::codex_reports_directory(file)
            || workdir
                .is_some_and(|it| real_path(&self.project.join(it)) == real_path(&self.event.cwd));
        if is_reported {
            return Some(json!({ "shell": arguments.as_ref().and_then(|it| it.get("shell")) }));
        }
        arguments
    }

    fn remote(&self, field: &str) -> Option<Action> {
        let command = self.command(field).filter(|it| !it.is_empty())?;
        let mut inputs = self.shell_inputs(command, None, &[field])?;
        inputs.insert("tool".to_owned(), self.call.tool.as_str().into());
        Some(action("shell", inputs.into()))
    }

    fn shell_inputs(
        &self,
        command: String,
        directory: Option<String>,
        omitted: &[&str],
    ) -> Option<Map<String, Value>> {
        let mut options = self.call.input.as_object()?.clone();
        options.retain(|name, _| !omitted.contains(&name.as_str()));
        let mut inputs = Map::new();
        inputs.insert("command".to_owned(), command.into());
        if directory.is_none() {
            inputs.insert("directoryUnknown".to_owned(), true.into());
        }
        // The skill's schema requires a directory even if it is unknown.
        let directory = directory.or_else(|| self.working_directory(&Value::Null))?;
        inputs.insert("directory".to_owned(), directory.into());
        inputs.insert("project".to_owned(), self.project.to_str()?.into());
        inputs.insert("options".to_owned(), options.into());
        Some(inputs)
    }

    /// Returns a command that is given as a script, or as a list of words.
    fn command(&self, field: &str) -> Option<String> {
        let Some(words) = self.call.input.get(field)?.as_array() else {
            return self.text(field).map(str::to_owned);
        };
        let words: Option<Vec<_>> = words
            .iter()
            .map(|it| it.as_str().map(shell_quote))
            .collect();
        Some(words?.join(" "))
    }

    /// Returns `None` unless the arguments specify at most one directory.
    fn working_directory(&self, arguments: &Value) -> Option<String> {
        let mut specified = strings(arguments, &DIRECTORY_FIELDS)?;
        if specified.is_empty() {
            specified.push(".");
        }
        let mut directories = self.resolve(&self.event.cwd, specified)?;
        let directory = directories.pop_first()?;
        directories.is_empty().then_some(directory)
    }

    fn read(&self, pattern_fields: &[&str]) -> Option<Action> {
        let mut roots = strings(&self.call.input, &PATH_FIELDS)?;
        if roots.is_empty() && !pattern_fields.is_empty() {
            roots.push(".");
        }
        let mut paths = self.resolve(&self.event.cwd, roots)?;
        let patterns = strings(&self.call.input, pattern_fields)?;
        if !patterns.is_empty() {
            for root in paths.clone() {
                paths.extend(self.resolve(Path::new(&root), patterns.clone())?);
            }
        }
        self.files("read", &paths)
    }

    fn edit(&self) -> Option<Action> {
        let mut named = strings(&self.call.input, &PATH_FIELDS)?;
        let replacements = self
            .call
            .input
            .get("replacements")
            .and_then(Value::as_array);
        for replacement in replacements.into_iter().flatten() {
            named.extend(strings(replacement, &PATH_FIELDS)?);
        }
        let texts = ["command", "input", "patch"].map(|it| self.text(it));
        for text in texts
            .into_iter()
            .chain([self.call.input.as_str()])
            .flatten()
        {
            named.extend(patch::paths(text)?);
        }
        self.files("edit", &self.resolve(&self.event.cwd, named)?)
    }

    fn files(&self, name: &'static str, paths: &BTreeSet<String>) -> Option<Action> {
        let project = self.project.to_str()?;
        let inputs = json!({ "paths": paths, "project": project, "tool": self.call.tool, "arguments": self.call.input });
        Some(action(name, inputs))
    }

    fn fetch(&self) -> Option<Action> {
        let mut urls: BTreeSet<_> = strings(&self.call.input, &["url", "urls"])?
            .into_iter()
            .collect();
        if self.event.program == Program::Gemini {
            // Gemini CLI fetches every URL in the tool's prompt.
            let words = self.text("prompt").unwrap_or_default().split_whitespace();
            urls.extend(words.filter(|it| it.contains("://")));
        }
        let url = urls.pop_first()?;
        urls.is_empty()
            .then(|| action("fetch", json!({ "url": url })))
    }

    /// Returns `None` if there is no path, or if one of them cannot be resolved.
    fn resolve(&self, directory: &Path, named: Vec<&str>) -> Option<BTreeSet<String>> {
        let mut files = BTreeSet::new();
        for path in named {
            // Gemini CLI decodes such paths in some of its tools.
            let is_encoded =
                path.contains('%') || path.starts_with('@') || path.starts_with("file:");
            // VS Code also accepts a URI.
            let is_uri = self.event.program == Program::Copilot && path.contains(":/");
            if is_uri || (self.event.program == Program::Gemini && is_encoded) {
                return None;
            }
            files.extend(paths::resolve(directory, self.home, path)?);
        }
        Some(files).filter(|it| !it.is_empty())
    }

    fn text(&self, field: &str) -> Option<&str> {
        self.call.input.get(field)?.as_str()
    }
}

fn action(name: &'static str, inputs: Value) -> Action {
    Action {
        name,
        inputs,
        is_shell_patch: false,
    }
}

/// Returns whether a tool's argument `command` is not a Bash command, or is evaluated when the tool is called.
fn has_other_commands(tool: &str) -> bool {
    is_powershell(tool)
        || ["SlashCommand", "Skill"].contains(&tool)
        || tool.starts_with(governed::PREFIX)
}

fn is_powershell(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.contains("powershell") || name.contains("pwsh")
}

/// Returns the nonempty strings in these fields, each of which is a string or a list. Returns `None` for other values.
fn strings<'a>(arguments: &'a Value, fields: &[&str]) -> Option<Vec<&'a str>> {
    let values = fields.iter().filter_map(|it| arguments.get(it));
    let items = values.flat_map(|it| {
        it.as_array()
            .map_or(std::slice::from_ref(it), Vec::as_slice)
    });
    items
        .filter(|it| !it.is_null() && it.as_str() != Some(""))
        .map(Value::as_str)
        .collect()
}
