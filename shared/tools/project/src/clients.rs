//! Merges the MCP servers that clients are configured with into a project file. Each keeps its entry and its name in the
//! client, so that the client's own permissions keep their meaning.
//!
//! * `conversion`: from a client's entry to a tool; `secrets`: recognizes the values that git must not get
//! * `template`: the text of a new project file
//! * [`originals`]: the entries as they were before `init`

pub(crate) mod conversion;
pub mod originals;
pub(crate) mod secrets;
mod template;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use client::{context::DEFAULT_FILE, failure::Failure};
use contracts::ids::SkillKey;
use desktop::{
    clients::Client,
    configuration::{Configuration, Site, Unreadable},
    launch::{Launch, passed_variables},
    project_home::ProjectHome,
    server::{Endpoint, Server},
};

use self::conversion::Converter;
pub use self::template::new_file;
use crate::{
    file::{CommandLine, Inherit, Tool},
    source::Source,
};

pub type Tools = BTreeMap<SkillKey, Tool>;

/// The tool and the value of each secret, by its path.
type Secrets = BTreeMap<PathBuf, (SkillKey, String)>;

/// The clients' files, as `init` considers them.
pub struct Found {
    pub configurations: Vec<Configuration>,
    pub unreadable: Vec<Unreadable>,
    /// Whether to take over the servers that the user's other projects also use.
    pub adopts_user_wide: bool,
}

impl Found {
    /// Finds all files. The user's own servers are taken over only by a project that lists none.
    pub fn at(site: Site<'_>) -> Self {
        let (configurations, unreadable) = site.find(&Client::ALL);
        let mut found = Self {
            configurations,
            unreadable,
            adopts_user_wide: false,
        };
        found.adopts_user_wide = !found.has_project_list();
        found
    }

    /// Returns whether the project lists servers, or may do so: in its own file, or in its section of the user's.
    pub fn has_project_list(&self) -> bool {
        self.configurations.iter().any(|it| {
            (it.is_in_project && it.has_list) || it.servers.iter().any(|it| !it.is_user_wide)
        }) || self.unreadable.iter().any(|it| it.is_in_project)
    }

    pub fn only(configuration: Configuration) -> Self {
        Self {
            configurations: vec![configuration],
            unreadable: Vec::new(),
            adopts_user_wide: true,
        }
    }
}

/// What becomes of a server that a client starts or reaches itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Its entry can point at this tool.
    Adopted(SkillKey),
    Disabled,
    UserWide,
    /// It stays in the client, for this reason.
    Unsupported(String),
    /// Its entry points at this tool, which the project file does not have.
    Dangling(SkillKey),
    /// Its entry points at a project that was in this directory.
    Moved(PathBuf),
    /// Its entry points at the control plane, and has variables that the server never receives.
    IgnoredVariables,
}

#[derive(Debug, Clone)]
pub struct Item<'a> {
    pub configuration: &'a Configuration,
    pub server: &'a Server,
    pub outcome: Outcome,
}

impl Item<'_> {
    pub const fn tool(&self) -> Option<&SkillKey> {
        match &self.outcome {
            Outcome::Adopted(key) => Some(key),
            Outcome::Disabled
            | Outcome::UserWide
            | Outcome::Unsupported(_)
            | Outcome::Dangling(_)
            | Outcome::Moved(_)
            | Outcome::IgnoredVariables => None,
        }
    }
}

/// The changes that govern the clients' servers.
#[derive(Debug, Clone, Default)]
pub struct Adoption<'a> {
    pub items: Vec<Item<'a>>,
    /// The tools that the project file lacks.
    pub tools: Tools,
    secrets: Secrets,
    /// What the user must know about each new tool.
    pub notes: BTreeMap<SkillKey, Vec<String>>,
}

/// A tool with the files that it refers to.
struct Candidate {
    tool: Tool,
    secrets: BTreeMap<PathBuf, String>,
    notes: Vec<String>,
}

