//! The bridges of the tools that were connected in the console. The data directory has the settings of each.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::ids::SkillKey;
use futures::future::join_all;
use project::tools::skills::Server;
use terminal::screen::Screen;
use tokio::{
    process::Command,
    time::{Instant, timeout_at},
};

use crate::up::{
    bridges,
    child::{ChildSpec, Children, current_executable},
    directory::{Directory, make_private},
    readiness::ReadinessCheck,
};

/// What a bridge logs once its server has started and it receives calls.
const SUBSCRIBED: &str = "worker::serve: serving";

/// How long the startup or an edit waits for the servers. Calls wait for one that takes longer.
const WAIT_MAX: Duration = Duration::from_secs(30);

type ServerMap = BTreeMap<SkillKey, Server>;

pub struct Servers<'a> {
    directory: &'a Directory,
    /// Where `saved` is stored.
    file: PathBuf,
    /// The origin of each server's group. It has no processes itself.
    parent: Children,
    saved: ServerMap,
    running: BTreeMap<SkillKey, Children>,
}

impl<'a> Servers<'a> {
    pub fn load(directory: &'a Directory, parent: Children) -> Self {
        let file = directory.connections().join("servers.json");
        let saved = read_json(&file).unwrap_or_else(|error| {
            parent.screen().note("warning", &format!("{error:#}"));
            None
        });
        Self {
            directory,
            file,
            parent,
            saved: saved.unwrap_or_default(),
            running: BTreeMap::new(),
        }
    }

    pub fn screen(&self) -> Screen {
        self.parent.screen()
    }

    pub const fn saved(&self) -> &ServerMap {
        &self.saved
    }

    pub fn save(&mut self, servers: &ServerMap) -> Result<(), Failure> {
        if *servers != self.saved {
            let file = &self.file;
            make_private(&file.with_file_name(""))?;
            write_private_json(file, servers)
                .with_context(|| format!("cannot write `{}`", file.display()))?;
            self.saved.clone_from(servers);
        }
        Ok(())
    }

    pub async fn stop_replaced(&mut self, wanted: &ServerMap) {
        let is_replaced =
            |name: &SkillKey, _: &mut Children| wanted.get(name) != self.saved.get(name);
        join_all(
            self.running
                .extract_if(.., is_replaced)
                .map(|it| it.1.stop()),
        )
        .await;
    }

    /// Starts the saved servers that are not running. One that fails is restarted like any other child.
    pub async fn start_saved(&mut self) {
        let screen = self.parent.screen();
        let mut started = Vec::new();
        for (name, server) in self
            .saved
            .iter()
            .filter(|it| !self.running.contains_key(it.0))
        {
            match self.start(name, server) {
                Ok(group) => started.push((name.clone(), group)),
                Err(failure) => screen.failure(&failure),
            }
        }
        let names: Vec<_> = started.iter().map(|it| it.0.clone()).collect();
        self.running.extend(started);
        let deadline = Instant::now() + WAIT_MAX;
        for name in &names {
            for child in self
                .running
                .get(name)
                .map(Children::others)
                .unwrap_or_default()
            {
                match timeout_at(deadline, child.ready()).await {
                    Ok(ready) => ready.unwrap_or_else(|failure| screen.failure(&failure)),
                    Err(_) => screen.note(
                        "warning",
                        &format!("`{name}` is still starting, and its calls wait"),
                    ),
                }
            }
        }
    }

    fn start(&self, name: &SkillKey, server: &Server) -> Result<Children, Failure> {
        let Server::Bridge(bridge) = server else {
            return Err(Failure::Unsuccessful(format!(
                "the connection `{name}` has no server"
            )));
        };
        let label = format!("connection-{name}");
        let file = self.directory.run().join(format!("{label}.bridge.json"));
        write_private_json(&file, bridge)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
        let context = self.directory.context();
        let kind = bridges::kind(bridge);
        let program = current_executable()?;
        let spec = ChildSpec::new(
            self.directory,
            &label,
            ReadinessCheck::Logged(SUBSCRIBED),
            move || {
                let mut command = Command::new(&program);
                command
                    .arg("--context")
                    .arg(&context)
                    .args(["bridge", kind])
                    .arg(&file);
                command
            },
        );
        let mut group = self.parent.new_group();
        group.enable_restarts()?;
        group.start_other(spec);
        Ok(group)
    }

    pub async fn stop(self) {
        join_all(self.running.into_values().map(Children::stop)).await;
    }
}
