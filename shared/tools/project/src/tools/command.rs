//! The process of an MCP server, and the directories that it uses.

use std::path::{Path, PathBuf};

use bridge::file::{Process, Root, Setting};
use rules::paths::Paths;
use url::Url;

use super::Entry;
use crate::{
    rules::paths::portable,
    source::Problem,
    variables::{self, Values},
};

/// Returns whether a word of a command names the reference filesystem server. All later words are its directories.
pub fn is_filesystem_server(word: &str) -> bool {
    word.contains("@modelcontextprotocol/server-filesystem")
        || word.ends_with("mcp-server-filesystem")
}

/// Joins words into a line that splits into the same words.
pub fn join_words(words: &[String]) -> String {
    let quote = |word: &String| {
        let is_special = |c: char| c.is_whitespace() || "'\"\\#".contains(c);
        if word.is_empty() || word.contains(is_special) {
            format!("'{}'", word.replace('\'', r"'\''"))
        } else {
            word.clone()
        }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

pub(super) fn roots_of(directory: &Path) -> Vec<Root> {
    let root = Url::from_file_path(directory).map(|it| Root {
        uri: it.into(),
        name: None,
    });
    root.into_iter().collect()
}

impl Entry<'_> {
    /// Returns the words of the command as they are written.
    pub(super) fn words(&self) -> Result<Vec<String>, Problem> {
        let Some(command) = &self.tool.command else {
            return Ok(Vec::new());
        };
        let words = command.words().filter(|it| !it.is_empty());
        words.ok_or_else(|| {
            self.problem("command", "the command is empty, or has an unclosed quote")
        })
    }

    fn expand_word(&self, word: &str) -> Result<String, Problem> {
        let word = match word.strip_prefix('~') {
            Some(rest) if rest.is_empty() || rest.starts_with('/') => format!("${{HOME}}{rest}"),
            Some(_) | None => word.to_owned(),
        };
        variables::expand(&word, self.scope()).map_err(|error| self.problem("command", error))
    }

    /// Resolves a path in the file. An existing one loses its symbolic links, as in the paths that servers report.
    fn absolute(&self, path: &str) -> PathBuf {
        let path = self.root.join(path);
        path.canonicalize()
            .unwrap_or_else(|_| path.components().collect())
    }

    /// Keeps symbolic links, because a program may behave differently if it is started by their target.
    fn join(&self, path: &str) -> String {
        let path: PathBuf = self.root.join(path).components().collect();
        path.display().to_string()
    }

    /// Makes a value absolute if it starts like a relative path. Some servers would resolve it against their own code.
    fn resolve(&self, value: &str) -> String {
        if value.starts_with("./") || value.starts_with("../") {
            self.join(value)
        } else {
            value.to_owned()
        }
    }

    /// Returns whether a variable is passed as it is written, or as the client has it.
    fn is_verbatim(&self, variable: &str) -> bool {
        let written = self
            .tool
            .env
            .get(variable)
            .map(ToString::to_string)
            .unwrap_or_default();
        written
            .strip_prefix("${")
            .is_some_and(|it| it.starts_with(variables::LITERAL) || !self.tool.inherit.is_off())
    }

    /// Skips words with a variable that is not set, so that rules can be checked without the server's secrets.
    pub fn paths(&self) -> Paths {
        let words = self.words().unwrap_or_default();
        let server = words.iter().position(|it| is_filesystem_server(it));
        let arguments = words.iter().skip(server.unwrap_or(0) + 1);
        let expanded: Vec<_> = arguments.map(|it| self.expand_word(it).ok()).collect();
        let is_confined =
            server.is_some() && !expanded.is_empty() && expanded.iter().all(Option::is_some);
        let mut directories: Vec<_> = expanded
            .iter()
            .flatten()
            .map(|it| self.absolute(it))
            .collect();
        directories.retain(|it| is_confined || it.is_dir());
        let base = match (&self.tool.directory, directories.as_slice()) {
            (Some(directory), _) => self
                .expand_word(directory)
                .ok()
                .map(|it| self.absolute(&it)),
            // Versions of this server resolve paths against either its directory or the working directory. It
            // runs in its directory, so that both agree.
            (None, [only]) if is_confined => Some(only.clone()),
            (None, _) => None,
        };
        let written = self.tool.directory.as_ref().or(words.last());
        let portable_base = base
            .as_ref()
            .and(written)
            .and_then(|it| portable(it, self.root).ok());
        Paths {
            portable_base,
            is_local: self.tool.command.is_some(),
            base,
            directories,
            is_confined,
        }
    }

    /// Returns whether the command names the project's directory, one of its parents or the home directory.
    pub(crate) fn names_project(&self) -> bool {
        let words = self.words().unwrap_or_default();
        let mut paths = words
            .iter()
            .skip(1)
            .filter_map(|it| portable(it, self.root).ok());
        paths.any(|it| {
            it.split('/')
                .all(|name| matches!(name, "" | "." | ".." | "~"))
        })
    }

    pub(super) fn is_filesystem_server(&self) -> bool {
        self.words()
            .unwrap_or_default()
            .iter()
            .any(|it| is_filesystem_server(it))
    }

    pub(super) fn process(&self) -> Result<Process, Problem> {
        let words = self.words()?;
        // Rules resolve paths against the server's directories, so no client may change those.
        let as_applied = Self {
            values: Values::Process,
            ..*self
        };
        let source = if self.is_filesystem_server() {
            &as_applied
        } else {
            self
        };
        let mut command: Vec<String> = words
            .iter()
            .map(|it| source.expand_word(it))
            .collect::<Result<_, _>>()?;
        if let Some(directory) = &self.tool.directory {
            as_applied.expand_word(directory)?;
        }
        let paths = as_applied.paths();
        if let Some(missing) = paths
            .directories
            .iter()
            .chain(&paths.base)
            .find(|it| !it.is_dir())
        {
            let message = format!(
                "the directory `{}` does not exist: create it",
                missing.display()
            );
            return Err(self.problem("command", message));
        }
        let confined = if paths.is_confined && paths.base.is_some() {
            paths.directories.len()
        } else {
            0
        };
        let first_directory = command.len() - confined;
        for (index, word) in command.iter_mut().enumerate() {
            let is_script =
                paths.is_confined && word.contains('/') && self.root.join(&*word).is_file();
            if is_script || index >= first_directory || word == "." {
                *word = self.join(word);
            } else if let Some((option, value)) = word.split_once('=')
                && option.starts_with('-')
            {
                *word = format!("{option}={}", self.resolve(value));
            } else {
                *word = self.resolve(word);
            }
        }
        let mut environment = self.settings("env", &self.tool.env)?;
        for (name, setting) in &mut environment {
            if let Setting::Text(value) = setting
                && !self.is_verbatim(name)
            {
                *value = self.resolve(value);
            }
        }
        environment.extend(self.file_variables()?);
        let directory = paths.base.unwrap_or_else(|| self.root.to_owned());
        // Roots would replace the folders in its arguments.
        let has_folders = self.is_filesystem_server() || !paths.directories.is_empty();
        let roots = if has_folders {
            Vec::new()
        } else {
            roots_of(&directory)
        };
        Ok(Process {
            command,
            directory: Some(directory),
            project: Some(self.root.to_owned()),
            environment,
            personal: self.tool.personal.clone(),
            embedded_secrets: words
                .iter()
                .flat_map(|it| variables::embedded_secrets(it, self.scope()))
                .collect(),
            roots,
        })
    }
}
