//! Puts executions into the state that a test needs. The control plane has a bundle, a skill, and a worker whose
//! behavior is selected by the step's action.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, Mutex},
};

use contracts::{
    bundle::{Bundle, Trust},
    event::EventName,
    manifest::SkillManifest,
    registry::OperationName,
};
use harness::publisher::{self, Publisher};
pub use harness::requests::installation;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::user_client::{ReceivedMessage, UserClient};
use tokio::{sync::mpsc::UnboundedReceiver, time::Instant};

use crate::support::transports::{Newcomer, PATIENCE, Plane, ROOT, WORKSPACE};

/// The skill that the worker serves. The bundle trusts its publisher.
pub const SKILL: &str = "test.desk";
const LOCAL_SKILL: &str = "test.local";
const PUBLISHER: Publisher = Publisher {
    id: "test",
    provenance: "ci:test/desk",
};

/// Principals in addition to those that `up` creates, with their `user add` options.
const NEWCOMERS: [(&str, &[&str]); 8] = [
    (
        ROOT,
        &["--grant", "workspace.create", "--grant", "workspace.list"],
    ),
    ("reporter", &["--role", "worker"]),
    ("both", &["--role", "submitter", "--role", "approver"]),
    ("alone", &["--role", "submitter", "--role", "operator"]),
    ("viewer", &["--role", "viewer"]),
    ("gone", &["--role", "admin"]),
    ("ada", &["--role", "approver"]),
    ("busy", &["--role", "viewer"]),
];

/// Policies for an approval that expires within seconds, and for one that only a single approver can give.
const POLICIES: &str = r#"
@id("at-once")
@reason("who votes does so at once")
@expires("10s")
permit (principal, action == Action::"runAssisted", resource == SkillAction::"test.desk/soon");

@id("hers-alone")
@reason("one person decides this")
@approvers("principal:ada")
permit (principal, action == Action::"runAssisted", resource == SkillAction::"test.desk/named");
"#;

pub struct Stage {
    pub plane: Plane,
    /// The tokens of steps that will be completed asynchronously, by execution.
    tokens: Arc<Mutex<BTreeMap<String, String>>>,
    _worker: UserClient,
    /// Keeps the worker's questions open.
    _follow_ups: UnboundedReceiver<ReceivedMessage>,
    _notices: TempDir,
}

/// A step that is pending approval.
#[derive(Debug, Clone)]
pub struct Blocked {
    pub execution: String,
    pub run: String,
    pub block: Value,
}

impl Blocked {
    /// Returns an approval of the step that includes the plan hash, the inputs digest and the block ID.
    pub fn approval(&self, by: &str) -> Value {
        json!({
            "executionId": self.execution, "stepId": "only", "approvedBy": by,
            "planHash": self.block["planHash"], "inputsDigest": self.block["inputsDigest"],
            "blockId": self.block["blockId"],
        })
    }
}

