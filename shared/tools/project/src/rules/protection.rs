//! The policies that every project has, whatever its rules. They keep an agent from granting itself more through a tool
//! that can reach the project's files.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use bridge::store::{self, Store};
use contracts::{manifest::Effect, operations::intent::REPLY_ACTION, visible::ValueType};
use rules::{
    arguments::{Argument, field_names},
    cedar::{AUTOMATICALLY, Policy, WITH_APPROVAL, any, literal, set},
    compile::{Compiler, Location},
    report::PROTECTION_PREFIX,
};

use crate::{
    CONFIRMATION_CHANNEL, LOCAL_APPROVER, PRIVATE_DIRECTORY,
    loaded::{Project, lock_path},
};

/// The directories and files that contain tokens and secrets.
const SECRET_NAMES: [&str; 4] = [
    ".control-plane",
    PRIVATE_DIRECTORY,
    store::DIRECTORY_NAME,
    store::KEY_FILE_NAME,
];

/// The files in which an agent could connect its client to a server directly.
const CLIENT_FILES: [&str; 4] = [
    ".mcp.json",
    "mcp.json",
    ".claude.json",
    "claude_desktop_config.json",
];

/// The words in the names of tools that can replace a whole directory.
const DIRECTORY_VERBS: [&str; 4] = ["move", "rename", "delete", "copy"];

/// The number of pointers that a visible input can have for one action.
const ARGUMENTS_MAX: usize = 16;

pub(super) struct Protections<'a, 'c> {
    pub project: &'a Project,
    pub compiler: &'a mut Compiler<'c>,
}

impl Protections<'_, '_> {
    pub(super) fn add_all(&mut self) {
        let root = &self.project.root;
        let mut writes = BTreeSet::new();
        let mut reads = BTreeSet::new();
        let credentials = self.reachable_credentials();
        for skill in self
            .compiler
            .context
            .skills
            .iter()
            .filter(|it| it.paths.is_local)
        {
            let reaches_secrets = skill.paths.directories.iter().any(|directory| {
                root.starts_with(directory) || credentials.iter().any(|it| overlap(it, directory))
            });
            let base = match self.compiler.context.location {
                Location::Local => skill.paths.base.as_ref().unwrap_or(root).as_path(),
                Location::Remote => Path::new("/"),
            };
            for action in &skill.actions {
                let (label, inputs) = match action.tool.effect {
                    Effect::Read if reaches_secrets => ("read", &mut reads),
                    Effect::Read => continue,
                    Effect::Write | Effect::External | Effect::Money | Effect::Irreversible => {
                        ("written", &mut writes)
                    }
                };
                let schema = &action.listed.input;
                let arguments = field_names(schema)
                    .into_iter()
                    .filter_map(|it| Argument::find(schema, it));
                for argument in arguments.filter(Argument::is_path).take(ARGUMENTS_MAX) {
                    let reading = (ValueType::Path, Some(base.display().to_string()));
                    let label = format!("{label} by any tool");
                    inputs.insert(self.compiler.inputs.add(
                        &label,
                        reading,
                        action.tool.name(),
                        argument.pointer,
                    ));
                }
            }
        }
        for input in writes {
            let test = self.protected_paths(&format!("context.inputs.{input}"), &credentials);
            self.add_high_risk(
                &input,
                &test,
                "the call could change the control plane's own configuration",
            );
        }
        for input in reads {
            let value = format!("context.inputs.{input}");
            let mut tests = vec![format!("{value}.parts.containsAny({})", set(SECRET_NAMES))];
            if self.compiler.context.location == Location::Local {
                tests.extend(is_within(&value, credentials.iter().cloned()));
            }
            self.add_high_risk(
                &input,
                &any(tests),
                "the call could read the control plane's tokens",
            );
        }
        if self.compiler.context.location == Location::Local {
            self.add_confirmation();
        }
        if !self.project.file.channels.is_empty() {
            self.add_public_replies();
        }
    }

    /// Returns the paths of the credential store and its key that are in a tool's directories, with and without symbolic links.
    fn reachable_credentials(&self) -> BTreeSet<PathBuf> {
        let skills = &self.compiler.context.skills;
        let mut paths = BTreeSet::new();
        for path in Store::from_environment().paths() {
            // The store may not exist yet.
            let resolve =
                |it: &Path| Some(it.canonicalize().ok()?.join(path.strip_prefix(it).ok()?));
            let resolved = path
                .ancestors()
                .find_map(resolve)
                .map(|it| it.components().collect::<PathBuf>());
            let spellings: Vec<_> = resolved.into_iter().chain([path]).collect();
            let mut directories = skills.iter().flat_map(|it| &it.paths.directories);
            if directories.any(|directory| spellings.iter().any(|it| overlap(it, directory))) {
                paths.extend(spellings);
            }
        }
        paths
    }

