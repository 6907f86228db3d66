//! An MCP server that fails in various ways, running as a child process of the bridge.

use std::{fs, path::Path, time::Duration};

use bridge::{
    file::{McpServer, Process, Tools},
    mcp::import,
};
use serde_json::json;
use tempfile::TempDir;
use worker::{Failure, Reply};

use crate::{
    served::{Served, failure},
    world::directory,
};

pub fn script() -> String {
    testkit::package_path("tests/bridge_it/server.sh")
}

/// The faulty server. Its tools are imported before they misbehave.
struct Faulty {
    served: Served,
    directory: TempDir,
}

impl Faulty {
    async fn attached() -> Self {
        let directory = directory();
        let calls = directory.path().join("calls");
        let command = ["sh", &script(), calls.to_str().unwrap()];
        let server = McpServer::Process(Process {
            project: None,
            command: command.map(str::to_owned).into(),
            directory: None,
            personal: bridge::file::Personal::default(),
            environment: std::collections::BTreeMap::new(),
            embedded_secrets: Vec::new(),
            roots: Vec::new(),
        });
        let offered = import::discover(server, import::Timeouts::default())
            .await
            .unwrap();
        assert!(offered.discovered.skipped.is_empty(), "{offered:?}");
        let Tools::Mcp(mut tools) = offered.discovered.tools else {
            panic!("not an MCP server");
        };
        // These tests make concurrent calls.
        for action in tools.actions.values_mut() {
            assert_eq!(action.exclusive, !action.reads_only, "{action:?}");
            action.exclusive = false;
        }
        Self {
            served: Served::with(Tools::Mcp(tools)).await,
            directory,
        }
    }

    /// Returns the calls that the server started.
    fn calls(&self) -> Vec<String> {
        calls(&self.directory.path().join("calls"))
    }

    /// Checks that the next call succeeds, regardless of what the previous one did to the server.
    async fn still_works(self, calls: &[&str]) {
        assert_eq!(self.served.call("works").await, text("done"));
        assert_eq!(self.calls(), [calls, &["works"]].concat());
        self.served.done().await;
    }
}

pub fn calls(file: &Path) -> Vec<String> {
    let lines = fs::read_to_string(file).unwrap_or_default();
    lines.lines().map(str::to_owned).collect()
}

fn text(text: &str) -> Reply {
    Reply::Output(json!({ "text": text }))
}

#[tokio::test]
async fn a_hanging_tool_has_an_unknown_outcome_and_blocks_no_other_call() {
    let faulty = Faulty::attached().await;
    let served = &faulty.served;
    let (hung, worked) = tokio::join!(
        served.call_within("hangs", Duration::from_secs(3)),
        served.call("works")
    );
    assert_eq!(worked, text("done"));
    let expected = Failure::in_doubt(
        "TOOL_TIMEOUT",
        "the tool did not respond within the step's `timeoutMs`",
    );
    assert_eq!(failure(hung), expected);
    faulty.still_works(&["hangs", "works", "cancelled"]).await;
}

#[tokio::test]
async fn a_server_crash_during_a_call_gives_an_unknown_outcome_and_a_restart() {
    let faulty = Faulty::attached().await;
    let died = faulty.served.failure("dies").await;
    assert!(died.may_have_been_done && died.retryable, "{died:?}");
    assert_eq!(died.code, "TOOL_BROKE_OFF");
    faulty.still_works(&["dies"]).await;
}

#[tokio::test]
async fn a_tool_that_differs_from_its_signed_definition_is_not_called() {
    let faulty = Faulty::attached().await;
    assert_eq!(faulty.served.call("changes").await, text("done"));
    let changed = faulty.served.failure("works").await;
    assert_eq!(changed.code, "TOOL_CHANGED");
    assert!(
        !changed.may_have_been_done && !changed.retryable,
        "{changed:?}"
    );
    let next = "`controlplane skill import mcp`";
    assert!(changed.message.contains(next), "{changed:?}");
    assert_eq!(faulty.calls(), ["changes"]);
    faulty.served.done().await;
}

#[tokio::test]
async fn an_oversized_response_is_cut_off_and_the_outcome_is_unknown() {
    let faulty = Faulty::attached().await;
    let flooded = faulty.served.failure("floods").await;
    assert_eq!(flooded.code, "OUTPUT_TOO_LARGE");
    assert!(
        flooded.may_have_been_done && !flooded.retryable,
        "{flooded:?}"
    );
    faulty.still_works(&["floods"]).await;
}

#[tokio::test]
async fn requests_for_user_or_model_input_are_declined_and_the_call_continues() {
    let faulty = Faulty::attached().await;
    let reply = faulty.served.call("asks").await;
    assert_eq!(reply, text("person: no, model: no"));
    faulty.still_works(&["asks"]).await;
}

#[tokio::test]
async fn a_tool_error_has_an_unknown_outcome_and_includes_the_message() {
    let faulty = Faulty::attached().await;
    let failed = faulty.served.failure("fails").await;
    let expected = Failure {
        retryable: false,
        ..Failure::in_doubt("TOOL_FAILED", "the disk is full")
    };
    assert_eq!(failed, expected);
    faulty.still_works(&["fails"]).await;
}

#[tokio::test]
async fn an_import_reports_the_last_output_of_a_server_that_exits() {
    let server = json!({ "process": { "command": ["sh", "-c", "echo NOTES_DIR is not set >&2"] } });
    let imported = import::discover(
        serde_json::from_value(server).unwrap(),
        import::Timeouts::default(),
    )
    .await;
    testkit::assert_contains(&imported.unwrap_err().to_string(), "NOTES_DIR is not set");
}
