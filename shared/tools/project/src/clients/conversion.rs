//! Converts a client's entry for a server. Its variables become the project file's, its paths become relative, and its
//! secrets move to files that git ignores.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use contracts::ids::SkillKey;
use serde_json::Value;

use crate::{
    PRIVATE_DIRECTORY,
    file::{CommandLine, Text, Tool},
    tools::join_words,
    variables::{has_reference, is_secret},
};

pub(crate) struct Converter<'a> {
    pub key: &'a SkillKey,
    pub root: &'a Path,
    pub secrets: BTreeMap<PathBuf, String>,
    pub notes: Vec<String>,
}

impl Converter<'_> {
    pub fn tool(&mut self, server: &Value) -> Result<Tool, String> {
        let text = |name: &str| server.get(name).and_then(Value::as_str);
        if server.get("disabled").is_some_and(|it| it == true) {
            return Err("it is disabled".to_owned());
        }
        if text("envFile").is_some() {
            return Err("it has an `envFile`: list its variables under `env`".to_owned());
        }
        if let Some(url) = text("url") {
            return Ok(Tool {
                url: Some(self.value("url", url)),
                headers: self.table(server.get("headers")),
                ..Tool::default()
            });
        }
        let program = text("command").ok_or("it has neither `command` nor `url`")?;
        let arguments = server.get("args").and_then(Value::as_array);
        // Cursor accepts a whole command line in `command`.
        let mut words = match arguments {
            None if !Path::new(program).exists() => shlex::split(program).unwrap_or_default(),
            Some(_) | None => vec![program.to_owned()],
        };
        words.extend(arguments.into_iter().flatten().map(plain));
        Ok(Tool {
            command: Some(self.command(&words)),
            directory: text("cwd").map(|it| self.value("cwd", it)),
            env: self.table(server.get("env")),
            ..Tool::default()
        })
    }

    pub fn command(&mut self, words: &[String]) -> CommandLine {
        let mut converted = Vec::new();
        let mut option = "";
        for word in words {
            converted.push(match word.split_once('=') {
                Some((name, value)) if name.starts_with('-') || is_secret(name, value) => {
                    format!("{name}={}", self.value(name, value))
                }
                _ if word.starts_with('-') => word.clone(),
                Some(_) | None => self.value(option, word),
            });
            option = if word.starts_with('-') && !word.contains('=') {
                word
            } else {
                ""
            };
        }
        CommandLine::Line(join_words(&converted))
    }

    fn table(&mut self, values: Option<&Value>) -> BTreeMap<String, Text> {
        let values = values.and_then(Value::as_object).into_iter().flatten();
        let values = values.filter(|it| !it.1.is_null());
        values
            .map(|(name, it)| (name.clone(), Text::String(self.value(name, &plain(it)))))
            .collect()
    }

    /// Converts the value of the variable, header or option `name`.
    pub fn value(&mut self, name: &str, text: &str) -> String {
        let text = self.variables(text);
        if has_reference(&text) || !is_secret(name, &text) {
            return self.relative(&text);
        }
        let scheme = ["Bearer ", "Basic "]
            .into_iter()
            .find(|it| text.starts_with(it))
            .unwrap_or_default();
        format!(
            "{scheme}{}",
            self.secret(name, text.trim_start_matches(scheme))
        )
    }

    /// Moves a value to a file, and returns the reference to it.
    pub fn secret(&mut self, name: &str, value: &str) -> String {
        let label: String = name
            .chars()
            .filter(|it| it.is_ascii_alphanumeric() || "_-".contains(*it))
            .collect();
        let label = Some(label.trim_start_matches('-'))
            .filter(|it| !it.is_empty())
            .unwrap_or("argument");
        let mut file = Path::new(PRIVATE_DIRECTORY).join(format!("{}.{label}", self.key));
        while self.secrets.contains_key(&file) {
            file.as_mut_os_string().push("_");
        }
        self.notes.push(format!(
            "a secret of `{}` is now in `{}`, which git ignores",
            self.key,
            file.display()
        ));
        let reference = format!("${{file:{}}}", file.display());
        self.secrets.insert(file, value.to_owned());
        reference
    }

    /// Makes a path in the project relative, so that it also works in a clone.
    pub fn relative(&self, text: &str) -> String {
        match Path::new(text).strip_prefix(self.root) {
            Ok(rest) if rest.as_os_str().is_empty() => ".".to_owned(),
            Ok(rest) => format!("./{}", rest.display()),
            Err(_) => text.to_owned(),
        }
    }

    /// Replaces the variables of Cursor and VS Code. Those of Claude Code have the project file's own syntax.
    fn variables(&mut self, mut text: &str) -> String {
        let mut converted = String::new();
        while let Some((before, rest)) = text.split_once("${")
            && let Some((name, rest)) = rest.split_once('}')
        {
            converted.push_str(before);
            let replacement = match (name, name.split_once(':')) {
                ("workspaceFolder" | "workspaceRoot" | "CLAUDE_PROJECT_DIR", _) => ".".to_owned(),
                ("workspaceFolderBasename", _) => self
                    .root
                    .file_name()
                    .unwrap_or_default()
                    .to_string_lossy()
                    .into_owned(),
                ("pathSeparator" | "/", _) => "/".to_owned(),
                ("userHome", _) => "${HOME}".to_owned(),
                (_, Some(("env", variable))) => format!("${{{variable}}}"),
                (_, Some(("input", id))) => {
                    let variable = id
                        .to_uppercase()
                        .replace(|it: char| !it.is_ascii_alphanumeric(), "_");
                    self.notes.push(format!("the client prompted for `{id}`: set the variable `{variable}` for `controlplane up`"));
                    format!("${{{variable}}}")
                }
                _ => format!("${{{name}}}"),
            };
            converted.push_str(&replacement);
            text = rest;
        }
        converted + text
    }
}

fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
