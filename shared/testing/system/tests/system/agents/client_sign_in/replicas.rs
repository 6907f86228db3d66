//! A sign-in belongs to the control plane, and not to the gateway that issued it.

use std::{fs, path::Path};

use auth::{
    principals::token_hash,
    seal::{Purpose, Seal},
    secret::Secret,
};
use contracts::canonical::Digest;
use harness::world::{World, command};
use serde_json::json;
use testkit::{process::Process, time::poll};

use super::{Client, VERIFIER, assert_challenge, body, send, text};

/// Starts another gateway beside the one in `up`, and returns a client of it.
async fn replica(world: &World, client: &Client) -> (Process, Client) {
    replica_with_key(world, client, &world.data().join("secrets/sessions.key")).await
}

async fn replica_with_key(world: &World, client: &Client, key: &Path) -> (Process, Client) {
    let secret = |name: &str| world.data().join("secrets").join(name);
    let mut gateway = command(&["service", "gateway", "--listen", "0", "--url", &client.url]);
    gateway
        .env("CONTROL_PLANE_NATS_URL", world.context_field("/natsUrl"))
        .env(
            "CONTROL_PLANE_NATS_PASSWORD_FILE",
            secret("gateway.password"),
        )
        .env("CONTROL_PLANE_SESSION_KEY_FILE", key)
        .env("CONTROL_PLANE_ADDRESS_FILE", world.path("gateway.address"));
    let process = Process::spawn("gateway", gateway, &world.path("gateway.log"));
    process.line("the gateway is running").await;
    let address = fs::read_to_string(world.path("gateway.address")).unwrap();
    let client = Client {
        http: client.http.clone(),
        url: format!("http://{}", address.trim()),
        id: client.id.clone(),
    };
    (process, client)
}

#[tokio::test]
async fn any_gateway_continues_a_sign_in() {
    let world = World::up().await;
    let first = Client::register(&world).await;
    let (process, second) = replica(&world, &first).await;
    assert_eq!(send(second.get("/readyz")).await.status(), 200);

    let prompt = body(second.get(&second.consent_path(&[]))).await;
    let waiting = second.get(&format!("/oauth/consent/{}", text(&prompt, "ticket")));
    let waiting = tokio::spawn(body(waiting));
    let allow = first.post(&format!("/oauth/consent/{}", text(&prompt, "code")));
    let user = super::token_of(&world, "submitter");
    assert_eq!(send(allow.bearer_auth(&user)).await.status(), 200);
    let tokens = second.redeem(&waiting.await.unwrap(), VERIFIER).await;
    let (one, other) = tokio::join!(first.refresh(&tokens), second.refresh(&tokens));
    assert_eq!(second.list_tools(&one).await.status(), 200);

    process.kill9().await;
    assert_eq!(first.list_tools(&other).await.status(), 200);
    // The first token stays valid until 32 others have been replaced.
    let mut latest = other;
    for _ in 0..32 {
        latest = first.refresh(&latest).await;
    }
    let (_process, third) = replica(&world, &first).await;
    assert_eq!(third.list_tools(&latest).await.status(), 200);
    assert_eq!(third.refresh(&tokens).await["error"], "invalid_grant");
    assert_challenge(&first.list_tools(&latest).await, "revoked");
}

#[tokio::test]
async fn a_gateway_with_another_session_key_is_reported_and_signs_nobody_out() {
    let world = World::up().await;
    let first = Client::register(&world).await;
    let prompt = body(first.get(&first.consent_path(&[]))).await;
    let waiting = first.get(&format!("/oauth/consent/{}", text(&prompt, "ticket")));
    let waiting = tokio::spawn(body(waiting));
    let allow = first.post(&format!("/oauth/consent/{}", text(&prompt, "code")));
    send(allow.bearer_auth(super::token_of(&world, "submitter"))).await;
    let tokens = first.redeem(&waiting.await.unwrap(), VERIFIER).await;

    let key = world.path("other.key");
    fs::write(&key, "2".repeat(64)).unwrap();
    let (process, second) = replica_with_key(&world, &first, &key).await;
    assert_eq!(second.list_tools(&tokens).await.status(), 503);
    assert_eq!(
        second.refresh(&tokens).await["error"],
        "temporarily_unavailable"
    );
    assert_eq!(send(second.get("/readyz")).await.status(), 503);
    let problem = world.ask(&["status"])["services"][0]["text"].to_string();
    assert!(
        problem.contains("the gateway on") && problem.contains("another session key"),
        "{problem}"
    );
    assert_eq!(first.list_tools(&tokens).await.status(), 200);

    process.term();
    poll("the gateway leaves", async || {
        world.ask(&["status"])["services"] == json!([])
    })
    .await;
}

#[tokio::test]
async fn a_sign_in_of_an_earlier_release_outlasts_a_new_store_and_is_in_no_backup() {
    let mut world = World::up().await;
    let user = super::token_of(&world, "submitter");
    let workspace = world.context_field("/workspace");
    world.stop().await;
    let secrets = world.data().join("secrets");
    let (id, now) = (Digest::of(b"sign-in"), testkit::time::now());
    let sign_in = json!({
        "id": id, "clientId": id, "client": "Editor", "destination": "localhost", "skill": null,
        "user": { "id": "submitter", "workspace": workspace, "credential": token_hash(&user) },
        "generation": 3, "refreshedAt": now,
    });
    let file = secrets.join("client-sign-ins.json");
    fs::write(&file, json!([sign_in]).to_string()).unwrap();
    let key = Secret::new(&fs::read_to_string(secrets.join("sessions.key")).unwrap());
    let claims = json!({ "sign_in": id, "generation": 3, "issued_at": now });
    let sealed = Seal::parse(&key)
        .unwrap()
        .seal(Purpose::RefreshToken, &claims, [1; 32]);
    let tokens = json!({ "refresh_token": format!("cpr_{}", sealed.unwrap()) });

    world.again().await;
    assert!(!file.exists());
    let tokens = Client::register(&world).await.refresh(&tokens).await;
    world.ask(&["backup", &world.scratch("backup")]);
    world.stop().await;
    let store_key = world.scratch("store.key");
    fs::write(&store_key, "1".repeat(64)).unwrap();
    world.again_with(&["--store-key", &store_key]).await;
    let client = Client::register(&world).await;
    assert_eq!(client.list_tools(&tokens).await.status(), 200);
    for entry in fs::read_dir(world.scratch("backup")).unwrap() {
        let name = entry.unwrap().file_name();
        assert!(!name.to_str().unwrap().contains("SHARED"), "{name:?}");
    }
}