impl Stage {
    pub async fn set() -> Self {
        let newcomers = NEWCOMERS.map(|(id, may)| Newcomer {
            workspace: if id == ROOT { "global" } else { WORKSPACE }.to_owned(),
            id: id.to_owned(),
            may,
        });
        // Run a notifier with no destinations, so that notification requests get a response.
        let folder = tempfile::tempdir().unwrap();
        let notices = folder.path().join("notices.json");
        std::fs::write(&notices, r#"{"destinations": {}}"#).unwrap();
        let options = ["--notices", notices.to_str().unwrap()];
        let plane = Plane::open(&options, &newcomers).await;
        let worker = plane.guest("worker", "_INBOX_worker").await;
        let tokens: Arc<Mutex<BTreeMap<String, String>>> = Arc::default();
        let subject = format!("cp.skill.{WORKSPACE}.desk");
        let given = Arc::clone(&tokens);
        worker
            .respond(&subject, move |headers, call| work(&given, headers, call))
            .await;
        worker
            .respond(&format!("{subject}.connections"), |_, request| {
                accept_any_key(request)
            })
            .await;
        let bundle = json!({ "bundle": bundle() });
        plane.admin(OperationName::PolicyActivate, &bundle).await;
        let installation = installation(&manifest("1.0.0"));
        plane
            .admin(OperationName::SkillInstall, &installation)
            .await;
        Self {
            plane,
            tokens,
            _follow_ups: worker.listen(&format!("{subject}.q1")).await,
            _worker: worker,
            _notices: folder,
        }
    }

    /// Submits an intent, and returns `executionId` and `intentId`.
    pub async fn submitted(&self, input: &Value) -> Value {
        self.submitted_by("submitter", input).await
    }

    pub async fn submitted_by(&self, who: &str, input: &Value) -> Value {
        let submit = OperationName::IntentSubmit;
        let reply = self.plane.ask(who, submit, input).await;
        json!({ "executionId": reply.text("executionId"), "intentId": reply.text("intentId") })
    }

    /// Submits an intent and waits for an event. Returns the execution ID and the event.
    pub async fn run_until(&self, who: &str, input: &Value, event: EventName) -> (String, Value) {
        let ids = self.submitted_by(who, input).await;
        let execution = ids["executionId"].as_str().unwrap();
        let event = self.plane.until(WORKSPACE, execution, event).await;
        (execution.to_owned(), event)
    }

    /// Submits a draft, waits for an event, and returns the execution ID.
    pub async fn run_draft(&self, draft: &Value, event: EventName) -> String {
        self.run_until("submitter", &intent(draft), event).await.0
    }

    /// Submits an intent with a manual start, waits for its verdict, and returns `executionId` and `planId`.
    pub async fn verified(&self, mut input: Value) -> Value {
        input["start"] = json!("manual");
        let event = EventName::PlanVerified;
        let (execution, verified) = self.run_until("submitter", &input, event).await;
        json!({ "executionId": execution, "planId": verified["planId"] })
    }

    /// Submits a step that requires approval. Without an action, the step is an echo in `assist` mode.
    pub async fn blocked(&self, action: Option<&str>) -> Blocked {
        self.blocked_for("submitter", action).await
    }

    pub async fn blocked_for(&self, who: &str, action: Option<&str>) -> Blocked {
        let input = match action {
            Some(action) => intent(&desk(action)),
            None => assisted(),
        };
        let (execution, block) = self.run_until(who, &input, EventName::StepBlocked).await;
        Blocked {
            run: format!("{execution}:1"),
            execution,
            block,
        }
    }

    /// Opens a task for `desktop-agent`, and returns `taskId` and `token`.
    pub async fn task(&self) -> Value {
        let input =
            json!({ "agentId": "desktop-agent", "request": "Look after it", "confirm": "host" });
        self.plane
            .ask("agent-host", OperationName::TaskOpen, &input)
            .await
            .ok()
            .clone()
    }

    /// Creates a task with a call that is waiting, and returns the IDs of the task, the execution and the approval request.
    pub async fn waiting_call(&self) -> (Value, String, String) {
        let (task, world) = (self.task().await, &self.plane.world);
        // Another test may have disabled the first version.
        self.plane
            .admin(
                OperationName::SkillInstall,
                &installation(&manifest("9.0.0")),
            )
            .await;
        let words = [
            "--json",
            "intent",
            "submit",
            "Tell them",
            "--draft",
            &desk("tell").to_string(),
        ];
        let submitted = crate::people::users::as_user(
            world,
            "desktop-agent",
            task["token"].as_str().unwrap(),
            &words,
        )
        .json();
        let execution = submitted["executionId"].as_str().unwrap();
        let block = self
            .plane
            .until(WORKSPACE, execution, EventName::StepBlocked)
            .await;
        let block = block["blockId"].as_str().unwrap().to_owned();
        (task["taskId"].clone(), execution.to_owned(), block)
    }

    /// Creates a task with a standing approval, and returns `taskId` and `approvalId`.
    pub async fn standing_approval(&self) -> Value {
        let (task, execution, block) = self.waiting_call().await;
        self.plane
            .world
            .ask(&["execution", "approve", &execution, "--standing", "--yes"]);
        self.plane
            .until(WORKSPACE, &execution, EventName::ExecutionCompleted)
            .await;
        json!({ "taskId": task, "approvalId": block })
    }

    /// Creates an execution that is waiting for the signal `go`.
    pub async fn awaiting_signal(&self) -> String {
        let step = json!({ "id": "only", "uses": "core.signal/wait", "with": { "name": "go" } });
        let then = json!({ "id": "then", "uses": "core.wait/wait", "with": { "ms": 600_000 } });
        let draft = json!({ "steps": [step, then] });
        self.run_draft(&draft, EventName::StepStarted).await
    }

    /// Creates an execution whose step fails, and returns its run ID.
    pub async fn failed(&self) -> String {
        let failed = EventName::ExecutionFailed;
        let execution = self.run_draft(&desk("fail"), failed).await;
        format!("{execution}:1")
    }

    /// Creates an execution and waits for it to complete.
    pub async fn completed(&self) -> String {
        self.run_draft(&echo(), EventName::ExecutionCompleted).await
    }

    /// Creates an execution that is waiting for an external draft, and returns `executionId` and `intentId`.
    pub async fn awaiting_draft(&self) -> Value {
        let words = json!({ "workspaceId": WORKSPACE, "text": "nobody knows how" });
        let ids = self.submitted(&words).await;
        let execution = ids["executionId"].as_str().unwrap();
        let requested = EventName::DraftRequested;
        self.plane.until(WORKSPACE, execution, requested).await;
        ids
    }

    /// Makes a principal's tokens expire, and waits until intake and the projector reject them. Unlike a revocation,
    /// this keeps its broker user.
    pub async fn expire(&self, who: &str) {
        crate::cli::edit_json(self.plane.world.path("principals.json"), |file| {
            let credentials = file["principals"].as_array_mut().unwrap().iter_mut();
            for credential in credentials.filter(|it| it["id"] == who) {
                credential["notAfter"] = json!("2020-01-01T00:00:00.000Z");
            }
        });
        let until = Instant::now() + PATIENCE;
        for operation in [OperationName::ExecutionList, OperationName::ExecutionCancel] {
            while self.plane.ask(who, operation, &json!({})).await.status != 401 {
                assert!(Instant::now() < until, "`{who}` can still authenticate");
            }
        }
    }

    /// Starts a step that its worker accepts for asynchronous completion, and returns a success report for it.
    pub async fn accepted(&self) -> Value {
        let accepted = EventName::StepAccepted;
        self.report(&self.run_draft(&desk("later"), accepted).await)
    }

    /// Starts a step whose worker sends a question, and returns an answer to it.
    pub async fn questioned(&self) -> Value {
        let execution = self
            .run_draft(&desk("asks"), EventName::QuestionAsked)
            .await;
        json!({ "executionId": execution, "questionId": "q1", "response": { "action": "decline" } })
    }

    /// Installs the skill that [`local_call`] uses.
    pub async fn install_local_tools(&self) {
        let mut local = manifest("1.0.0");
        LOCAL_SKILL.clone_into(&mut local.skill.key);
        "caller".clone_into(&mut local.skill.entry_point);
        let signed = publisher::signed(&local);
        self.plane
            .admin(OperationName::SkillInstall, &installation(&signed))
            .await;
    }

    /// Installs a skill with personal accounts, and returns its key.
    pub async fn install_personal_tool(&self) -> &'static str {
        let key = "test.personal";
        let mut personal = json!(manifest("1.0.0"));
        personal["skill"]["key"] = json!(key);
        personal["metadata"]["personalAccounts"] = json!(true);
        let signed = publisher::signed(&serde_json::from_value(personal).unwrap());
        self.plane
            .admin(OperationName::SkillInstall, &installation(&signed))
            .await;
        key
    }

