//! Describes an existing workspace as a project file. The control plane does not know how its tools are started, so
//! they come from the files of their bridges, of the console's connections, or of the applied project.

mod connections;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use bridge::file::{BridgeFile, McpServer, McpTools, Process, Remote, Sessions, Setting, Tools};
use client::{failure::Failure, input::InputText};
use contracts::{
    bundle::Bundle,
    facts::{ActorType, facts_digest},
    ids::{PrincipalId, SkillKey},
    notice::NoticeRule,
    operations::{schedule::ScheduleSummary, several::Several, skill::SkillStatus},
    principal::PrincipalSource,
    registry::Role,
};
use policy::defaults::default_bundle;
use rules::{
    ownership::ConsoleRules,
    people::roles_of,
    settings::{set, settings},
};
use serde_json::{Value, json};

pub use self::connections::{Connected, Connections};
use crate::{
    clients::conversion::Converter,
    file::{ProjectFile, Schedule, Text, Tool},
    loaded::Project,
    lock::Lock,
    record::Record,
    tools::{Entry, skills::read_imported},
    workspace::Workspace,
};

/// The directory for the policies that are not rules.
pub const CEDAR_DIRECTORY: &str = "policy";

#[derive(Debug, Default)]
pub struct Export {
    pub file: ProjectFile,
    pub lock: Lock,
    /// The policies and settings that are neither generated nor the default.
    pub cedar: Bundle,
    /// Secrets that a bridge file contains as plain text, by their new path.
    pub secrets: BTreeMap<PathBuf, String>,
    /// The OpenAPI documents that the file refers to, by their path.
    pub documents: BTreeMap<PathBuf, Vec<u8>>,
    /// What the file does not describe.
    pub notes: Vec<String>,
    /// Whether it lacks an API's document, or an entry that only the applied project file describes.
    pub is_incomplete: bool,
}

impl Export {
    /// `root` is the absolute directory of the new file.
    pub fn of(
        workspace: &Workspace,
        notices: &[NoticeRule],
        bridges: &[PathBuf],
        connections: Vec<Connected>,
        root: &Path,
    ) -> Result<Self, Failure> {
        let record = Record::of(&workspace.bundle);
        let mut export = Self {
            file: record.declared.clone(),
            ..Self::default()
        };
        export.add_policy(&workspace.bundle, &record)?;
        for path in bridges {
            export.add_bridge(path, workspace, root)?;
        }
        for connected in connections {
            export.add_connection(connected, root)?;
        }
        for name in record.channels.keys() {
            export.note_missing(&format!("the channel `{name}` is omitted"));
        }
        export.note_omitted_tools(workspace, &record);
        export.is_incomplete |= record
            .tools
            .keys()
            .any(|it| !export.file.tools.contains_key(it));
        export.add_people(workspace);
        for rule in notices {
            for name in &rule.to {
                let entry = export.file.notifications.entry(name.clone()).or_default();
                entry.on = Several::of(
                    entry
                        .on
                        .iter()
                        .flat_map(Several::iter)
                        .chain(&rule.on)
                        .copied(),
                );
            }
        }
        for schedule in workspace
            .schedules
            .iter()
            .flatten()
            .filter(|it| it.disabled_at.is_none())
        {
            export.add_schedule(schedule, &record);
        }
        for (name, digest) in &record.notifications {
            if export.file.notifications.get(name).map(facts_digest) != Some(*digest) {
                export.note_missing(&format!("the notification `{name}` is incomplete"));
            }
        }
        Ok(export)
    }

    /// Describes a workspace that has the applied file `project`, and further tools from the console.
    pub fn of_project(
        project: &Project,
        workspace: &Workspace,
        connections: Vec<Connected>,
        root: &Path,
    ) -> Result<Self, Failure> {
        let mut export = Self {
            file: project.source.parse()?.0,
            lock: project.lock.clone(),
            ..Self::default()
        };
        for connected in connections {
            export.notes.push(format!(
                "`{}` was connected in the console: to manage it in `{}`, copy its entry there",
                connected.name,
                project.file_name()
            ));
            export.add_connection(connected, root)?;
        }
        let record = Record::of(&workspace.bundle);
        export.note_omitted_tools(workspace, &record);
        let others = workspace.principals.iter().flatten().filter(|it| {
            it.revoked_at.is_none()
                && it.source == PrincipalSource::Api
                && !record.principals.contains(&it.id)
        });
        export
            .notes
            .extend(others.map(|it| omitted_principal(&it.id)));
        if root != project.root {
            export.notes.push(format!(
                "copy the files that `{}` refers to from `{}`",
                project.file_name(),
                project.root.display()
            ));
        }
        Ok(export)
    }

    pub fn text(&self) -> anyhow::Result<String> {
        Ok(yaml_serde::to_string(&self.file)?)
    }