    fn protected_paths(&self, value: &str, credentials: &BTreeSet<PathBuf>) -> String {
        let project = self.project;
        let own = [project.source.path.clone(), lock_path(&project.source.path)];
        let own = own
            .iter()
            .filter_map(|it| Some(it.file_name()?.to_str()?.to_lowercase()));
        let usual = [crate::FILE_NAME, crate::LOCK_NAME]
            .into_iter()
            .chain(SECRET_NAMES)
            .chain(CLIENT_FILES);
        let names: BTreeSet<_> = own.chain(usual.map(str::to_owned)).collect();
        let mut tests = vec![format!("{value}.parts.containsAny({})", set(names))];
        if self.compiler.context.location == Location::Remote {
            return any(tests);
        }
        let tools = project.file.tools.values();
        let referenced = tools.flat_map(|it| [&it.functions, &it.openapi, &it.imported]);
        let referenced = referenced.chain([&project.file.cedar]).flatten();
        let referenced = referenced.map(|it| project.root.join(it));
        tests.extend(is_within(
            value,
            referenced.chain(credentials.iter().cloned()),
        ));
        let is_move = any(DIRECTORY_VERBS.map(|it| format!("resource.name like \"*{it}*\"")));
        let ancestors = credentials
            .iter()
            .chain([&project.root])
            .flat_map(|it| it.ancestors());
        let ancestors = set(ancestors.map(Path::to_string_lossy));
        tests.push(format!("({is_move} && {ancestors}.contains({value}.text))"));
        any(tests)
    }

    fn add_high_risk(&mut self, input: &str, test: &str, reason: &str) {
        let policy = Policy {
            id: format!(
                "{PROTECTION_PREFIX}files-{}",
                input.split('_').next().unwrap_or(input)
            ),
            annotations: vec![("reason", reason.to_owned()), ("risk", "high".to_owned())],
            is_permit: false,
            action: AUTOMATICALLY,
            resource: "resource".to_owned(),
            when: vec![format!("context has inputs.{input} && {test}")],
            unless: Vec::new(),
        };
        self.compiler.add(&policy, None);
    }

    /// Most tools do not label their results as private. Trial mode would skip an approval below high risk.
    fn add_public_replies(&mut self) {
        let risk = if self.project.file.trial.is_some() {
            "high"
        } else {
            "medium"
        };
        let policy = Policy {
            id: format!("{PROTECTION_PREFIX}public-replies"),
            annotations: vec![
                ("reason", "this publishes the result in a public issue or chat, where outsiders can read it".to_owned()),
                ("risk", risk.to_owned()),
            ],
            is_permit: false,
            action: AUTOMATICALLY,
            resource: format!("resource == SkillAction::{}", literal(REPLY_ACTION)),
            when: vec![format!(
                "context has channel && context.channel like \"*{}\"",
                channels::PUBLIC_SUFFIX
            )],
            unless: Vec::new(),
        };
        self.compiler.add(&policy, None);
    }

    /// `up` requests the confirmation of an edit like any other approval. A team's members cannot give it.
    fn add_confirmation(&mut self) {
        let policy = Policy {
            id: format!("{PROTECTION_PREFIX}changes"),
            annotations: vec![
                ("reason", "an agent may be able to edit the project file, so its owner confirms each such edit".to_owned()),
                ("risk", "high".to_owned()),
                ("approvers", format!("principal:{LOCAL_APPROVER}, grant:policy.activate")),
            ],
            is_permit: true,
            action: WITH_APPROVAL,
            resource: "resource == SkillAction::\"core.echo/echo\"".to_owned(),
            when: vec![format!("context has channel && context.channel == {}", literal(CONFIRMATION_CHANNEL))],
            unless: Vec::new(),
        };
        self.compiler.add(&policy, None);
    }
}

fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Returns the test whether `value` is in one of the paths, or `None` if there are none.
fn is_within(value: &str, paths: impl Iterator<Item = PathBuf>) -> Option<String> {
    let paths: Vec<_> = paths
        .filter_map(|it| policy::overlay::path::normalize(it.to_str()?, None).ok())
        .collect();
    (!paths.is_empty()).then(|| format!("{value}.within.containsAny({})", set(paths)))
}