impl<'a> Adoption<'a> {
    /// `existing` has the tools of the project file in `root`.
    pub fn of(found: &'a Found, existing: &Tools, root: &Path) -> Self {
        let mut adoption = Self::default();
        for configuration in &found.configurations {
            for server in &configuration.servers {
                let outcome = if server.is_control_plane() {
                    let Some(problem) = problem_of_redirected(server, existing, root) else {
                        continue;
                    };
                    problem
                } else if server.is_disabled {
                    Outcome::Disabled
                } else if server.is_user_wide && !found.adopts_user_wide {
                    Outcome::UserWide
                } else {
                    require_unmerged(server, found)
                        .and_then(|()| adoption.adopt(configuration, server, existing, root))
                        .map_or_else(Outcome::Unsupported, Outcome::Adopted)
                };
                adoption.items.push(Item {
                    configuration,
                    server,
                    outcome,
                });
            }
        }
        adoption
    }

    /// Adopts the entries again that `init` redirected before this project was renamed.
    pub fn reclaim(&mut self, home: &ProjectHome, site: Site<'_>) {
        for item in self
            .items
            .iter_mut()
            .filter(|it| matches!(it.outcome, Outcome::Moved(_)))
        {
            let mut own = originals::redirected(item.configuration, home, site).into_iter();
            if let Some(key) = own
                .find(|it| it.server == item.server)
                .and_then(|it| it.tool)
            {
                item.outcome = Outcome::Adopted(key);
            }
        }
    }

    /// Returns the changes that some of the items need.
    #[must_use]
    pub fn limited_to(&self, is_wanted: impl Fn(&Item<'_>) -> bool) -> Self {
        let mut limited = self.clone();
        limited.items.retain(is_wanted);
        let is_used = |key: &SkillKey| limited.items.iter().any(|it| it.tool() == Some(key));
        limited.tools.retain(|key, _| is_used(key));
        limited.notes.retain(|key, _| is_used(key));
        limited.secrets.retain(|_, it| is_used(&it.0));
        limited
    }

    /// Returns the secrets that the clients' files contain as plain text, by their new path relative to the project.
    pub fn secrets(&self) -> BTreeMap<PathBuf, String> {
        let secrets = self.secrets.iter();
        secrets
            .map(|(file, it)| (file.clone(), it.1.clone()))
            .collect()
    }

    fn add_secrets(
        &mut self,
        key: &SkillKey,
        secrets: impl IntoIterator<Item = (PathBuf, String)>,
    ) {
        for (file, value) in secrets {
            self.secrets.insert(file, (key.clone(), value));
        }
    }

    /// Returns the tool that is this server, which is added if there is none.
    fn adopt(
        &mut self,
        configuration: &Configuration,
        server: &Server,
        existing: &Tools,
        root: &Path,
    ) -> Result<SkillKey, String> {
        let launch = Launch::of(server, &configuration.path)?;
        if server.is_user_wide && launch.has_relative_path() {
            return Err("its folder depends on the project that the client is in: make it absolute, or move the entry to this project's own file".to_owned());
        }
        let derived =
            bridge::proposal::derive_key(&server.name).map_err(|error| error.to_string())?;
        let known = existing.iter().chain(&self.tools);
        let mut known: Vec<_> = known.collect();
        known.sort_by_key(|it| *it.0 != derived);
        for (key, tool) in known {
            let candidate = Candidate::of(&launch, key, root)?;
            if candidate.difference(tool, &self.secrets, root).is_none() {
                if existing.contains_key(key) {
                    require_inheritance(key, tool, server)?;
                }
                let key = key.clone();
                let is_missing = |it: &(PathBuf, String)| !root.join(&it.0).exists();
                self.add_secrets(&key, candidate.secrets.into_iter().filter(is_missing));
                if let Some(new) = self.tools.get_mut(&key) {
                    new.inherit.extend(inheritance(server));
                }
                return Ok(key);
            }
        }
        // Using that tool would change the server or its account, and a second tool would escape the rules for the first.
        if let Some(tool) = existing.get(&derived) {
            let candidate = Candidate::of(&launch, &derived, root)?;
            let field = candidate
                .difference(tool, &self.secrets, root)
                .unwrap_or_default();
            return Err(format!(
                "the tool `{derived}` in the project file has {field}: make them equal, or rename the server"
            ));
        }
        let numbered = (2..).map_while(|number| format!("{derived}-{number}").parse().ok());
        let is_free = |it: &SkillKey| {
            !self.tools.contains_key(it)
                && !existing.contains_key(it)
                && !skills::entry_point::is_reserved(it.as_str())
        };
        let tries = existing.len() + self.tools.len() + 2;
        let mut keys = [derived.clone()].into_iter().chain(numbered).take(tries);
        let key = keys.find(is_free).ok_or("its name is taken")?;
        let candidate = Candidate::of(&launch, &key, root)?;
        if let Some(file) = candidate.conflicting_secret(&self.secrets, root) {
            return Err(format!(
                "`{}` has another secret: delete that file if it is no longer used",
                file.display()
            ));
        }
        self.add_secrets(&key, candidate.secrets);
        self.notes.insert(key.clone(), candidate.notes);
        let tool = Tool {
            inherit: inheritance(server),
            ..candidate.tool
        };
        self.tools.insert(key.clone(), tool);
        Ok(key)
    }
}

/// Returns what the client gives this server.
pub fn inheritance(server: &Server) -> Inherit {
    if server.client.passes_environment() || server.url().is_some() {
        return Inherit::All(true);
    }
    if server.client == Client::Codex {
        return Inherit::Only(passed_variables(server));
    }
    Inherit::default()
}

/// Without some of its variables, a server can silently use its default account.
fn require_inheritance(key: &SkillKey, tool: &Tool, server: &Server) -> Result<(), String> {
    let mut needed = tool.inherit.clone();
    needed.extend(inheritance(server));
    if tool.inherit.is_off() || needed == tool.inherit {
        return Ok(());
    }
    Err(format!(
        "the tool `{key}` inherits fewer variables than this client passes: set its `inherit` to `{}`, and run `controlplane init`",
        serde_json::json!(needed)
    ))
}

impl Candidate {
    fn of(launch: &Launch, key: &SkillKey, root: &Path) -> Result<Self, String> {
        let mut converter = Converter {
            key,
            root,
            secrets: BTreeMap::new(),
            notes: Vec::new(),
        };
        Ok(Self {
            tool: converter.tool(launch)?,
            secrets: converter.secrets,
            notes: converter.notes,
        })
    }

