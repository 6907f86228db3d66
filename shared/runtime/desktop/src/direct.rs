//! Writes a [`Launch`] in a client's format, for an entry that has no backup.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{clients::Client, launch::Launch, server::Fields};

/// Returns the fields for a file in the project. The error explains why the client cannot express the launch.
pub(crate) fn fields(launch: &Launch, client: Client) -> Result<Fields, String> {
    let table = |values: &BTreeMap<String, String>| {
        let values = values
            .iter()
            .map(|(name, it)| Ok((name.clone(), value(client, it)?.into())));
        values.collect::<Result<_, String>>().map(Value::Object)
    };
    let is_editor = matches!(client, Client::Cursor | Client::VsCode);
    let mut fields = Vec::new();
    match launch {
        Launch::Remote { url, headers } => {
            // The project file does not state the transport, but such servers have this path by convention.
            let is_sse = url.split('?').next().is_some_and(|it| it.ends_with("/sse"));
            let (kind, url_field, headers_field) = match client {
                Client::Gemini if is_sse => (None, "url", "headers"),
                Client::Codex => (None, "url", "http_headers"),
                Client::Cursor => (None, "url", "headers"),
                Client::Gemini => (None, "httpUrl", "headers"),
                Client::OpenCode => (Some("remote"), "url", "headers"),
                Client::ClaudeCode | Client::ClaudeDesktop | Client::Copilot | Client::VsCode => {
                    (Some(if is_sse { "sse" } else { "http" }), "url", "headers")
                }
            };
            fields.extend(kind.map(|it| ("type", json!(it))));
            fields.extend([
                (url_field, json!(value(client, url)?)),
                (headers_field, table(headers)?),
            ]);
        }
        Launch::Process {
            words,
            directory,
            environment,
            environment_file,
        } => {
            let words = words.iter().map(|it| value(client, it));
            let words = words.collect::<Result<Vec<_>, _>>()?;
            let (program, arguments) = words.split_first().ok_or("its command is empty")?;
            if client == Client::OpenCode {
                fields.extend([
                    ("type", json!("local")),
                    ("command", json!(words)),
                    ("environment", table(environment)?),
                ]);
            } else {
                fields.extend([
                    ("command", json!(program)),
                    ("args", json!(arguments)),
                    ("env", table(environment)?),
                ]);
            }
            let has_directory = matches!(client, Client::Codex | Client::Gemini | Client::VsCode);
            for (name, path, is_supported) in [
                ("cwd", directory, has_directory),
                ("envFile", environment_file, is_editor),
            ] {
                match path {
                    Some(path) if is_supported => fields.push((name, json!(value(client, path)?))),
                    Some(_) => return Err(format!("this client has no setting `{name}`")),
                    None => {}
                }
            }
        }
    }
    fields.retain(|it| it.1 != json!({}));
    Ok(fields
        .into_iter()
        .map(|(name, it)| (name.to_owned(), it))
        .collect())
}

fn value(client: Client, text: &str) -> Result<String, String> {
    if let Some((literal, rest)) = text
        .strip_prefix("${literal:")
        .and_then(|it| it.split_once('}'))
    {
        return Ok(format!("{literal}{}", value(client, rest)?));
    }
    if text.contains("${file:") {
        return Err(
            "it has a secret, which must not be written to a file that git may get".to_owned(),
        );
    }
    let has_default = text.contains("${") && text.contains(":-");
    match client {
        Client::ClaudeCode => Ok(text.to_owned()),
        Client::Copilot | Client::Gemini if !has_default => Ok(text.to_owned()),
        Client::OpenCode if !has_default => Ok(text.replace("${", "{env:")),
        Client::Cursor | Client::VsCode if !has_default => {
            let text = text.replace("${", "${env:");
            // An editor does not start a server in the project's directory.
            Ok(match text.strip_prefix('.') {
                Some(rest) if rest.is_empty() || rest.starts_with('/') => {
                    format!("${{workspaceFolder}}{rest}")
                }
                Some(_) | None => text,
            })
        }
        Client::ClaudeDesktop | Client::Codex if !text.contains("${") => Ok(text.to_owned()),
        Client::ClaudeDesktop
        | Client::Codex
        | Client::Copilot
        | Client::Cursor
        | Client::Gemini
        | Client::OpenCode
        | Client::VsCode => Err("this client cannot expand one of its variables".to_owned()),
    }
}
