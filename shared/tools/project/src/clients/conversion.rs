//! Converts a client's entry for a server. Its variables become the project file's, its paths become relative, and its
//! secrets move to files that git ignores.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use contracts::ids::SkillKey;
use desktop::launch::{Launch, input_variable};
use url::Url;

use super::secrets::contains_secret;
use crate::{
    PRIVATE_DIRECTORY,
    file::{CommandLine, Text, Tool},
    tools::{is_filesystem_server, join_words},
    variables::{LITERAL, Reference, has_reference, is_secret},
};

/// The length up to which a password of lowercase letters is probably a default, such as `postgres`.
const WORD_BYTES_MAX: usize = 12;

pub(crate) struct Converter<'a> {
    pub key: &'a SkillKey,
    pub root: &'a Path,
    pub secrets: BTreeMap<PathBuf, String>,
    pub notes: Vec<String>,
}

impl Converter<'_> {
    pub fn tool(&mut self, launch: &Launch) -> Result<Tool, String> {
        let tool = match launch {
            Launch::Remote { url, headers } => Tool {
                url: Some(self.value("url", url)),
                headers: self.table(headers),
                ..Tool::default()
            },
            Launch::Process {
                words,
                directory,
                environment,
                environment_file,
            } => Tool {
                command: Some(self.server_command(words)?),
                directory: directory.as_ref().map(|it| self.path(it)),
                env: self.environment(environment),
                env_file: environment_file.as_ref().map(|it| self.path(it)),
                ..Tool::default()
            },
        };
        // A reference cannot contain another.
        let words = tool
            .command
            .as_ref()
            .and_then(CommandLine::words)
            .unwrap_or_default();
        let unnamed = words
            .into_iter()
            .chain(tool.url.clone())
            .map(|it| (String::new(), it));
        let named = tool
            .env
            .iter()
            .chain(&tool.headers)
            .map(|(name, it)| (name.clone(), it.to_string()));
        if unnamed
            .chain(named)
            .any(|(name, it)| has_secret_default(&name, &it))
        {
            return Err(
                "a variable's default value appears to be a secret: remove that default".to_owned(),
            );
        }
        Ok(tool)
    }

    fn server_command(&mut self, words: &[String]) -> Result<CommandLine, String> {
        // Moving the whole script would hide what runs from reviewers.
        let is_secret_script = |(option, word): (&String, &String)| {
            ["-c", "-lc", "-ic", "/c"].contains(&option.as_str())
                && word.contains(' ')
                && word
                    .split(' ')
                    .any(|it| !it.contains('$') && contains_secret("", it))
        };
        if words.iter().zip(words.iter().skip(1)).any(is_secret_script) {
            return Err("its shell script contains a secret: move that to `env`".to_owned());
        }
        let mut words = words.to_vec();
        if words.last().is_some_and(|it| is_filesystem_server(it)) {
            words.push(".".to_owned());
            self.notes.push(format!(
                "`{}` got its folders from the client, and now has the project's directory: list others in its `command`",
                self.key
            ));
        } else if words.iter().any(|it| is_filesystem_server(it)) {
            self.notes.push(format!(
                "`{}` now keeps the folders in its `command`, which a client with roots, such as Claude Code, replaced with its own",
                self.key
            ));
        }
        if let Some(word) = words.iter().skip(1).find(|it| it.starts_with("~/"))
            && !words.iter().any(|it| is_filesystem_server(it))
            && !contains_secret("", word)
        {
            self.notes.push(format!(
                "`{word}` now reaches `{}` as a path in your home directory: if it is on another machine, write it without `~`",
                self.key
            ));
        }
        Ok(self.command(&words))
    }

    pub fn command(&mut self, words: &[String]) -> CommandLine {
        let mut converted = Vec::new();
        let mut option = "";
        for word in words {
            converted.push(match word.split_once('=') {
                // The program must stay visible to reviewers.
                _ if converted.is_empty() => self.path(word),
                Some((name, value))
                    if is_name(name) && (name.starts_with('-') || is_secret(name, value)) =>
                {
                    format!("{name}={}", self.value(name, value))
                }
                _ if word.starts_with('-') => self.value("", word),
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

    fn table(&mut self, values: &BTreeMap<String, String>) -> BTreeMap<String, Text> {
        let convert =
            |(name, it): (&String, &String)| (name.clone(), Text::String(self.value(name, it)));
        values.iter().map(convert).collect()
    }

    /// A client passes a relative path as it is, and its server may not resolve it against the project.
    fn environment(&mut self, values: &BTreeMap<String, String>) -> BTreeMap<String, Text> {
        let mut converted = self.table(values);
        for (written, value) in values.values().zip(converted.values_mut()) {
            let text = value.to_string();
            if (written.starts_with("./") || written.starts_with("../")) && text.starts_with('.') {
                let (literal, rest) =
                    text.split_at(text.find(['$', '{', '}']).unwrap_or(text.len()));
                *value = Text::String(format!("${{{LITERAL}{literal}}}{rest}"));
            }
        }
        converted
    }

    fn path(&mut self, text: &str) -> String {
        let text = self.variables(text);
        self.relative(&text)
    }

    /// Converts the value of the variable, header or option `name`.
    pub fn value(&mut self, name: &str, text: &str) -> String {
        let text = self.variables(text);
        if !has_reference(&text) {
            return match self.relative(&text) {
                relative if relative != text => relative,
                _ => self.literal(name, name, &text),
            };
        }
        // Beside a reference, the name does not mark the other text as a secret.
        let mut converted = String::new();
        let mut rest = text.as_str();
        while let Some(reference) = Reference::find(rest) {
            converted.push_str(&self.literal(name, "", reference.prefix));
            converted.extend(["${", reference.name, "}"]);
            rest = reference.rest;
        }
        converted + &self.literal(name, "", rest)
    }

    /// Replaces a text that contains a secret. Its authentication scheme or its host stays visible to reviewers.
    fn literal(&mut self, label: &str, name: &str, text: &str) -> String {
        if !contains_secret(name, text) {
            return text.to_owned();
        }
        let origin = Url::parse(text).map(|it| format!("{}/", it.origin().ascii_serialization()));
        let origin = origin
            .ok()
            .filter(|it| text.len() > it.len() && !contains_secret("", it));
        let mut prefixes = ["Bearer ", "Basic "].into_iter().chain(origin.as_deref());
        let prefix = prefixes.find(|it| text.starts_with(it)).unwrap_or_default();
        let secret = text.strip_prefix(prefix).unwrap_or(text);
        // Reading the file would remove the spaces around it.
        let trailing = secret.strip_prefix(secret.trim_end()).unwrap_or_default();
        format!(
            "{prefix}{}{trailing}",
            self.secret(label, secret.trim_end())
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
        if value.len() <= WORD_BYTES_MAX && value.chars().all(|it| it.is_ascii_lowercase()) {
            self.notes.push(format!(
                "that value looks like an ordinary word, which results of `{}` may now hide: if it is no secret, write it in the project file",
                self.key
            ));
        }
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
                    let variable = input_variable(id);
                    self.notes.push(format!("the editor still prompts for `{id}`; to list the server's tools, also set the variable `{variable}` for the first `controlplane up`"));
                    format!("${{{variable}}}")
                }
                (_, Some(("file", path))) => format!("${{file:{}}}", self.relative(path)),
                _ => format!("${{{name}}}"),
            };
            converted.push_str(&replacement);
            text = rest;
        }
        converted + text
    }
}

/// Returns whether the text before `=` is the name of an option or a variable, and not a part of a value.
fn is_name(text: &str) -> bool {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-.".contains(it);
    text.chars().all(is_plain) && !contains_secret("", text)
}

fn has_secret_default(name: &str, mut text: &str) -> bool {
    while let Some(reference) = Reference::find(text) {
        if let Some((variable, default)) = reference.name.split_once(":-")
            && (contains_secret(variable, default) || contains_secret(name, default))
        {
            return true;
        }
        text = reference.rest;
    }
    false
}