    /// Returns a success report for the last attempt that the worker received.
    pub fn report(&self, execution: &str) -> Value {
        let token = self.tokens.lock().unwrap()[execution].clone();
        json!({
            "executionId": execution, "stepId": "only", "token": token, "outcome": "completed",
            "output": { "done": true },
        })
    }
}

/// Returns the reply of a bridge whose tool takes personal API keys.
pub fn accept_any_key(request: &[u8]) -> Vec<u8> {
    use contracts::connection::{BridgeCommand, BridgeReply, BridgeRequest};
    let reply = match serde_json::from_slice::<BridgeRequest>(request)
        .unwrap()
        .command
    {
        BridgeCommand::Start { .. } => BridgeReply::KeyRequired,
        BridgeCommand::Finish { .. } => BridgeReply::Connected { account: None },
        BridgeCommand::Delete { .. } => BridgeReply::Deleted,
    };
    serde_json::to_vec(&reply).unwrap()
}

/// Returns the worker's response to a call, which depends on the action.
fn work(
    tokens: &Mutex<BTreeMap<String, String>>,
    headers: &[(String, String)],
    call: &[u8],
) -> Vec<u8> {
    let call: Value = serde_json::from_slice(call).unwrap();
    let answer = match call["action"].as_str().unwrap() {
        action @ ("later" | "briefly") => {
            let token = headers.iter().find(|(name, _)| name == "Cp-Token");
            let execution = call["executionId"].as_str().unwrap().to_owned();
            let (_, token) = token.unwrap();
            tokens.lock().unwrap().insert(execution, token.clone());
            let ms = if action == "later" { 3_600_000 } else { 200 };
            json!({ "accepted": { "expiresAfterMs": ms } })
        }
        "asks" => json!({ "question": { "id": "q1", "kind": "elicitation", "request": {} } }),
        "fail" => json!({
            "error": { "code": "SHUT", "message": "the desk is shut", "retryable": false },
        }),
        _ => json!({ "output": {} }),
    };
    answer.to_string().into_bytes()
}

