//! A project: the project file, its lock file and its Cedar files, as they were at one moment.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::{bundle::Bundle, canonical::Digest, ids::SkillKey};
use desktop::{
    directories::Directories,
    project_home::{ProjectHome, links},
};
use serde::{Deserialize, Serialize};

use crate::{
    bundle_directory,
    file::ProjectFile,
    lock::Lock,
    record::Record,
    source::{Problem, Source},
    tools::{Entry, discovery, inheritance::Withheld},
    variables::Values,
};

#[derive(Debug, Clone)]
pub struct Project {
    pub source: Source,
    pub file: ProjectFile,
    /// The absolute directory of the project file, without symbolic links.
    pub root: PathBuf,
    pub lock: Lock,
    /// The content of the directory that `cedar` specifies.
    pub cedar: Bundle,
    /// The conditions without a value. An `allow` that has one matches nothing.
    pub empty_values: Vec<Problem>,
    /// The version that this copy was edited from, if another one is active. The edit does not remove what that one added.
    pub base: Option<Record>,
    /// The tools that were removed from `file`, so that the others can be applied without them.
    pub unavailable: BTreeMap<SkillKey, Unavailable>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unavailable {
    /// Identifies the entry that has failed.
    pub entry: Digest,
    pub error: String,
}

impl Project {
    /// Reads the files, and checks everything that depends on neither the servers nor a workspace.
    pub fn load(path: &Path) -> Result<Self, Failure> {
        let source = Source::read(path)?;
        let (mut file, empty_values) = source.parse()?;
        crate::channels::add_implied(&mut file).map_err(|it| source.failure(&[it]))?;
        let directory = path.with_file_name(".");
        let root = directory.canonicalize();
        let root = root.with_context(|| format!("cannot resolve `{}`", directory.display()))?;
        // The project's secrets are behind one of them.
        if let Some(home) = std::env::home_dir() {
            links::restore(&root, &Directories::from_environment(&home));
        }
        let cedar = file
            .cedar
            .as_ref()
            .map(|it| bundle_directory::read(&root.join(it)));
        let cedar = cedar.transpose();
        let cedar = cedar
            .map_err(|failure| source.failure(&[Problem::new("/cedar", failure.to_string())]))?;
        let project = Self {
            lock: Lock::read(&lock_path(path))?,
            cedar: cedar.unwrap_or_default(),
            source,
            file,
            root,
            empty_values,
            base: None,
            unavailable: BTreeMap::new(),
        };
        let entries = project.entries().filter_map(|it| it.validate().err());
        let is_unfinished = |problem: &Problem| {
            problem
                .rule()
                .and_then(|it| project.file.rules.get(it))
                .is_some_and(crate::file::Rule::is_unfinished)
        };
        let problems: Vec<_> = entries
            .chain(crate::channels::validate(&project.file))
            .chain(
                rules::compile::validate(&project.file.rules, &project.file.budgets)
                    .into_iter()
                    .filter(|it| !is_unfinished(it)),
            )
            .collect();
        if problems.is_empty() {
            Ok(project)
        } else {
            Err(project.source.failure(&problems))
        }
    }

    /// Continues without a tool and its examples. It is not installed, so nothing can call it.
    pub fn set_aside(&mut self, name: &SkillKey, error: String) {
        let Some(entry) = self
            .entries()
            .find(|it| it.name == name)
            .map(|it| it.digest())
        else {
            return;
        };
        self.file.tools.remove(name);
        self.file
            .examples
            .retain(|it| rules::scope::split(&it.call).0 != name.as_str());
        self.unavailable
            .insert(name.clone(), Unavailable { entry, error });
    }

    /// Fails if a rule has an empty value.
    pub fn require_values(&self) -> Result<(), Failure> {
        if self.empty_values.is_empty() {
            return Ok(());
        }
        Err(self.source.failure(&self.empty_values))
    }

    pub fn file_name(&self) -> String {
        let name = self.source.path.file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }

    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.file.tools.iter().map(|(name, tool)| Entry {
            name,
            tool,
            root: &self.root,
            pinned: self.lock.tools.get(name),
            values: Values::Process,
        })
    }

