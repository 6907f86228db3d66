//! The policies that every project has, whatever its rules. They keep an agent from granting itself more through a tool
//! that can reach the project's files.

use std::{collections::BTreeSet, path::Path};

use bridge::store::{self};
use contracts::{
    bundle::Bundle, manifest::Effect, operations::intent::REPLY_ACTION, visible::ValueType,
};
use paths::protected;
use rules::{
    arguments::{Argument, field_names},
    cedar::{AUTOMATICALLY, Policy, WITH_APPROVAL, literal, set},
    compile::{Compiler, Location},
    inputs::{Reading, extend},
    report::PROTECTION_PREFIX,
    scope::{Action, Skill},
};

use super::paths::portable;
use crate::{
    CONFIRMATION_CHANNEL, LOCAL_APPROVER,
    loaded::{Project, lock_path},
};

/// The labels of the inputs.
const WRITTEN: &str = "written_by_any_tool";
const READ: &str = "read_by_any_tool";

/// A directory that contains this path contains the project.
const OWN_FILE: &str = "./controlplane.yaml";

/// The number of pointers that a visible input can have for one action.
const ARGUMENTS_MAX: usize = 16;

pub(super) struct Protections<'a, 'c> {
    pub project: &'a Project,
    pub active: &'a Bundle,
    pub compiler: &'a mut Compiler<'c>,
}

impl Protections<'_, '_> {
    pub(super) fn add_all(&mut self) {
        let secrets = secrets();
        let settings = &secrets | &self.settings();
        // No policy tests the exceptions. A longer name hides the shorter one that it starts with.
        let exceptions = protected::WORKTREES
            .into_iter()
            .chain([protected::PLANS])
            .map(anywhere);
        let known: BTreeSet<_> = settings.iter().cloned().chain(exceptions).collect();
        let mut writes = BTreeSet::new();
        let mut reads = BTreeSet::new();
        for skill in self
            .compiler
            .context
            .skills
            .iter()
            .filter(|it| it.paths.is_local)
        {
            let reaches_secrets = self.reaches_secrets(skill);
            for action in &skill.actions {
                if action.tool.effect != Effect::Read {
                    writes.extend(self.add_input(WRITTEN, (skill, action), &known));
                } else if reaches_secrets {
                    reads.extend(self.add_input(READ, (skill, action), &secrets));
                }
            }
        }
        let is_under = |input: &str, folders| {
            format!(
                "context.inputs.{input}.mayBeUnder.containsAny({})",
                set(folders)
            )
        };
        for input in writes {
            self.add_high_risk(
                &input,
                &is_under(&input, &settings),
                "the call could change the configuration of the control plane or of an agent",
            );
        }
        for input in reads {
            self.add_high_risk(
                &input,
                &is_under(&input, &secrets),
                "the call could read the control plane's tokens",
            );
        }
        self.add_confirmation();
        if !self.project.file.channels.is_empty() {
            self.add_public_replies();
        }
    }

    /// Makes all paths of an action visible. Returns the input's name, unless the action has none.
    fn add_input(
        &mut self,
        label: &str,
        (skill, action): (&Skill, &Action),
        folders: &BTreeSet<String>,
    ) -> Option<String> {
        let schema = &action.listed.input;
        let arguments = field_names(schema)
            .into_iter()
            .filter_map(|it| Argument::find(schema, it));
        let mut pointers: Vec<_> = arguments
            .filter(Argument::is_path)
            .map(|it| it.pointer)
            .collect();
        // Nested paths are found by their meaning. An attachment is not written.
        pointers.extend(
            action
                .path_arguments()
                .filter(|it| it.matches('/').count() > 1 && action.tool.effect != Effect::External),
        );
        pointers.first()?;
        let base = skill
            .paths
            .portable_base
            .as_deref()
            .unwrap_or(paths::PROJECT);
        let reading = Reading {
            label,
            kind: ValueType::Path,
            base: Some(base.to_owned()),
            except: BTreeSet::new(),
        };
        let (name, input) = self.compiler.inputs.entry(reading);
        extend(
            &mut input.from,
            &action.tool.name(),
            pointers.into_iter().take(ARGUMENTS_MAX),
        );
        extend(&mut input.restricted, skill.key.as_str(), folders.clone());
        Some(name)
    }

    /// Only the machine that runs a server can tell what its absolute directories contain. Others keep what it found.
    fn reaches_secrets(&self, skill: &Skill) -> bool {
        let root = &self.project.root;
        if self
            .project
            .entries()
            .any(|it| *it.name == skill.name && it.names_project())
        {
            return true;
        }
        if self.compiler.context.location == Location::Remote {
            let mut inputs = self.active.visible.iter().filter(|it| it.0.contains(READ));
            return inputs.any(|(_, input)| {
                skill
                    .actions
                    .iter()
                    .any(|it| input.from.contains_key(&it.tool.name()))
            });
        }
        let credentials = bridge::path_guard::anchors(None)
            .remove(paths::CREDENTIALS)
            .unwrap_or_default();
        skill.paths.directories.iter().any(|directory| {
            root.starts_with(directory)
                || credentials
                    .iter()
                    .any(|it| directory.starts_with(it) || Path::new(it).starts_with(directory))
        })
    }

    fn settings(&self) -> BTreeSet<String> {
        let project = self.project;
        let own = [project.source.path.clone(), lock_path(&project.source.path)];
        let own = own.iter().filter_map(|it| it.file_name()?.to_str());
        let tools = project.file.tools.values();
        let referenced = tools
            .flat_map(|it| [&it.functions, &it.openapi, &it.imported])
            .chain([&project.file.cedar])
            .flatten();
        let referenced = referenced.filter_map(|it| portable(it.to_str()?, &project.root).ok());
        let named = own.chain(protected::SETTINGS).map(anywhere);
        named
            .chain(protected::MANAGED.map(paths::normalize))
            .chain(referenced)
            .chain([OWN_FILE.to_owned()])
            .collect()
    }

    fn add_high_risk(&mut self, input: &str, test: &str, reason: &str) {
        let policy = Policy {
            id: format!(
                "{PROTECTION_PREFIX}files-{}",
                input.rsplit('_').next().unwrap_or(input)
            ),
            annotations: vec![("reason", reason.to_owned()), ("risk", "high".to_owned())],
            is_permit: false,
            action: AUTOMATICALLY,
            resource: "resource".to_owned(),
            when: vec![format!("context has inputs.{input} && {test}")],
            unless: Vec::new(),
            labels: Vec::new(),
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
            unless: Vec::new(), labels: Vec::new(),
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
            unless: Vec::new(), labels: Vec::new(),
        };
        self.compiler.add(&policy, None);
    }
}

fn anywhere(name: &str) -> String {
    paths::normalize(&format!("{}/{name}", paths::ANYWHERE))
}

fn secrets() -> BTreeSet<String> {
    let names = protected::SECRETS
        .into_iter()
        .chain([store::DIRECTORY_NAME, store::KEY_FILE_NAME]);
    names
        .map(anywhere)
        .chain([paths::CREDENTIALS.to_owned()])
        .collect()
}
