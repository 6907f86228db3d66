//! Reads what an agent omits from its hook events, but writes to the session's transcript, which has one JSON value
//! per line.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom},
    path::Path,
};

use serde_json::{Value, json};

/// How much of the end of a transcript is searched. Transcripts grow to hundreds of megabytes, and the entries of
/// interest are followed at most by those of parallel calls.
const READ_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The oldest version of Codex that is known to put a command's working directory in the event's `cwd`.
const CODEX_WITH_DIRECTORY: semver::Version = semver::Version::new(0, 177, 0);

/// Text with which a script can set an argument without naming it: a spread, a computed key or an escape.
const INDIRECT_KEYS: [&str; 4] = [",...", "{...", "]:", "\\u00"];

/// Returns the arguments of a Codex command, including `workdir`. Codex writes a call before it runs the hook. Returns
/// `None` if they cannot be determined.
pub fn codex_arguments(transcript: &Path, call_id: &str, command: &str) -> Option<Value> {
    let tail = read_tail(transcript)?;
    let Some(call) = newest(&tail, call_id).find_map(|it| function_call(&it, call_id)) else {
        return script_arguments(&newest_script(&tail)?, command);
    };
    let recorded = call.get("cmd").or_else(|| call.get("command"))?;
    // Another environment has its own directories.
    let is_local = call.get("environment_id").is_none_or(Value::is_null);
    (recorded.as_str() == Some(command) && is_local).then_some(call)
}

/// Returns whether a session's Codex reports working directories itself. The first entry contains its version.
pub fn codex_reports_directory(transcript: &Path) -> bool {
    let version = || {
        let mut line = String::new();
        BufReader::new(open(transcript)?.take(READ_BYTES_MAX))
            .read_line(&mut line)
            .ok()?;
        let entry = serde_json::from_str(&line).ok()?;
        semver::Version::parse(text(&entry, "/payload/cli_version")?).ok()
    };
    version().is_some_and(|it| it >= CODEX_WITH_DIRECTORY)
}

/// Returns the version of Claude Code that wrote the newest entry. A session can be resumed with another version.
pub fn claude_version(transcript: &Path) -> Option<semver::Version> {
    let tail = read_tail(transcript)?;
    newest(&tail, "\"version\"").find_map(|it| semver::Version::parse(text(&it, "/version")?).ok())
}

/// Returns whether Claude Code had permission to run a call, if its transcript shows that. An error alone does not,
/// because a declined call and one that was interrupted while it ran have the same error.
pub fn was_permitted(transcript: &Path, call_id: &str) -> Option<bool> {
    let tail = read_tail(transcript)?;
    newest(&tail, call_id).find_map(|entry| {
        let blocks = entry.pointer("/message/content")?.as_array()?;
        let result = blocks
            .iter()
            .find(|it| text(it, "/tool_use_id") == Some(call_id))?;
        if entry.get("toolDenialBeforeRun") == Some(&Value::Bool(true)) {
            return Some(false);
        }
        match text(&entry, "/permissionDecision/decision") {
            Some(decision) => Some(decision != "reject"),
            None => (result.get("is_error") != Some(&Value::Bool(true))).then_some(true),
        }
    })
}

fn function_call(entry: &Value, call_id: &str) -> Option<Value> {
    if text(entry, "/payload/call_id") != Some(call_id)
        || text(entry, "/payload/type") != Some("function_call")
    {
        return None;
    }
    serde_json::from_str(text(entry, "/payload/arguments")?).ok()
}

/// In Codex's code mode, the model writes JavaScript that calls the tools, and the transcript has only that script.
fn newest_script(tail: &str) -> Option<String> {
    let is_script = |entry: &Value| {
        text(entry, "/payload/type") == Some("custom_tool_call")
            && text(entry, "/payload/name") == Some("exec")
    };
    let entry = newest(tail, "custom_tool_call").find(is_script)?;
    text(&entry, "/payload/input").map(str::to_owned)
}

/// Returns the arguments for a command that appears in a script, if all calls that could run it spell out the same.
fn script_arguments(script: &str, command: &str) -> Option<Value> {
    let literal = Value::from(command).to_string();
    if !script.contains(&literal) && !script.contains(command) {
        return None;
    }
    let calls: Vec<_> = script.split("exec_command").skip(1).collect();
    let is_in_call = |call: &&str| call.contains(&literal);
    let is_in_any_call = calls.iter().any(is_in_call);
    let candidates = calls
        .into_iter()
        .filter(|it| !is_in_any_call || is_in_call(it));
    // The command's own text must not be mistaken for an argument.
    let mut all = candidates.map(|it| literal_arguments(&it.replace(&literal, "\"\"")));
    let first = all.next()??;
    all.all(|it| it.as_ref() == Some(&first)).then_some(first)
}

/// Reads the arguments of the call at the start of `source`.
fn literal_arguments(source: &str) -> Option<Value> {
    let compact: String = source.split_whitespace().collect();
    let has_key = |name: &str| {
        [":", "\":"]
            .iter()
            .any(|it| compact.contains(&format!("{name}{it}")))
    };
    if !compact.starts_with("({")
        || INDIRECT_KEYS.iter().any(|it| compact.contains(it))
        || has_key("shell")
        || has_key("environment_id")
    {
        return None;
    }
    let mut mentions = source.split("workdir").skip(1);
    let Some(rest) = mentions.next() else {
        return Some(json!({}));
    };
    let value = rest
        .trim_start_matches(['"', '\''])
        .trim_start()
        .strip_prefix(':')?
        .trim_start();
    let quote = value.chars().next().filter(|it| ['"', '\''].contains(it))?;
    let (directory, rest) = value.strip_prefix(quote)?.split_once(quote)?;
    let is_literal = !directory.contains('\\') && rest.trim_start().starts_with([',', '}']);
    (is_literal && mentions.next().is_none()).then(|| json!({ "workdir": directory }))
}

/// Returns the entries that contain a string, newest first.
fn newest<'a>(tail: &'a str, wanted: &'a str) -> impl Iterator<Item = Value> + 'a {
    let lines = tail.lines().rev().filter(move |it| it.contains(wanted));
    lines.filter_map(|it| serde_json::from_str(it).ok())
}

fn text<'a>(value: &'a Value, pointer: &str) -> Option<&'a str> {
    value.pointer(pointer)?.as_str()
}

fn read_tail(transcript: &Path) -> Option<String> {
    let mut file = open(transcript)?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(READ_BYTES_MAX)))
        .ok()?;
    let mut bytes = Vec::new();
    file.take(READ_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn open(transcript: &Path) -> Option<File> {
    // Opening a pipe would block until the agent's timeout, after which it runs the tool.
    transcript.is_file().then(|| File::open(transcript).ok())?
}