    /// Describes the first setting in which a tool is another server. `pending` has the secrets that are not written yet.
    fn difference(&self, other: &Tool, pending: &Secrets, root: &Path) -> Option<&'static str> {
        let words = |tool: &Tool| tool.command.as_ref().and_then(CommandLine::words);
        let table = |values: &BTreeMap<String, crate::file::Text>| -> Vec<_> {
            values
                .iter()
                .map(|(name, it)| (name.clone(), it.to_string()))
                .collect()
        };
        let own = &self.tool;
        let differences = [
            ("another `command`", words(own) != words(other)),
            (
                "another `url`",
                own.url != other.url || other.openapi.is_some() || !other.query.is_empty(),
            ),
            ("another `directory`", own.directory != other.directory),
            ("another `envFile`", own.env_file != other.env_file),
            ("another `env`", table(&own.env) != table(&other.env)),
            (
                "other `headers`",
                table(&own.headers) != table(&other.headers),
            ),
            (
                "another secret",
                self.conflicting_secret(pending, root).is_some(),
            ),
        ];
        differences.into_iter().find(|it| it.1).map(|it| it.0)
    }

    fn conflicting_secret(&self, pending: &Secrets, root: &Path) -> Option<&Path> {
        let differs = |(file, value): &(&PathBuf, &String)| {
            let stored = pending.get(*file).map(|it| it.1.clone());
            let stored = stored.or_else(|| fs::read_to_string(root.join(file)).ok());
            stored.is_some_and(|it| it.trim() != value.trim())
        };
        self.secrets.iter().find(differs).map(|it| it.0.as_path())
    }
}

/// Returns whether an entry leads to the control plane of the project in `root`.
pub fn serves(endpoint: &Endpoint, root: &Path) -> bool {
    endpoint.context_file(root) == root.join(DEFAULT_FILE)
}

/// Returns the directory of the project that an entry leads to, if it no longer exists.
fn missing_project(endpoint: &Endpoint, root: &Path) -> Option<PathBuf> {
    let context = endpoint.context_file(root);
    let project = context.ancestors().nth(2)?;
    let is_resolved = !context.to_string_lossy().contains('$');
    (context.ends_with(DEFAULT_FILE) && is_resolved && !project.exists())
        .then(|| project.to_owned())
}

