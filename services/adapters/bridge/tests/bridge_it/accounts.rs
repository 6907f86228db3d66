//! Personal accounts, and the store that bridges share. Each `Accounts` value stands for one bridge.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf, sync::Arc, time::Duration};

use axum::http::StatusCode;
use bridge::{
    accounts::{Account, Accounts},
    file::{Setting, Tools},
    http::Api,
    remote::Connection,
    store::Store,
};
use contracts::{canonical::Digest, requester::Requester};
use journal::{
    jetstream::{ConnectOptions, InstallOptions, install},
    layout::StreamCount,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::nats::{NatsServer, ServerOptions};
use worker::{Failure, Limits, Reply, Response, Worker};

use crate::{cli::assert_contains, issuer::Issuer, served::failure};

const FIRST: &str = "01900000-0000-7000-8000-000000000001";
const SECOND: &str = "01900000-0000-7000-8000-000000000002";
const EXPIRED: &str = "CONNECTION_EXPIRED";

struct Tool {
    directory: TempDir,
    issuer: Arc<Issuer>,
    settings: Value,
    /// If present, each bridge is on a host of its own.
    broker: Option<(NatsServer, Worker)>,
}

fn requester(connection: &str) -> Requester {
    let requester = json!({ "principal": "ann", "user": "ann", "connectionId": connection, "session": Digest::of(b"") });
    serde_json::from_value(requester).unwrap()
}

impl Tool {
    async fn new(personal: Value) -> Self {
        let (issuer, url) = Issuer::start().await;
        let headers =
            json!({ "Authorization": "Bearer shared", "X-Key": { "file": "shared.key" } });
        let settings = json!({ "http": {
            "server": { "url": url, "private": true, "personal": personal, "headers": headers },
            "actions": { "echo": { "method": "GET", "path": "/echo" }, "reject": { "method": "GET", "path": "/reject" } },
        } });
        let directory = tempfile::tempdir().unwrap();
        let tool = Self {
            directory,
            issuer,
            settings,
            broker: None,
        };
        tool.set_keys(&["a"]);
        tool
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn set_keys(&self, letters: &[&str]) {
        let keys: Vec<_> = letters.iter().map(|it| it.repeat(32)).collect();
        fs::write(self.path("key"), keys.join("\n")).unwrap();
    }

    fn store(&self) -> Store {
        let Some((_, worker)) = &self.broker else {
            return Store::new(self.path("store"), self.path("key"));
        };
        let host = tempfile::tempdir_in(&self.directory).unwrap().keep();
        let store = Store::new(host, self.path("key"));
        store.share(worker, "demo");
        store
    }

    async fn start_broker(&mut self) {
        let server = NatsServer::start(ServerOptions::default()).await;
        let options = ConnectOptions::new(server.url(), "installer");
        install(&options, InstallOptions::new(StreamCount::ONE))
            .await
            .unwrap();
        let worker = Worker::connect(&server.url(), "worker", "", Limits::default()).await;
        self.broker = Some((server, worker.unwrap()));
    }

    /// Returns a tool whose bridges share a directory, and one whose bridges share only the broker.
    async fn in_both_places(personal: Value) -> [Self; 2] {
        let mut on_hosts = Self::new(personal.clone()).await;
        on_hosts.start_broker().await;
        [Self::new(personal).await, on_hosts]
    }

    fn file(&self, id: &str) -> PathBuf {
        let list = |directory: PathBuf| {
            fs::read_dir(directory)
                .unwrap()
                .map(|it| it.unwrap().path())
        };
        list(self.path("store"))
            .flat_map(list)
            .find(|it| it.extension().unwrap() == id)
            .unwrap()
    }

    fn tools(&self) -> Tools {
        serde_json::from_value(self.settings.clone()).unwrap()
    }

    fn bridge(&self) -> Accounts {
        Accounts::new(&"notes".parse().unwrap(), &self.tools(), &self.store()).unwrap()
    }

    async fn command(&self, user: &str, command: Value) -> Value {
        let request = json!({ "skill": "notes", "user": user, "command": command });
        let reply = self
            .bridge()
            .answer(serde_json::from_value(request).unwrap())
            .await;
        json!(reply)
    }

    async fn start(&self) -> Value {
        self.command(
            "ann",
            json!({ "start": { "redirectUri": "http://127.0.0.1/accounts" } }),
        )
        .await
    }

    /// Starts a sign-in, and returns the proof of its redirect.
    async fn callback(&self, parameters: &str) -> Value {
        let reply = self.start().await;
        let link = reply["signIn"]["url"]
            .as_str()
            .unwrap_or_else(|| panic!("{reply}"));
        let state = link.split('&').find(|it| it.starts_with("state=")).unwrap();
        json!({ "callback": format!("{state}&{parameters}") })
    }

    async fn finish(&self, user: &str, id: &str, proof: &Value) -> String {
        self.command(
            user,
            json!({ "finish": { "connectionId": id, "proof": proof } }),
        )
        .await
        .to_string()
    }

    async fn sign_in(&self, id: &str) {
        let proof = self.callback("code=1").await;
        assert_contains(&self.finish("ann", id, &proof).await, "connected");
    }

    async fn enter_key(&self, user: &str, id: &str) {
        let proof = json!({ "key": format!(" key-of-{user}\n") });
        assert_contains(&self.finish(user, id, &proof).await, "connected");
    }

    async fn delete(&self, id: &str) {
        let reply = self
            .command("ann", json!({ "delete": { "connectionId": id } }))
            .await;
        assert_eq!(reply, "deleted");
    }

    async fn account(&self, id: &str) -> Result<Account, Failure> {
        self.bridge().resolve(Some(&requester(id))).await
    }

    async fn error_code(&self, id: &str) -> String {
        self.account(id).await.err().unwrap().code
    }

    /// Returns a connection whose next request needs a refresh.
    async fn rejected_connection(&self) -> Connection {
        let Ok(Account::Remote(connection)) = self.account(FIRST).await else {
            panic!("not connected")
        };
        connection.invalidate(&connection.credentials().await.unwrap());
        connection
    }

    async fn call(&self, action: &str) -> Response {
        let mut tools = self.tools();
        tools.remove_shared_credential();
        let Tools::Http(api) = tools else {
            panic!("not an API")
        };
        let call = json!({
            "workspace": "demo", "executionId": "e", "runId": "e:1", "stepId": "s", "skill": "notes", "version": "1.0.0",
            "action": action, "attempt": 1, "idempotencyKey": "k", "deadline": "2100-01-01T00:00:00.000Z", "inputs": {},
        });
        let call = serde_json::from_value(call).unwrap();
        let account = self.account(FIRST).await.unwrap();
        Api::new(api)
            .unwrap()
            .call(&call, Duration::from_mins(1), &account)
            .await
    }
}

#[tokio::test]
async fn a_users_key_replaces_every_shared_secret_and_is_masked() {
    for (personal, received) in [
        (
            json!({ "header": "authorization" }),
            json!(["Bearer [REDACTED]", null, null]),
        ),
        (
            json!({ "header": "X-Key", "prefix": "k " }),
            json!([null, "k [REDACTED]", null]),
        ),
        (
            json!({ "query": "key" }),
            json!([null, null, "key=[REDACTED]"]),
        ),
    ] {
        let tool = Tool::new(personal).await;
        assert_eq!(tool.start().await, "keyRequired");
        assert_contains(
            &tool.finish("ann", FIRST, &json!({ "key": "a\nb" })).await,
            "invalid API key",
        );
        tool.enter_key("ann", FIRST).await;
        assert_eq!(
            tool.call("echo").await.reply,
            Reply::Output(json!({ "status": 200, "body": received }))
        );
        assert_eq!(failure(tool.call("reject").await.reply).code, EXPIRED);
        assert!(tool.bridge().resolve(None).await.is_err());
    }
}

#[tokio::test]
async fn a_process_gets_the_key_until_its_settings_change() {
    let mut tool = Tool::new(json!(true)).await;
    let process = json!({ "command": ["notes"], "environment": { "KEY": "shared" }, "personal": { "env": "KEY" } });
    tool.settings = json!({ "mcp": { "server": { "process": process }, "actions": {} } });
    tool.enter_key("ann", FIRST).await;
    let Ok(Account::Process(process, secrets)) = tool.account(FIRST).await else {
        panic!("not connected")
    };
    assert_eq!(
        process.environment["KEY"],
        Setting::Text("key-of-ann".to_owned())
    );
    assert_eq!(secrets.mask("key-of-ann"), "[REDACTED]");
    tool.settings["mcp"]["server"]["process"]["environment"]["HOST"] = json!("other");
    assert_eq!(tool.error_code(FIRST).await, EXPIRED);
}

#[tokio::test]
async fn a_file_is_private_and_valid_only_for_its_user_and_server() {
    let mut tool = Tool::new(json!({ "query": "key" })).await;
    tool.enter_key("ann", FIRST).await;
    tool.enter_key("bob", SECOND).await;
    for path in [tool.path("store"), tool.file(FIRST)] {
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o077, 0);
    }
    fs::copy(tool.file(SECOND), tool.file(FIRST).with_extension(SECOND)).unwrap();
    assert_eq!(tool.error_code(SECOND).await, EXPIRED);
    assert!(tool.account(FIRST).await.is_ok());
    tool.settings["http"]["server"]["url"] = json!("http://other.invalid");
    assert_eq!(tool.error_code(FIRST).await, EXPIRED);
}

#[tokio::test]
async fn keys_rotate_and_a_missing_or_wrong_key_expires_nothing() {
    for tool in Tool::in_both_places(json!({ "query": "key" })).await {
        tool.enter_key("ann", FIRST).await;
        fs::remove_file(tool.path("key")).unwrap();
        assert_eq!(tool.error_code(FIRST).await, "CREDENTIALS_UNAVAILABLE");
        tool.set_keys(&["b"]);
        assert_eq!(tool.error_code(FIRST).await, "CREDENTIALS_UNAVAILABLE");
        tool.set_keys(&["b", "a"]);
        assert_eq!(tool.store().rotate().await.unwrap(), Some(1));
        tool.set_keys(&["b"]);
        assert!(tool.account(FIRST).await.is_ok());
        // If the key is lost, the user can connect again.
        tool.set_keys(&["c"]);
        tool.enter_key("ann", SECOND).await;
        tool.delete(FIRST).await;
        assert!(tool.account(SECOND).await.is_ok());
    }
}

#[tokio::test]
async fn a_credential_moves_to_the_broker_when_its_host_uses_it() {
    let mut tool = Tool::new(json!({ "query": "key" })).await;
    tool.enter_key("ann", FIRST).await;
    tool.enter_key("bob", SECOND).await;
    let (store, file) = (tool.store(), tool.file(FIRST));
    tool.start_broker().await;
    assert_eq!(tool.error_code(FIRST).await, EXPIRED);
    store.share(&tool.broker.as_ref().unwrap().1, "demo");
    let upgraded = Accounts::new(&"notes".parse().unwrap(), &tool.tools(), &store).unwrap();
    assert!(upgraded.resolve(Some(&requester(FIRST))).await.is_ok());
    assert!(tool.account(FIRST).await.is_ok());
    assert!(!file.exists() && tool.file(SECOND).exists());

    // An outage must not ask the user to connect again.
    tool.broker.as_ref().unwrap().0.kill9().await;
    assert_eq!(tool.error_code(FIRST).await, "CREDENTIALS_UNAVAILABLE");
}

#[tokio::test]
async fn a_sign_in_works_once_for_its_user_and_issuer() {
    let tool = Tool::new(json!(true)).await;
    let mut proofs = Vec::new();
    for parameters in [
        "code=1",
        "code=1",
        "code=1&iss=other",
        "error=access_denied",
        "",
    ] {
        proofs.push(tool.callback(parameters).await);
    }
    for (user, id, index, expected) in [
        ("ann", FIRST, 0, "has expired"),
        ("bob", FIRST, 1, "another user"),
        ("ann", FIRST, 1, "connected"),
        ("ann", FIRST, 1, "connected"),
        ("ann", SECOND, 1, "already used"),
        ("ann", SECOND, 2, "not from the expected"),
        ("ann", SECOND, 3, "access_denied"),
        ("ann", SECOND, 4, "no authorization code"),
    ] {
        assert_contains(&tool.finish(user, id, &proofs[index]).await, expected);
    }
    assert_eq!(tool.issuer.requests(), ["register", "code"]);
}

#[tokio::test]
async fn unsafe_authorization_servers_are_rejected() {
    for (field, value, expected) in [
        (
            "authorization_endpoint",
            json!("javascript:void(0)"),
            "invalid sign-in URL",
        ),
        ("code_challenge_methods_supported", json!(["plain"]), "PKCE"),
        ("registration_endpoint", json!(null), "signIn.clientId"),
    ] {
        let tool = Tool::new(json!(true)).await;
        tool.issuer.metadata.lock().unwrap()[field] = value;
        assert_contains(&tool.start().await.to_string(), expected);
    }
    let mut tool = Tool::new(json!(true)).await;
    let server = &mut tool.settings["http"]["server"];
    *server = json!({ "url": "http://api.invalid", "personal": true, "signIn": { "issuer": server["url"] } });
    assert_contains(&tool.start().await.to_string(), "private network");
}

#[tokio::test]
async fn a_cancelled_refresh_is_stored_and_not_repeated_by_another_bridge() {
    for tool in Tool::in_both_places(json!(true)).await {
        tool.sign_in(FIRST).await;
        let cancelled = tool.rejected_connection().await;
        let other = tool.rejected_connection().await;
        let gate = tool.issuer.gate.write().await;
        tokio::select! {
            _ = cancelled.credentials() => panic!("the refresh did not wait"),
            () = tool.issuer.refresh_started.notified() => {}
        }
        let (renewed, ()) = tokio::join!(other.credentials(), async { drop(gate) });
        assert_eq!(renewed.unwrap().headers["authorization"], "Bearer access-2");
        assert_eq!(tool.issuer.requests(), ["register", "code", "refresh-1"]);
    }
}

#[tokio::test]
async fn a_refresh_does_not_undo_a_deletion() {
    for tool in Tool::in_both_places(json!(true)).await {
        tool.sign_in(FIRST).await;
        let connection = tool.rejected_connection().await;
        let gate = tool.issuer.gate.write().await;
        let refresh = tokio::spawn(async move { connection.credentials().await.is_ok() });
        tool.issuer.refresh_started.notified().await;
        tokio::join!(tool.delete(FIRST), async { drop(gate) });
        assert!(refresh.await.unwrap());
        assert_eq!(tool.error_code(FIRST).await, EXPIRED);
        assert_eq!(tool.issuer.requests()[3..], ["revoke refresh-2"]);
    }
}

#[tokio::test]
async fn only_the_last_connection_to_an_account_is_revoked() {
    for tool in Tool::in_both_places(json!(true)).await {
        tool.sign_in(FIRST).await;
        tool.sign_in(SECOND).await;
        for id in [FIRST, SECOND, SECOND] {
            tool.delete(id).await;
        }
        assert_eq!(tool.issuer.requests()[3..], ["revoke refresh-2"]);
    }
}

#[tokio::test]
async fn an_outage_waits_and_only_a_rejected_grant_expires() {
    let tool = Tool::new(json!(true)).await;
    tool.sign_in(FIRST).await;
    let rejection =
        json!({ "error": "invalid_grant", "error_description": "refresh-3 is revoked" });
    for (response, code, waits) in [
        (
            Some((StatusCode::BAD_GATEWAY, json!({}))),
            "CREDENTIALS_UNAVAILABLE",
            true,
        ),
        (None, "API_REFUSED", false),
        (Some((StatusCode::OK, rejection)), EXPIRED, false),
        (None, EXPIRED, false),
    ] {
        *tool.issuer.failure.lock().unwrap() = response;
        let response = tool.call("reject").await;
        assert_eq!(response.unavailable.is_some(), waits);
        let failure = failure(response.reply);
        assert_eq!(failure.code, code);
        assert!(!failure.message.contains("refresh-3"));
    }
    assert_eq!(
        tool.issuer.requests()[2..],
        ["refresh-1", "refresh-1", "refresh-3"]
    );
}