    /// Applying the file without such an entry would remove it.
    fn note_missing(&mut self, what: &str) {
        self.is_incomplete = true;
        self.notes.push(format!(
            "{what}: copy its entry from the project file that was applied"
        ));
    }

    fn note_omitted_tools(&mut self, workspace: &Workspace, record: &Record) {
        let is_reply_tool = |key: &SkillKey| {
            record
                .tools
                .get(key)
                .is_some_and(|it| crate::tools::is_reply_entry(it.entry))
        };
        let installed = workspace
            .skills
            .iter()
            .filter(|it| it.status == SkillStatus::Installed);
        for key in installed.map(|it| &it.skill_key) {
            let is_described = |name: &SkillKey| {
                name == key || domain::skill::part_number(name, key.as_str()).is_some()
            };
            let note = if record.skills().any(|it| it == key) {
                format!(
                    "`{key}` is omitted, because a control plane stores no commands or addresses: copy its entry from the project file that was applied"
                )
            } else {
                format!(
                    "`{key}` is omitted: add its entry under `tools`, or pass its bridge file with `--bridge`"
                )
            };
            if !skills::entry_point::is_reserved(key.as_str())
                && !is_reply_tool(key)
                && !self.file.tools.keys().any(is_described)
                && !self
                    .notes
                    .iter()
                    .any(|it| it.starts_with(&format!("`{key}` is omitted")))
            {
                self.notes.push(note);
            }
        }
    }

    fn add_policy(&mut self, active: &Bundle, record: &Record) -> Result<(), Failure> {
        let defaults = json!(default_bundle());
        let mut generated = record.generated.clone();
        // If their Cedar was edited, the rules no longer describe it, so it is exported as it is.
        let console = ConsoleRules::of(active);
        if self.file.rules.is_empty() && console.describes(active) {
            self.file.rules = console.rules;
            generated.extend(console.generated);
        }
        let mut own = json!({});
        for (at, value) in settings(active) {
            if !generated.contains(&at) && defaults.pointer(&at) != Some(&value) {
                set(&mut own, &at, Some(value));
            }
        }
        self.cedar = serde_json::from_value(own).map_err(anyhow::Error::new)?;
        self.file.time_zone = self.cedar.time_zone.take();
        self.file.cedar =
            (self.cedar != Bundle::default()).then(|| format!("./{CEDAR_DIRECTORY}").into());
        for name in default_bundle()
            .policies
            .keys()
            .filter(|it| !active.policies.contains_key(*it))
        {
            // An empty file replaces the default one, which a new control plane would otherwise have.
            self.cedar.policies.insert(name.clone(), String::new());
            self.file.cedar = Some(format!("./{CEDAR_DIRECTORY}").into());
        }
        Ok(())
    }

    fn add_bridge(
        &mut self,
        path: &Path,
        workspace: &Workspace,
        root: &Path,
    ) -> Result<(), Failure> {
        let bridge: BridgeFile = InputText::read_file(path)?.document(&BridgeFile::schema())?;
        let Some(key) = bridge.skills.first().map(|it| it.key.clone()) else {
            return Ok(());
        };
        if !workspace.actions.iter().any(|it| it.skill_key == key) {
            return Ok(());
        }
        let path = path.canonicalize().map_err(anyhow::Error::new)?;
        let found = match read_imported(&path, &key) {
            Ok(found) => found,
            Err(failure) => {
                self.notes.push(failure.to_string());
                return Ok(());
            }
        };
        let mut converter = Converter {
            key: &key,
            root,
            secrets: BTreeMap::new(),
            notes: Vec::new(),
        };
        let mut resolved = bridge;
        resolved.resolve_paths(&path.with_file_name(""));
        let tool = match resolved.skills.first().map(|it| &it.tools) {
            Some(Tools::Mcp(tools)) => mcp_tool(tools, &mut converter),
            // The bridge file does not name the API's document.
            Some(Tools::Http(_)) | None => Tool {
                imported: Some(converter.relative(&path.to_string_lossy()).into()),
                ..Tool::default()
            },
        };
        self.secrets.extend(converter.secrets);
        self.notes.extend(converter.notes);
        if tool.imported.is_none() {
            let entry = Entry {
                name: &key,
                tool: &tool,
                root,
                pinned: None,
                values: crate::variables::Values::Process,
            };
            self.lock.tools.insert(key.clone(), entry.to_pinned(found));
        }
        self.file.tools.insert(key, tool);
        Ok(())
    }

