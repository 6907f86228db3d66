//! The demo scenario, as described by `demo.json` and the files next to it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use client::failure::Failure;
use contracts::{
    ids::{StepId, WorkspaceId},
    manifest::SkillManifest,
    plan::{Status, Verdict},
    task::DeclaredStep,
};
use ops::manifest::read_manifest;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Script {
    #[serde(skip)]
    directory: PathBuf,
    pub workspace_id: WorkspaceId,
    pub publisher: String,
    skills: Vec<PathBuf>,
    worker: WorkerFiles,
    pub intents: Vec<DemoCase>,
    #[serde(skip)]
    pub manifests: Vec<SkillManifest>,
}

#[derive(Debug, Deserialize)]
struct WorkerFiles {
    program: PathBuf,
    requirements: PathBuf,
}

/// An intent and its expected outcome.
#[derive(Debug, Deserialize)]
pub struct DemoCase {
    file: PathBuf,
    pub title: String,
    pub story: String,
    /// The task in which an agent submits the intent.
    pub task: Option<DemoTask>,
    pub expect: Expectation,
    pub votes: Vec<PlannedVote>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Expectation {
    pub status: Status,
    pub verdict: Option<Verdict>,
    pub error_code: Option<String>,
    /// The codes of all findings, in any order.
    pub findings: Option<Vec<String>>,
    /// The steps that ran and were then compensated.
    pub undone: Option<Vec<StepId>>,
}

#[derive(Debug, Deserialize)]
pub struct DemoTask {
    pub request: String,
    pub steps: Vec<DeclaredStep>,
    /// The `uses` and `with` of the call that the agent makes first.
    pub reads: Map<String, Value>,
}

#[derive(Debug, Deserialize)]
pub struct PlannedVote {
    pub step: StepId,
    pub vote: Choice,
    pub note: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Choice {
    Approve,
    Reject,
}

impl DemoCase {
    /// Returns true if the first scripted vote of this case is an approval.
    pub fn is_approved(&self) -> bool {
        let vote = self.votes.first();
        vote.is_some_and(|vote| vote.vote == Choice::Approve)
    }
}

impl Script {
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        let mut script: Self = read_json(&directory.join("demo.json"))?;
        script.directory = directory
            .canonicalize()
            .map_err(|error| Failure::Usage(format!("`{}`: {error}", directory.display())))?;
        for skill in &script.skills {
            script
                .manifests
                .push(read_manifest(&directory.join(skill))?);
        }
        Ok(script)
    }

    /// Returns the entry points that the worker serves.
    pub fn entry_points(&self) -> Vec<String> {
        let entry_points = self
            .manifests
            .iter()
            .map(|manifest| &manifest.skill.entry_point);
        entry_points
            .filter_map(|name| name.strip_prefix("nats:"))
            .map(str::to_owned)
            .collect()
    }

    pub fn worker_program(&self) -> PathBuf {
        self.directory.join(&self.worker.program)
    }

    pub fn worker_requirements(&self) -> PathBuf {
        self.directory.join(&self.worker.requirements)
    }

    /// Returns the request body that submits a demo case's intent.
    pub fn request(&self, case: &DemoCase) -> Result<Map<String, Value>, Failure> {
        read_json(&self.directory.join(&case.file))
    }
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    let text = fs::read_to_string(path).map_err(|error| {
        Failure::Usage(format!(
            "cannot read `{}` ({error}): specify a directory that contains `demo.json`, or omit \
             `--demo-dir` to run the built-in demo",
            path.display()
        ))
    })?;
    serde_json::from_str(&text)
        .map_err(|error| Failure::Usage(format!("`{}` is invalid: {error}", path.display())))
}
