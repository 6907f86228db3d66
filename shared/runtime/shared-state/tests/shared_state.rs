//! Shared state in a real broker, with the permissions that `broker-config` generates.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::{sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::future::join_all;
use journal::{
    broker::{Durability, ServerConfig, User},
    jetstream::{ConnectOptions, InstallOptions, install},
    layout::StreamCount,
    permissions,
};
use serde_json::{Value, json};
use shared_state::{Cipher, Scope, Store, StoreError};
use testkit::{
    assert_contains,
    nats::{DATA_DIRECTORY, NatsServer, ServerOptions},
    user_client::UserClient,
};
use worker::{Limits, Worker};

const PASSWORD: &str = "password";

/// The real ciphers are tested with their keys. This one only makes each text unique, as they do.
struct Plain(Worker);

impl Cipher for Plain {
    fn seal(&self, value: &Value) -> Result<String, StoreError> {
        let nonce = self.0.shared_entries(Scope::gateway()).unique_id();
        Ok(json!([nonce, value]).to_string())
    }

    fn open(&self, text: &str) -> Result<Option<Value>, StoreError> {
        let parsed = serde_json::from_str::<(String, Value)>(text);
        Ok(parsed.ok().map(|it| it.1))
    }
}

async fn empty_broker() -> NatsServer {
    let user = |name: &str, permissions| User {
        name: name.to_owned(),
        password: PASSWORD.to_owned(),
        permissions,
    };
    let acme = "acme".parse().unwrap();
    let config = ServerConfig {
        listen: "127.0.0.1:0".to_owned(),
        data_directory: DATA_DIRECTORY.to_owned(),
        durability: Durability::Disk,
        encrypts_store: false,
        tls: None,
        users: vec![
            user("installer", permissions::installer("installer")),
            user("gateway", permissions::gateway("gateway")),
            user("worker", permissions::workspace_worker("worker", &acme)),
        ],
        callers: Vec::new(),
    };
    NatsServer::start(ServerOptions {
        config: config.render().replace("listen: \"127.0.0.1:0\"\n", ""),
        sync_always: false,
    })
    .await
}

async fn broker() -> NatsServer {
    let server = empty_broker().await;
    let options = ConnectOptions::new(server.url(), "installer").credentials("installer", PASSWORD);
    install(&options, InstallOptions::new(StreamCount::ONE))
        .await
        .unwrap();
    server
}

async fn store(url: &str, user: &str, scope: Scope) -> Store {
    let worker = Worker::connect(url, user, PASSWORD, Limits::default()).await;
    let worker = worker.unwrap();
    Store::in_broker(&worker, scope, Arc::new(Plain(worker.clone())))
}

async fn replica(url: &str) -> Store {
    store(url, "gateway", Scope::gateway()).await
}

#[tokio::test]
async fn no_update_is_lost_although_replicas_compete_and_the_broker_is_killed() {
    let mut server = broker().await;
    let replicas = [replica(&server.url()).await, replica(&server.url()).await];
    let increment = |count: &mut Option<u32>| *count.insert(count.unwrap_or_default() + 1);
    let count = async |store: &Store| {
        let mut seen = Vec::new();
        for _ in 0..30 {
            seen.push(store.update("count", None, increment).await.unwrap());
        }
        seen
    };
    let [first, _] = &replicas;
    let mut changes = first.changes("count").await.unwrap();
    let crash = async {
        futures::StreamExt::next(&mut changes).await;
        server.kill9().await;
        server.restart().await;
    };
    let (seen, ()) = tokio::join!(join_all(replicas.iter().map(count)), crash);
    let mut seen = seen.concat();
    seen.sort_unstable();
    let total: u32 = first.get("count").await.unwrap().unwrap();
    // A write whose response was lost is repeated if the other replica has already replaced it.
    assert!((60..=62).contains(&total), "{total}");
    seen.dedup();
    assert_eq!(seen.len(), 60);
}