fn problem_of_redirected(server: &Server, existing: &Tools, root: &Path) -> Option<Outcome> {
    let endpoint = server.endpoint()?;
    if !serves(&endpoint, root) {
        return missing_project(&endpoint, root).map(Outcome::Moved);
    }
    let key = endpoint.skill?;
    let Some(tool) = existing.get(&key) else {
        return Some(Outcome::Dangling(key));
    };
    (server.sets_environment() && tool.inherit != Inherit::All(true))
        .then_some(Outcome::IgnoredVariables)
}

fn require_unmerged(server: &Server, found: &Found) -> Result<(), String> {
    let has_part = |configuration: &&Configuration| {
        let is_part = |it: &Server| it.name == server.name && !std::ptr::eq(it, server);
        configuration.client == server.client && configuration.servers.iter().any(is_part)
    };
    match found.configurations.iter().find(has_part) {
        Some(other) if server.client.merges_entries() => Err(format!(
            "the client merges it with the entry in `{}`: remove one of them",
            other.path.display()
        )),
        Some(_) | None => Ok(()),
    }
}

/// Returns a path as a user would type it in the project.
pub fn shown(path: &Path, site: Site<'_>) -> String {
    let in_home = site
        .directories
        .and_then(|it| path.strip_prefix(&it.home).ok());
    match (path.strip_prefix(site.root), in_home) {
        (Ok(inner), _) => inner.display().to_string(),
        (_, Some(inner)) => format!("~/{}", inner.display()),
        (Err(_), None) => path.display().to_string(),
    }
}

/// Describes the servers that no rule applies to. Those with the same file and cause share a line.
pub fn describe<'a>(items: impl IntoIterator<Item = &'a Item<'a>>, site: Site<'_>) -> Vec<String> {
    let mut groups: Vec<(String, String, Vec<String>)> = Vec::new();
    for item in items {
        let file = shown(&item.configuration.path, site);
        let cause = match &item.outcome {
            Outcome::Adopted(_) => "run `controlplane init --yes`".to_owned(),
            Outcome::Disabled => {
                "it is disabled; after enabling it, run `controlplane init`".to_owned()
            }
            Outcome::UserWide => format!(
                "all your projects use this file; to apply this project's rules in all of them, run `controlplane init {}`",
                shlex::try_quote(&item.configuration.path.to_string_lossy()).unwrap_or_default()
            ),
            Outcome::Unsupported(cause) => cause.clone(),
            Outcome::Moved(project) => format!(
                "it has no tools, because `{}` no longer exists: run `controlplane init` where that project is now or, if you deleted it, `controlplane init --undo` outside any project",
                project.display()
            ),
            Outcome::IgnoredVariables => {
                "the rules apply, but the server does not receive this entry's variables or directory: move them to the project file".to_owned()
            }
            Outcome::Dangling(key) => format!(
                "it has no tools, because the project file lacks `{key}`: add that, or remove the entry"
            ),
        };
        let name = format!("`{}`", item.server.name);
        match groups.iter_mut().find(|it| it.0 == file && it.1 == cause) {
            Some(group) => group.2.push(name),
            None => groups.push((file, cause, vec![name])),
        }
    }
    let line = |(file, cause, names): (String, String, Vec<String>)| {
        format!("{} in {file}: {cause}", names.join(", "))
    };
    groups.into_iter().map(line).collect()
}

/// Describes the enabled servers that the clients use without the control plane of a project file, and the files that
/// cannot be checked.
pub fn ungoverned(file: &Path, site: Site<'_>) -> Result<Vec<String>, Failure> {
    // Without the file, its last version is in effect, and has the tools that the entries point at.
    let is_missing = !file.exists();
    let existing = if is_missing {
        Tools::new()
    } else {
        Source::read(file)?.parse()?.0.tools
    };
    let found = Found::at(site);
    let adoption = Adoption::of(&found, &existing, site.root);
    let is_shown = |it: &&Item<'_>| {
        it.outcome != Outcome::Disabled
            && !(is_missing && matches!(it.outcome, Outcome::Dangling(_)))
    };
    let mut lines = describe(adoption.items.iter().filter(is_shown), site);
    lines.extend(found.unreadable.iter().map(|it| it.failure.chain()));
    Ok(lines)
}
