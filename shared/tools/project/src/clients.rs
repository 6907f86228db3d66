//! Creates a project file from the MCP servers that a client is configured with.
//!
//! * [`configuration`]: finds, reads and edits a client's file
//! * `conversion`: from a client's entry to a tool

pub mod configuration;
pub(crate) mod conversion;

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    path::{Path, PathBuf},
};

use contracts::ids::SkillKey;
use serde_json::Value;

use self::{configuration::Configuration, conversion::Converter};
use crate::{
    file::{CommandLine, ProjectFile, Tool},
    tools::is_filesystem_server,
};

/// A new project file, and what must be written beside it.
#[derive(Debug, Default)]
pub struct Draft {
    pub tools: BTreeMap<SkillKey, Tool>,
    /// The secrets that the client's file contains as plain text, by their new path relative to the project.
    pub secrets: BTreeMap<PathBuf, String>,
    /// For each configuration, the names of the servers that the file takes over.
    pub converted: Vec<Vec<String>>,
    pub notes: Vec<String>,
}

impl Draft {
    /// `root` is the absolute directory of the new file.
    pub fn of(configurations: &[Configuration], root: &Path) -> Self {
        let mut draft = Self::default();
        let mut seen: Vec<Value> = Vec::new();
        for configuration in configurations {
            let mut converted = Vec::new();
            for (name, server) in configuration.servers() {
                if seen.contains(&server) {
                    converted.push(name);
                    continue;
                }
                match draft.add(&name, &server, root) {
                    Ok(()) => {
                        converted.push(name);
                        seen.push(server);
                    }
                    Err(cause) => draft.notes.push(format!(
                        "`{name}` stays in the client, and is not governed: {cause}"
                    )),
                }
            }
            draft.converted.push(converted);
        }
        draft
    }

    fn add(&mut self, name: &str, server: &Value, root: &Path) -> Result<(), String> {
        let derived = bridge::proposal::derive_key(name).map_err(|error| error.to_string())?;
        let numbered = (2..=self.tools.len() + 2)
            .filter_map(|number| format!("{derived}-{number}").parse().ok());
        let mut keys = [derived.clone()].into_iter().chain(numbered);
        let is_free = |it: &SkillKey| {
            !self.tools.contains_key(it) && !skills::entry_point::is_reserved(it.as_str())
        };
        let key = keys.find(is_free).ok_or("its name is taken")?;
        let mut converter = Converter {
            key: &key,
            root,
            secrets: BTreeMap::new(),
            notes: Vec::new(),
        };
        let tool = converter.tool(server)?;
        self.secrets.extend(converter.secrets);
        self.notes.extend(converter.notes);
        self.tools.insert(key, tool);
        Ok(())
    }

    /// Limits the servers that are taken over to those that an existing file has.
    pub fn keep_only(&mut self, file: &ProjectFile) {
        for names in &mut self.converted {
            names.retain(|it| {
                bridge::proposal::derive_key(it).is_ok_and(|key| file.tools.contains_key(&key))
            });
        }
    }

    pub fn text(&self) -> anyhow::Result<String> {
        let mut text = if self.tools.is_empty() {
            "tools:\n  # files: { command: npx -y @modelcontextprotocol/server-filesystem ./data }\n".to_owned()
        } else {
            yaml_serde::to_string(&BTreeMap::from([("tools", &self.tools)]))?
        };
        let files = self.tools.iter().find_map(|(name, tool)| {
            let Some(CommandLine::Line(line)) = &tool.command else {
                return None;
            };
            let mut words = line.split(' ').skip_while(|it| !is_filesystem_server(it));
            Some((
                name.as_str(),
                words.nth(1).filter(|it| !it.contains(['\'', '{', ',']))?,
            ))
        });
        let (name, directory) = files.unwrap_or(("files", "./data"));
        write!(
            text,
            "
# The first rule that matches a call decides. Without one, reads and harmless writes
# run automatically, and other calls wait for approval. Paths start at this file.
# `controlplane check` shows the result for each tool.
rules:
  # - allow: [{name}/write_file, {name}/edit_file, {name}/create_directory]
  #   when: {{ path: {{ under: {directory}/drafts }} }}
  #   limit: 20 per hour
  # - deny: {name}/move_file
  # - ask: \"*\"
  #   only: writes
  #   approvers: [editors]

teams:
  # editors: [ann, bob]
"
        )?;
        Ok(text)
    }
}
