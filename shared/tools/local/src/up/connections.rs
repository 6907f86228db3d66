//! Adds and removes the tools that an administrator connects through the gateway. Like the tools of a project, they are
//! signed with the development key, and the runner serves them.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use bridge::file::{BridgeFile, BridgedSkill, Remote, Setting};
use client::{
    api::{Api, ApiTransport},
    failure::Failure,
    secrets::{read_json, write_private, write_private_json},
};
use contracts::{
    ids::SkillKey,
    operations::skill::SkillStatus,
    position::Positions,
    problem::{Code, Problem},
    registry::{OperationName, Role},
};
use gateway::connections::{
    Request, Summary,
    caller::{Caller, Rejection},
    discovery::{Discovered, invalid},
};
use project::{
    export::Connected,
    record::Record,
    tools::skills::Server,
    workspace::{Location, Workspace},
};
use serde_json::json;
use skills::signature::Validity;
use terminal::screen::Screen;
use tokio::sync::mpsc;

use super::{
    LocalControlPlane,
    directory::{CONNECTIONS, Directory, make_private},
    runner::LocalRunner,
};

const CONNECTIONS_MAX: usize = 50;

/// The directory of the OpenAPI documents. Only `export` needs them, so they stay out of the saved settings.
const DOCUMENTS: &str = "connection-documents";

type Servers = BTreeMap<SkillKey, Server>;

#[derive(PartialEq, Eq)]
enum Name {
    Unused,
    /// Exactly these tools are installed, but a restore has lost their connection.
    Orphaned,
}

pub struct Connections<'a> {
    directory: &'a Directory,
    admin: Api,
    runner: &'a LocalRunner<'a>,
    screen: Screen,
    servers: Servers,
    requests: mpsc::Receiver<Request>,
    /// The log position of the last change.
    position: Option<Positions>,
}

pub(super) fn servers_file(data: &Path) -> PathBuf {
    data.join(CONNECTIONS).join("servers.json")
}

fn document_file(data: &Path, name: &SkillKey) -> PathBuf {
    data.join(DOCUMENTS).join(name.as_str())
}

/// Returns the connections of the data directory `data`.
pub fn saved(data: &Path) -> anyhow::Result<Vec<Connected>> {
    let servers: Servers = read_json(&servers_file(data))?.unwrap_or_default();
    let mut connected = Vec::new();
    for (name, server) in servers {
        if let Server::Bridge(file) = server {
            let document = fs::read(document_file(data, &name)).ok();
            connected.push(Connected {
                name,
                file,
                document,
            });
        }
    }
    Ok(connected)
}

impl<'a> Connections<'a> {
    pub fn new(
        directory: &'a Directory,
        plane: &LocalControlPlane,
        runner: &'a LocalRunner<'a>,
        screen: Screen,
    ) -> Result<Self, Failure> {
        make_private(&directory.connections())?;
        let servers = read_json(&servers_file(directory.root())).unwrap_or_else(|error| {
            screen.note("warning", &format!("{error:#}"));
            None
        });
        Ok(Self {
            directory,
            admin: Api::new(&plane.context, Role::Admin.as_str(), ApiTransport::Http)?,
            runner,
            screen,
            servers: servers.unwrap_or_default(),
            requests: plane.connections.attach(),
            position: None,
        })
    }

    pub async fn run(&mut self) -> Infallible {
        if !self.servers.is_empty() {
            self.runner
                .start()
                .unwrap_or_else(|failure| self.screen.failure(&failure));
        }
        // A reply fails only if the client has disconnected.
        while let Some(request) = self.requests.recv().await {
            match request {
                Request::List(reply) => drop(reply.send(self.list())),
                Request::Add(found, caller, reply) => {
                    drop(reply.send(self.add(*found, &caller).await));
                }
                Request::Remove(name, caller, reply) => {
                    drop(reply.send(self.remove(name, &caller).await));
                }
                Request::Release(names, reply) => {
                    if let Err(failure) = self.forget(&names) {
                        self.screen.failure(&failure);
                    }
                    let _ = reply.send(());
                }
            }
        }
        std::future::pending().await
    }

    fn bridge(&self, name: &SkillKey) -> Option<&BridgeFile> {
        match self.servers.get(name)? {
            Server::Bridge(file) => Some(file),
            Server::Functions(_) => None,
        }
    }

    fn list(&self) -> Vec<Summary> {
        let summary = |name: &SkillKey| {
            let file = self.bridge(name)?;
            let url: reqwest::Url = remote(file)?.url.parse().ok()?;
            Some(Summary {
                name: name.clone(),
                origin: url.origin().ascii_serialization(),
                skills: file.skills.iter().map(|it| it.key.clone()).collect(),
            })
        };
        self.servers.keys().filter_map(summary).collect()
    }

    async fn workspace(&self) -> Result<Workspace, Failure> {
        Workspace::fetch(&self.admin, Location::Local, self.position.clone()).await
    }

