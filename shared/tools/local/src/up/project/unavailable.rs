//! The tools that could not be used when a project was first applied. The others run without them.
//!
//! Such a tool is not started again automatically, because a server that hangs would delay every edit. It is added like a
//! new one once `check` has listed its tools, its missing secret exists, or its entry has changed.

use std::{collections::BTreeMap, path::Path};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::ids::SkillKey;
use project::{
    loaded::{Project, Unavailable},
    tools::Entry,
};
use terminal::screen::Screen;

use super::pinning;

const FILE: &str = "project-unavailable.json";

/// Lists the tools of each new server, and sets aside those that fail. Fails if no tool remains.
pub async fn pin_available(project: &mut Project, screen: Screen) -> Result<(), Failure> {
    let mut failures = pinning::pin_each(project, pinning::Which::Unpinned, screen).await?;
    for entry in project.entries().filter(Entry::is_pinned) {
        if let Some(failure) = missing_setting(project, entry) {
            failures.insert(entry.name.clone(), failure);
        }
    }
    let servers = project.entries().filter(|it| !it.is_reply_tool()).count();
    if !failures.is_empty() && failures.len() == servers {
        return Err(pinning::combine(failures.into_values()));
    }
    for (name, failure) in failures {
        project.set_aside(&name, failure.chain());
    }
    Ok(())
}

/// Sets aside the tools that are still as they were when they failed.
pub fn recall(project: &mut Project, data: &Path) {
    for (name, earlier) in read(data) {
        let entry = project
            .entries()
            .find(|it| *it.name == name && it.digest() == earlier.entry);
        let error = match entry {
            Some(entry) if entry.is_pinned() => {
                missing_setting(project, entry).map(|it| it.chain())
            }
            Some(_) => Some(earlier.error),
            None => None,
        };
        if let Some(error) = error {
            project.set_aside(&name, error);
        }
    }
}

pub fn save(project: &Project, data: &Path) -> anyhow::Result<()> {
    let file = data.join(FILE);
    if project.unavailable.is_empty() && !file.exists() {
        return Ok(());
    }
    write_private_json(&file, &project.unavailable).context("cannot save the unavailable tools")
}

pub fn describe(project: &Project) -> Vec<String> {
    project.unavailable.iter().map(describe_one).collect()
}

/// Describes the tools that the control plane in `data` runs without.
pub fn saved_problems(data: &Path) -> BTreeMap<SkillKey, String> {
    let saved = read(data);
    saved
        .iter()
        .map(|it| (it.0.clone(), describe_one(it)))
        .collect()
}

fn describe_one((name, tool): (&SkillKey, &Unavailable)) -> String {
    format!(
        "`{name}` is unavailable: fix it, and run `controlplane check`\n{}",
        tool.error
    )
}

fn read(data: &Path) -> BTreeMap<SkillKey, Unavailable> {
    read_json(&data.join(FILE))
        .ok()
        .flatten()
        .unwrap_or_default()
}

/// Reports a missing variable, secret or directory. An error in the entry itself is left to the plan.
fn missing_setting(project: &Project, entry: Entry<'_>) -> Option<Failure> {
    if !entry.has_server() {
        return None;
    }
    let problem = entry.server(&entry.skills().ok()?).err()?;
    Some(project.source.failure(&[problem]))
}