    /// Adds the principals, except those of an identity provider.
    fn add_people(&mut self, workspace: &Workspace) {
        let active = workspace
            .principals
            .iter()
            .flatten()
            .filter(|it| it.revoked_at.is_none());
        for principal in
            active.filter(|it| [PrincipalSource::Api, PrincipalSource::File].contains(&it.source))
        {
            let id = &principal.id;
            let roles = roles_of(principal);
            let is_member = self.file.teams.values().any(|it| it.contains(id));
            match if principal.grants.is_empty() {
                principal.kind
            } else {
                None
            } {
                _ if self.file.agents.contains(id)
                    || id.as_str() == crate::SCHEDULER
                    || (is_member && roles == [Role::TeamApprover].into()) => {}
                Some(ActorType::Agent) if roles == [Role::Agent].into() => {
                    self.file.agents.push(id.clone());
                }
                Some(ActorType::User) if !roles.is_empty() => {
                    self.file.people.insert(id.clone(), Several::of(roles));
                }
                Some(_) | None => self.notes.push(omitted_principal(id)),
            }
        }
    }

    fn add_schedule(&mut self, schedule: &ScheduleSummary, record: &Record) {
        let document = json!(schedule);
        let text = |at| {
            document
                .pointer(at)
                .and_then(Value::as_str)
                .map(str::to_owned)
        };
        let arguments = ["/draft/steps/0/with", "/metadata/params"]
            .iter()
            .find_map(|it| document.pointer(it)?.as_object());
        let entry = Schedule {
            agent: self
                .file
                .agents
                .iter()
                .find(|it| **it == schedule.owner)
                .cloned(),
            cron: schedule.cron.clone(),
            call: text("/draft/steps/0/uses"),
            playbook: text("/metadata/playbook"),
            with: arguments.cloned().unwrap_or_default(),
        };
        let id = &schedule.schedule_id;
        let is_simple = entry.call.is_some() != entry.playbook.is_some()
            && document.pointer("/draft/steps/1").is_none()
            && schedule.mode == contracts::plan::Mode::Autonomous
            && schedule.start == contracts::plan::Start::Auto
            && schedule.deadline_after_ms.is_none()
            && !document.to_string().contains("[MASKED")
            && schedule.time_zone == self.file.time_zone.as_deref().unwrap_or("UTC");
        if is_simple {
            self.file.schedules.insert(id.clone(), entry);
        } else if record.schedules.contains_key(id) {
            self.note_missing(&format!("the schedule `{id}` is omitted"));
        } else {
            self.notes.push(format!(
                "the schedule `{id}` is omitted: manage it with `controlplane schedule`"
            ));
        }
    }
}

fn omitted_principal(id: &PrincipalId) -> String {
    format!("`{id}` is omitted: manage it with `controlplane user`")
}

fn mcp_tool(tools: &McpTools, converter: &mut Converter<'_>) -> Tool {
    let tool = match &tools.server {
        McpServer::Process(process) => process_tool(process, converter),
        McpServer::Http(remote) => remote_tool(remote, converter),
    };
    let is_shared = tools.client.sessions == Sessions::Shared && tool.personal.is_off();
    Tool {
        sessions: is_shared.then_some(Sessions::Shared),
        sampling: tools.client.sampling,
        legacy: tools.client.legacy,
        sessions_max: tools.client.sessions_max,
        stateless: tools.client.stateless,
        parallel_writes: tools.client.parallel_writes,
        ..tool
    }
}

fn process_tool(process: &Process, converter: &mut Converter<'_>) -> Tool {
    let directory = process
        .directory
        .as_ref()
        .map(|it| converter.relative(&it.to_string_lossy()));
    Tool {
        command: Some(converter.command(&process.command)),
        directory: directory.filter(|it| it != "."),
        env: references(&process.environment, converter),
        personal: process.personal.clone(),
        ..Tool::default()
    }
}

fn remote_tool(remote: &Remote, converter: &mut Converter<'_>) -> Tool {
    Tool {
        url: Some(converter.value("url", &remote.url)),
        headers: references(&remote.headers, converter),
        query: references(&remote.query, converter),
        auth: remote.auth.clone(),
        sign_in: remote.sign_in.clone(),
        personal: remote.personal.clone(),
        tls: remote.tls.clone(),
        private: remote.private,
        ..Tool::default()
    }
}

fn references(
    settings: &BTreeMap<String, Setting>,
    converter: &mut Converter<'_>,
) -> BTreeMap<String, Text> {
    let reference = |(name, setting): (&String, &Setting)| {
        let text = match setting {
            Setting::Text(text) => converter.value(name, text),
            Setting::File(it) => format!(
                "{}${{file:{}}}",
                it.prefix,
                converter.relative(&it.file.to_string_lossy())
            ),
            Setting::Variable(it) => format!("{}${{{}}}", it.prefix, it.variable),
            Setting::Held(it) => format!("{}{}", it.prefix, converter.secret(name, &it.value)),
        };
        (name.clone(), Text::String(text))
    };
    settings.iter().map(reference).collect()
}