    async fn add(
        &mut self,
        found: Discovered,
        caller: &Caller,
    ) -> Result<Option<Positions>, Rejection> {
        if self.check_name(&found).await? == Name::Orphaned {
            self.serve(found).await?;
            return Ok(self.position.clone());
        }
        let key = self.directory.development_key();
        for (index, manifest) in found.manifests.iter().enumerate() {
            let signed = ops::keys::sign_manifest(manifest, &key, Validity::default())?;
            let input = json!({
                "skillKey": signed.skill.key, "version": signed.skill.version,
                "artifactDigest": signed.artifact.digest, "manifest": signed,
            });
            match caller.command(OperationName::SkillInstall, &input).await {
                Ok(position) => self.position = position,
                // The earlier parts of a large API are installed, so they must be served and be removable.
                Err(rejection) if index > 0 => {
                    self.serve(found).await?;
                    return Err(rejection);
                }
                Err(rejection) => return Err(rejection),
            }
        }
        self.serve(found).await?;
        Ok(self.position.clone())
    }

    async fn check_name(&self, found: &Discovered) -> Result<Name, Rejection> {
        let name = &found.name;
        if self.servers.len() >= CONNECTIONS_MAX {
            let message = format!("there are already {CONNECTIONS_MAX} connections: remove one");
            return Err(invalid("name", message).into());
        }
        let workspace = self.workspace().await?;
        let is_own = |key: &SkillKey| found.bridge.skills.iter().any(|it| it.key == *key);
        let installed = workspace.skills.iter();
        let installed: Vec<_> = installed
            .filter(|it| it.status == SkillStatus::Installed && is_own(&it.skill_key))
            .collect();
        let is_managed =
            self.servers.contains_key(name) || Record::of(&workspace.bundle).skills().any(is_own);
        // A version is a digest of the address and the tools.
        let is_installed = |skill: &BridgedSkill| {
            installed
                .iter()
                .any(|it| it.skill_key == skill.key && it.version == skill.version)
        };
        match (is_managed, installed.is_empty()) {
            (false, true) => Ok(Name::Unused),
            (false, false) if found.bridge.skills.iter().all(is_installed) => Ok(Name::Orphaned),
            (_, _) => {
                let message = format!("a tool named `{name}` already exists: choose another name");
                Err(invalid("name", message).into())
            }
        }
    }

    async fn serve(&mut self, found: Discovered) -> Result<(), Failure> {
        let mut servers = self.servers.clone();
        servers.insert(found.name.clone(), Server::Bridge(found.bridge));
        if let Some(document) = &found.document {
            let file = document_file(self.directory.root(), &found.name);
            make_private(&file.with_file_name(""))?;
            write_private(&file, document).context("cannot save the API's document")?;
        }
        self.save(servers)?;
        if let Some(secret) = found.secret {
            secret.keep().context("cannot save the credential")?;
        }
        self.runner.run(0, &[found.name]).await;
        Ok(())
    }

    fn save(&mut self, servers: Servers) -> anyhow::Result<()> {
        if servers != self.servers {
            let file = servers_file(self.directory.root());
            write_private_json(&file, &servers)
                .with_context(|| format!("cannot write `{}`", file.display()))?;
            self.servers = servers;
        }
        Ok(())
    }

    async fn remove(
        &mut self,
        name: SkillKey,
        caller: &Caller,
    ) -> Result<Option<Positions>, Rejection> {
        let Some(file) = self.bridge(&name).cloned() else {
            let detail = format!("there is no connection `{name}`");
            return Err(Problem::new(Code::NotFound, detail).into());
        };
        let workspace = self.workspace().await?;
        for skill in &file.skills {
            let is_installed = workspace.skills.iter().any(|it| {
                (&it.skill_key, &it.version, it.status)
                    == (&skill.key, &skill.version, SkillStatus::Installed)
            });
            if is_installed {
                let input = json!({
                    "skillKey": skill.key, "version": skill.version, "disabledBy": caller.principal.id,
                    "reason": "its connection was removed",
                });
                self.position = caller.command(OperationName::SkillDisable, &input).await?;
            }
        }
        self.forget(&[name])?;
        Ok(self.position.clone())
    }

    /// Makes the runner stop the connections, and deletes their credentials.
    fn forget(&mut self, names: &[SkillKey]) -> Result<(), Failure> {
        let remotes = names.iter().filter_map(|it| remote(self.bridge(it)?));
        let secrets: Vec<_> = remotes.flat_map(|it| it.headers.clone()).collect();
        let mut servers = self.servers.clone();
        servers.retain(|name, _| !names.contains(name));
        self.save(servers)?;
        for name in names {
            // Only an API has a document.
            let _ = fs::remove_file(document_file(self.directory.root(), name));
        }
        for (_, setting) in secrets {
            if let Setting::File(secret) = setting {
                fs::remove_file(&secret.file).context("cannot delete a credential")?;
            }
        }
        Ok(())
    }
}

/// Returns the server of a connection. All of its skills have the same one.
fn remote(file: &BridgeFile) -> Option<&Remote> {
    file.skills.first()?.tools.remote()
}
