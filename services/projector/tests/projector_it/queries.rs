//! Common queries against a projector, and access to the fields of its responses.

use std::path::Path;

use contracts::{ids::ExecutionId, position::Positions};
use policy::defaults::default_bundle;
use serde_json::Value;
use sqlx::{Connection as _, SqliteConnection};

use super::{
    in_process::{Caller, Feed, Projector, World},
    story::Story,
};

impl World {
    /// Creates a world in which the default policy is active.
    pub async fn with_policy() -> Self {
        let world = Self::new();
        world.story.activate(&default_bundle()).await;
        world
    }

    pub async fn other_workspace_with_policy(&self) -> Story {
        let other = self.other_workspace();
        other.activate(&default_bundle()).await;
        other
    }

    /// Starts a projector, and returns it with a client for one caller.
    pub async fn projector_for(&self, name: &'static str) -> (Projector, Caller) {
        let projector = self.projector().await;
        let caller = projector.caller(name);
        (projector, caller)
    }
}

impl Caller {
    /// Lists the executions once the read model has caught up with the log.
    pub async fn list(&self, story: &Story) -> Value {
        self.list_at(&story.end().await).await
    }

    /// Lists the executions once the read model has reached a position.
    pub async fn list_at(&self, position: &Positions) -> Value {
        self.ok(&format!("/v1/executions?atLeast={position}")).await
    }

    /// Opens the feed of an execution at its first event.
    pub async fn events(&self, id: ExecutionId) -> Feed {
        self.watch(&id.to_string(), None).await
    }

    /// Checks that a request fails with this status and error code, and returns the problem.
    pub async fn get_fails(&self, path: &str, status: u16, code: &str) -> Value {
        let (actual, problem) = self.get(path).await;
        let actual = (actual, problem["code"].as_str());
        assert_eq!(actual, (status, Some(code)), "{path}: {problem:#}");
        problem
    }

    pub async fn post_ok(&self, operation: &str, input: &Value) -> Value {
        let (status, body) = self.post(operation, input).await;
        assert_eq!(status, 200, "{operation}: {body:#}");
        body
    }

    /// Follows `nextCursor` and returns all pages. Leaves the cursor of the last page in `input`.
    pub async fn pages(&self, operation: &str, input: &mut Value) -> Vec<Value> {
        let mut pages = Vec::new();
        loop {
            let page = self.post_ok(operation, input).await;
            let next = page.get("nextCursor").cloned();
            pages.push(page);
            let Some(next) = next else { return pages };
            input["cursor"] = next;
        }
    }
}

#[track_caller]
pub fn items(list: &Value) -> &[Value] {
    list["items"].as_array().unwrap()
}

#[track_caller]
pub fn text(object: &Value, field: &str) -> String {
    object[field].as_str().unwrap().to_owned()
}

/// Returns one string field of each item in a list.
pub fn column(list: &Value, field: &str) -> Vec<String> {
    items(list).iter().map(|item| text(item, field)).collect()
}

pub fn execution_ids(list: &Value) -> Vec<String> {
    column(list, "executionId")
}

/// Returns the sorted paths of a problem's findings.
pub fn finding_paths(problem: &Value) -> Vec<String> {
    let findings = problem["findings"].as_array().unwrap();
    let mut paths: Vec<_> = findings.iter().map(|it| text(it, "path")).collect();
    paths.sort_unstable();
    paths
}

/// Opens a read model directly.
pub async fn connect(database: &Path) -> SqliteConnection {
    let url = format!("sqlite://{}?mode=rwc", database.display());
    SqliteConnection::connect(&url).await.unwrap()
}
