//! The remote servers that an administrator has connected in the console. They come from a file on this host, so they run
//! whichever version of the project is applied.

use std::{collections::BTreeMap, path::PathBuf};

use client::secrets::read_json;
use contracts::{
    facts::facts_digest,
    ids::SkillKey,
    runner::{Applied, AppliedTool, RecordedTool},
};
use project::tools::skills::Server;

#[derive(Default)]
pub(super) struct Connections {
    pub file: Option<PathBuf>,
    servers: BTreeMap<SkillKey, (RecordedTool, Server)>,
}

impl Connections {
    pub fn new(file: Option<PathBuf>) -> Self {
        Self {
            file,
            ..Self::default()
        }
    }

    /// Keeps the previous servers if the file is invalid.
    pub fn load(&mut self) {
        let Some(file) = &self.file else { return };
        let saved: BTreeMap<SkillKey, Server> = match read_json(file) {
            Ok(saved) => saved.unwrap_or_default(),
            Err(error) => return tracing::warn!("{error:#}"),
        };
        let entries = saved.into_iter();
        let entries = entries.filter_map(|(name, it)| Some((name, (record(&it)?, it))));
        self.servers = entries.collect();
    }

    /// A tool of the project replaces a connection with the same name.
    pub fn add_to(&self, applied: &mut Applied) {
        for (name, (recorded, _)) in &self.servers {
            applied
                .tools
                .entry(name.clone())
                .or_insert_with(|| AppliedTool {
                    recorded: recorded.clone(),
                    installed: [recorded.version.clone()].into(),
                });
        }
    }

    pub fn find(&self, name: &SkillKey, wanted: &RecordedTool) -> Option<&Server> {
        let (recorded, server) = self.servers.get(name)?;
        (recorded == wanted).then_some(server)
    }
}

fn record(server: &Server) -> Option<RecordedTool> {
    let Server::Bridge(file) = server else {
        return None;
    };
    Some(RecordedTool {
        entry: facts_digest(file),
        version: file.skills.first()?.version.clone(),
        skills: file.skills.iter().map(|it| it.key.clone()).collect(),
    })
}