    /// Returns the absolute directory of each tool that has `functions`.
    pub fn function_directories(&self) -> BTreeMap<SkillKey, PathBuf> {
        let directories = self.file.tools.iter().filter_map(|(name, tool)| {
            let directory = self.root.join(tool.functions.as_ref()?);
            Some((name.clone(), directory.components().collect()))
        });
        directories.collect()
    }

    /// Returns the channels with the values of their secrets.
    pub fn channels(&self) -> Result<crate::channels::Channels, Failure> {
        crate::channels::resolve(&self.file.channels, &self.root)
            .map_err(|it| self.source.failure(&[it]))
    }

    /// Returns the tools whose actions are not known yet.
    pub fn unpinned(&self) -> impl Iterator<Item = Entry<'_>> {
        self.entries().filter(|it| !it.is_pinned())
    }

    /// Lists the actions of a server or an API, which runs the server's command. Returns notes for the reviewer.
    pub async fn pin(
        &mut self,
        name: &SkillKey,
        is_signed_in: bool,
    ) -> Result<Vec<String>, Failure> {
        let Some(entry) = self.entries().find(|it| it.name == name) else {
            return Ok(Vec::new());
        };
        let found = discovery::discover(entry, is_signed_in, &Withheld::of(&self.file)).await;
        let (pinned, notes) = found.map_err(|problem| self.source.failure(&[problem]))?;
        self.lock.tools.insert(name.clone(), pinned);
        Ok(notes)
    }

    /// Writes the lock file if its content has changed. Returns whether it has.
    pub fn write_lock(&mut self) -> Result<bool, Failure> {
        self.lock.tools.retain(|name, _| {
            self.file.tools.contains_key(name) || self.unavailable.contains_key(name)
        });
        let path = lock_path(&self.source.path);
        if Lock::read(&path).is_ok_and(|it| it == self.lock) {
            return Ok(false);
        }
        self.lock.write(&path)?;
        Ok(true)
    }

    /// Returns the files that the entries of tools refer to with `${file:PATH}` or `envFile`.
    pub fn tool_secret_files(&self) -> Vec<PathBuf> {
        let entries = serde_json::json!(self.file.tools).to_string();
        let files = crate::variables::files(&entries);
        let files = files.into_iter().map(|it| self.root.join(it));
        let variables = self.entries().filter_map(|it| it.env_file().ok()?);
        files.chain(variables).collect()
    }

    /// Makes git ignore the secrets that the user of a clone is about to add. A read-only copy needs no protection.
    pub fn protect_secrets(&self) {
        let directory = self.root.join(crate::PRIVATE_DIRECTORY);
        if self
            .tool_secret_files()
            .iter()
            .any(|it| it.starts_with(&directory))
        {
            if let Some(home) = std::env::home_dir().filter(|_home| !directory.exists()) {
                let _ = ProjectHome::claim(&self.root, Some(&Directories::from_environment(&home)));
            }
            let _ = client::secrets::create_private_directory(&self.root);
        }
    }

    /// Returns the files and directories that the project reads, other than its own two.
    pub fn referenced_paths(&self) -> Vec<PathBuf> {
        let documents = self
            .file
            .tools
            .values()
            .flat_map(|it| [&it.openapi, &it.imported]);
        let mut paths: Vec<_> = documents.flatten().map(|it| self.root.join(it)).collect();
        let secrets = self
            .file
            .channels
            .values()
            .flat_map(channels::settings::Settings::secret_files);
        paths.extend(secrets.map(|it| self.root.join(it)));
        if let Some(directory) = &self.file.cedar {
            let directory = self.root.join(directory);
            let names = self.cedar.policies.keys().map(String::as_str);
            paths.extend(
                names
                    .chain(bundle_directory::SETTINGS_FILES)
                    .map(|it| directory.join(it)),
            );
            paths.push(directory);
        }
        paths
    }
}

pub fn lock_path(project_file: &Path) -> PathBuf {
    project_file.with_extension("lock")
}