#[tokio::test]
async fn a_folder_lists_neither_deleted_values_nor_locks() {
    let server = broker().await;
    let store = replica(&server.url()).await;
    for key in ["ann/a.key", "ann/b.key", "bob/a.key"] {
        store.put(key, &json!(key)).await.unwrap();
    }
    let _lock = store.lock("ann/a").await.unwrap();
    store.delete("ann/b.key").await.unwrap();
    assert_eq!(store.get::<String>("ann/b.key").await.unwrap(), None);
    assert_eq!(json!(store.names("ann/").await.unwrap()), json!(["a.key"]));
    assert_eq!(json!(store.names("").await.unwrap()), json!(["ann", "bob"]));
}

#[tokio::test]
async fn a_lock_passes_on_only_after_its_unreachable_holder_has_given_it_up() {
    let server = broker().await;
    let relay = testkit::relay::Relay::start(&server.url()).await;
    let held = replica(&relay.url()).await.lock("turn").await.unwrap();
    let other = replica(&server.url()).await;
    relay.stall();
    tokio::select! {
        biased;
        () = held.lost() => {}
        _ = other.lock("turn") => unreachable!("two replicas hold the lock"),
    }
    drop(other.lock("turn").await.unwrap());
    replica(&server.url()).await.lock("turn").await.unwrap();
}

#[tokio::test]
async fn an_unsupported_broker_is_reported_with_its_remedy() {
    let server = empty_broker().await;
    for (scope, remedy) in [
        (Scope::tools("acme"), "controlplane install"),
        (Scope::tools("globex"), "broker-config"),
        (Scope::gateway(), "broker-config"),
    ] {
        let store = store(&server.url(), "worker", scope).await;
        let error = store.check().await.unwrap_err();
        assert!(error.is_unsupported());
        assert_contains(&error.to_string(), remedy);
    }
}

#[tokio::test]
async fn no_user_can_have_an_entry_delivered_unchanged() {
    let server = broker().await;
    for user in ["worker", "gateway"] {
        let inbox = permissions::inbox_prefix(user);
        let mut client = UserClient::connect(&server.url(), user, PASSWORD, &inbox).await;
        for operation in ["DIRECT.GET", "CONSUMER.CREATE", "STREAM.PURGE"] {
            let subject = format!("$JS.API.{operation}.CP_SHARED");
            assert!(!client.may_publish(&subject).await, "{user}: {subject}");
        }
    }
}

/// After a crash, the broker finds a replaced value again once the entry that replaced it has expired.
#[tokio::test]
async fn a_deletion_lasts_as_long_as_its_value_would_have() {
    let server = broker().await;
    let store = replica(&server.url()).await;
    let client = UserClient::connect(&server.url(), "gateway", PASSWORD, "_INBOX_gateway").await;
    for (key, lifetime, header) in [
        ("lasting", None, None),
        ("brief", Some(Duration::from_hours(1)), Some("3600")),
    ] {
        for value in [Some(1), None] {
            store.update(key, lifetime, |it| *it = value).await.unwrap();
        }
        let query = json!({ "last_by_subj": Scope::gateway().entry(key) }).to_string();
        let stored = client
            .request("$JS.API.STREAM.MSG.GET.CP_SHARED", &[], query.into())
            .await;
        let stored: Value = serde_json::from_slice(&stored.unwrap().payload).unwrap();
        let headers = STANDARD
            .decode(stored["message"]["hdrs"].as_str().unwrap())
            .unwrap();
        let headers = String::from_utf8(headers).unwrap();
        assert_eq!(
            headers.lines().find_map(|it| it.strip_prefix("Nats-TTL: ")),
            header
        );
    }
}

#[tokio::test]
async fn a_lease_that_the_broker_never_expires_passes_on() {
    let server = broker().await;
    let store = replica(&server.url()).await;
    store
        .put("turn.lock", &json!("a holder that has died"))
        .await
        .unwrap();
    let _lock = store.lock("turn").await.unwrap();
    assert_eq!(store.get::<String>("turn.lock").await.unwrap(), None);
}