#[must_use]
pub fn intent(draft: &Value) -> Value {
    json!({ "workspaceId": WORKSPACE, "text": "look after it", "draft": draft })
}

#[must_use]
pub fn echo() -> Value {
    json!({ "steps": [
        { "id": "only", "uses": "core.echo/echo", "with": { "message": "hello" } },
    ] })
}

/// Returns an echo intent that requires approval.
#[must_use]
pub fn assisted() -> Value {
    let mut input = intent(&echo());
    input["mode"] = json!("assist");
    input
}

#[must_use]
pub fn desk(action: &str) -> Value {
    json!({ "steps": [
        { "id": "only", "uses": format!("{SKILL}/{action}"), "with": {} },
    ] })
}

/// Returns the default bundle, extended with the skill's policies and trust in the publishers of [`FOREIGN`].
#[must_use]
pub fn bundle() -> Bundle {
    let mut bundle = trusting();
    bundle
        .policies
        .insert("test.cedar".to_owned(), POLICIES.to_owned());
    let trust = FOREIGN["trust"].clone();
    let foreign: Trust = serde_json::from_value(trust).unwrap();
    bundle.trust.publishers.extend(foreign.publishers);
    bundle
}

/// Returns the default bundle, extended to trust the publisher that signs in these tests.
#[must_use]
pub fn trusting() -> Bundle {
    PUBLISHER.trusted_by(policy::defaults::default_bundle())
}

/// Manifests signed by Node.js, most with a single defect, and the trust settings for their publishers.
static FOREIGN: LazyLock<Value> = LazyLock::new(|| {
    let table = include_str!("../../../../../core/skills/tests/skills/foreign/cases.json");

    serde_json::from_str(table).unwrap()
});

/// Returns a request to install the named manifest from [`FOREIGN`].
pub fn foreign(name: &str) -> Value {
    let cases = FOREIGN["cases"].as_array().unwrap();
    let case = cases.iter().find(|case| case["name"] == name);
    let case = case.unwrap_or_else(|| panic!("no manifest named `{name}`"));
    json!({
        "skillKey": case["skillKey"], "version": case["version"],
        "artifactDigest": case["artifactDigest"], "manifest": case["manifest"],
    })
}

#[must_use]
pub fn manifest(version: &str) -> SkillManifest {
    let action = |effect: &str| {
        json!({
            "input": { "type": "object" }, "output": { "type": "object" },
            "effect": effect, "risk": "low",
        })
    };
    let metadata = json!({ "actions": {
        "later": action("read"),
        "briefly": action("read"),
        "asks": action("read"),
        "fail": action("read"),
        "tell": action("external"),
        "soon": action("external"),
        "named": action("external"),
        "delete": action("irreversible"),
    } });
    publisher::signed(&PUBLISHER.manifest(SKILL, version, "desk", &metadata))
}

/// Returns a `call.authorize` request for a read.
#[must_use]
pub fn local_call() -> Value {
    json!({ "skillKey": LOCAL_SKILL, "action": "later", "inputs": {}, "token": client::secrets::random_secret() })
}
