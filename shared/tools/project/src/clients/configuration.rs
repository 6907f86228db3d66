//! The MCP configuration files of Claude Code, Claude Desktop, Cursor and VS Code. They are JSON with comments, which
//! an edit preserves.

use std::path::{Path, PathBuf};

use client::{failure::Failure, input::read_normalized};
use jsonc_parser::{
    ParseOptions,
    cst::{CstInputValue, CstObject, CstRootNode},
};
use serde_json::Value;

/// The name of the control plane's own entry.
const ENTRY: &str = "control-plane";

const IN_PROJECT: [&str; 4] = [
    ".mcp.json",
    "mcp.json",
    ".cursor/mcp.json",
    ".vscode/mcp.json",
];

const IN_HOME: [&str; 6] = [
    ".claude.json",
    "Library/Application Support/Claude/claude_desktop_config.json",
    ".config/Claude/claude_desktop_config.json",
    ".cursor/mcp.json",
    "Library/Application Support/Code/User/mcp.json",
    ".config/Code/User/mcp.json",
];

#[derive(Debug, Clone)]
pub struct Configuration {
    pub path: PathBuf,
    text: String,
    /// The directory of the project, under which Claude Code's user file lists further servers.
    root: PathBuf,
}

impl Configuration {
    pub fn read(path: &Path, root: &Path) -> Result<Self, Failure> {
        let configuration = Self {
            path: path.to_owned(),
            text: read_normalized(path)?,
            root: root.to_owned(),
        };
        configuration.parse()?;
        Ok(configuration)
    }

    /// Returns the project's own configurations or, if it has none, the first of the user's that has a server.
    pub fn find(root: &Path, home: Option<&Path>) -> Result<Vec<Self>, Failure> {
        let existing = |directory: &Path, names: &[&str]| {
            let paths = names.iter().map(|it| directory.join(it));
            paths.filter(|it| it.is_file()).collect::<Vec<_>>()
        };
        let own = existing(root, &IN_PROJECT);
        if !own.is_empty() {
            return own.iter().map(|it| Self::read(it, root)).collect();
        }
        for path in home.map(|it| existing(it, &IN_HOME)).unwrap_or_default() {
            let found = Self::read(&path, root)?;
            if !found.servers().is_empty() {
                return Ok(vec![found]);
            }
        }
        Ok(Vec::new())
    }

    fn parse(&self) -> Result<CstRootNode, Failure> {
        let parsed = CstRootNode::parse(&self.text, &ParseOptions::default());
        parsed.map_err(|error| {
            Failure::Usage(format!("cannot parse `{}`: {error}", self.path.display()))
        })
    }

    /// Returns the objects that list servers, the most general first.
    fn lists(&self, document: &CstRootNode) -> Vec<CstObject> {
        let root = self.root.to_string_lossy();
        let locations: [&[&str]; 4] = [
            &["mcpServers"],
            &["servers"],
            &["mcp", "servers"],
            &["projects", &root, "mcpServers"],
        ];
        let find = |names: &[&str]| {
            names
                .iter()
                .try_fold(document.object_value()?, |object, name| {
                    object.object_value(name)
                })
        };
        locations.into_iter().filter_map(find).collect()
    }

    /// Returns the servers by name, except the control plane itself.
    pub fn servers(&self) -> Vec<(String, Value)> {
        let Ok(document) = self.parse() else {
            return Vec::new();
        };
        let lists = self.lists(&document).into_iter();
        let servers = lists
            .filter_map(|it| it.to_serde_value()?.as_object().cloned())
            .flatten();
        let is_own = |server: &Value| {
            server
                .get("command")
                .and_then(Value::as_str)
                .is_some_and(|it| it.ends_with("controlplane"))
        };
        servers
            .filter(|(name, server)| name != ENTRY && !is_own(server))
            .collect()
    }

    /// Returns the context file as this client must be given it. A file in the project stays valid in a clone.
    fn context_argument(&self) -> String {
        let context = Path::new(client::context::DEFAULT_FILE);
        let directory = self
            .path
            .strip_prefix(&self.root)
            .ok()
            .and_then(Path::parent)
            .and_then(Path::to_str);
        match directory {
            Some(".cursor" | ".vscode") => format!("${{workspaceFolder}}/{}", context.display()),
            Some("") if self.path.ends_with(".mcp.json") => context.display().to_string(),
            Some(_) | None => self.root.join(context).display().to_string(),
        }
    }

    /// Returns the file's text with one entry for the control plane instead of the `replaced` servers.
    pub fn redirected(&self, replaced: &[String], program: &str) -> Result<String, Failure> {
        let document = self.parse()?;
        let mut target = None;
        for list in self.lists(&document) {
            let entries: Vec<_> = replaced.iter().filter_map(|it| list.get(it)).collect();
            if entries.is_empty() {
                continue;
            }
            for entry in entries {
                entry.remove();
            }
            target.get_or_insert(list);
        }
        if let Some(list) = target {
            let arguments = vec![
                "--context".to_owned(),
                self.context_argument(),
                "mcp".to_owned(),
            ];
            let entry = CstInputValue::Object(vec![
                ("command".to_owned(), program.into()),
                ("args".to_owned(), arguments.into()),
            ]);
            match list.get(ENTRY) {
                Some(existing) => existing.set_value(entry),
                None => drop(list.append(ENTRY, entry)),
            }
        }
        Ok(document.to_string())
    }
}
