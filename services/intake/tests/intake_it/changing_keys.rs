//! Changes to keys and identity providers while intake is running.

use std::{sync::Arc, time::Duration};

use axum::{Router, routing::get};
use contracts::problem::Code;
use edge::http::{
    server::{self, ConnectionLimits},
    tls::{Files, Tls},
};
use serde_json::{Value, json};
use testkit::{
    authority::{Authority, Certificate},
    issuer::{KeyServer, SigningKey, key_set},
};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::{
    caller,
    gate::{Gate, ISSUER, claims, provider, replace, with},
};

#[tokio::test]
async fn keys_rotate_without_a_restart_and_stay_cached_when_a_fetch_fails() {
    let [old, new] = [SigningKey::ed25519("old", 1), SigningKey::ed25519("new", 2)];
    let server = KeyServer::start(&key_set([&old])).await;
    let keys = json!({ "url": server.url(), "refetchSeconds": 1, "maxAgeSeconds": 1 });
    let gate = Gate::open(&json!([provider("kc", ISSUER, &keys)])).await;
    let (with_old, with_new) = (old.token(&claims()), new.token(&claims()));
    gate.submit(&with_old).await.ok();
    gate.refuses("too early", &with_new, "unknown key").await;

    // Both keys are valid while both are published.
    server.serve_keys(&key_set([&old, &new]));
    gate.until(&with_new, 201).await;
    gate.submit(&with_old).await.ok();

    // An unusable response leaves the cached keys unchanged.
    let large = format!("{{\"keys\":[],\"pad\":\"{}\"}}", "x".repeat(300 * 1024));
    let elsewhere = format!("location: http://{}/other\r\n", server.address);
    for (status, headers, body) in [
        ("500 Internal Server Error", "", ""),
        ("302 Found", elsewhere.as_str(), ""),
        ("200 OK", "", "{\"keys\": 7}"),
        ("200 OK", "", large.as_str()),
    ] {
        let asked = server.request_count();
        server.respond_with(status, headers, body);
        let unknown = SigningKey::ed25519("unknown", 3).token(&claims());
        while server.request_count() == asked {
            let answer = gate.submit(&unknown).await;
            assert!(matches!(answer.status, 401 | 503), "{answer:#?}");
        }
        // An unknown key may be newly published, so the token can be neither accepted nor rejected.
        gate.cannot_verify("unknown", &unknown).await;
        gate.submit(&with_old).await.ok();
        gate.submit(&with_new).await.ok();
    }
    gate.process
        .line("cannot fetch a provider's keys; keeping any cached keys: unexpected response status 500")
        .await;

    // A withdrawn key stays valid for roughly the maximum key age.
    server.serve_keys(&key_set([&new]));
    gate.until(&with_old, 401).await;
    gate.submit(&with_new).await.ok();
}

#[tokio::test]
async fn tokens_with_unknown_key_ids_cause_only_one_fetch() {
    let key = SigningKey::ed25519("ed", 1);
    let server = KeyServer::start(&key_set([&key])).await;
    let keys = json!({ "url": server.url(), "refetchSeconds": 3600 });
    let gate = Gate::open(&json!([provider("kc", ISSUER, &keys)])).await;
    gate.submit(&key.token(&claims())).await.ok();
    assert_eq!(server.request_count(), 1);
    let garbage: Vec<_> = (0..200)
        .map(|number| SigningKey::ed25519(&format!("garbage-{number}"), 2).token(&claims()))
        .collect();
    for few in garbage.chunks(50) {
        let answers = few.iter().map(|token| gate.submit(token));
        for answer in futures::future::join_all(answers).await {
            answer.is(Code::Unauthenticated);
        }
    }
    // A token without a key ID does not cause a fetch either.
    let nameless = unnamed_token(&SigningKey::ed25519("garbage", 2));
    for _ in 0..50 {
        gate.refuses("nameless", &nameless, "signature").await;
    }
    assert_eq!(server.request_count(), 1);
    gate.submit(&key.token(&claims())).await.ok();
}

/// Returns a key set whose key has no ID.
fn unnamed(key: &SigningKey) -> Value {
    let mut keys = key_set([key]);
    keys["keys"][0].as_object_mut().unwrap().remove("kid");
    keys
}

fn unnamed_token(key: &SigningKey) -> String {
    key.sign_token(r#"{"alg":"EdDSA"}"#, &claims().to_string())
}

#[tokio::test]
async fn key_without_an_id_rotates_before_its_maximum_age() {
    let [old, new] = [SigningKey::ed25519("old", 1), SigningKey::ed25519("new", 2)];
    let server = KeyServer::start(&unnamed(&old)).await;
    let keys = json!({ "url": server.url(), "refetchSeconds": 1, "maxAgeSeconds": 3600 });
    let gate = Gate::open(&json!([provider("kc", ISSUER, &keys)])).await;
    let (with_old, with_new) = (unnamed_token(&old), unnamed_token(&new));
    gate.submit(&with_old).await.ok();
    server.serve_keys(&unnamed(&new));
    gate.until(&with_new, 201).await;
    gate.refuses("withdrawn key", &with_old, "signature").await;
}

#[tokio::test]
async fn provider_ca_certificates_reload_without_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (old, new) = (Authority::new(), Authority::new());
    let (ca, next) = (
        directory.path().join("ca.crt"),
        directory.path().join("next.crt"),
    );
    old.write(&ca);
    new.write(&next);
    let key = SigningKey::ed25519("ed", 1);
    let own = new.issue(directory.path(), "own", &["localhost"]);
    let url = encrypted(own, &key_set([&key])).await;
    let keys = json!({ "url": url, "caFile": ca, "refetchSeconds": 1 });
    let gate = Gate::open(&json!([provider("kc", ISSUER, &keys)])).await;
    let token = key.token(&claims());
    gate.cannot_verify("untrusted CA", &token).await;
    std::fs::rename(&next, &ca).unwrap();
    gate.until(&token, 201).await;
}

/// Serves the keys over TLS with this certificate, and returns their URL.
async fn encrypted(own: Certificate, keys: &Value) -> String {
    let files = Files {
        cert: own.cert,
        key: own.key,
        client_ca: None,
    };
    let tls = Arc::new(Tls::load(files).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let keys = keys.to_string();
    let routes = Router::new().route("/keys", get(async move || keys));
    let shutdown = CancellationToken::new();
    tokio::spawn(server::serve(
        listener,
        Some(tls),
        routes,
        shutdown,
        ConnectionLimits::default(),
    ));
    format!("https://localhost:{port}/keys")
}

/// A rejected file is reread repeatedly, but the keys of the providers in it are not fetched again.
#[tokio::test]
async fn invalid_provider_does_not_cause_other_providers_keys_to_be_refetched() {
    let [one, other] = [
        SigningKey::ed25519("one", 1),
        SigningKey::ed25519("other", 2),
    ];
    let server = KeyServer::start(&key_set([&one])).await;
    let directory = tempfile::tempdir().unwrap();
    let missing = directory.path().join("keys.json");
    let gate = Gate::open(&json!([])).await;
    let by_url = provider("one", ISSUER, &json!({ "url": server.url() }));
    let faulty = provider("other", "https://other", &json!({ "file": missing }));
    let mut of_other = claims();
    of_other["iss"] = json!("https://other");
    let (with_one, with_other) = (one.token(&claims()), other.token(&of_other));
    // The file is replaced, and rejected, on each iteration.
    for refusals in 1..=3 {
        let document = json!({ "providers": [by_url, faulty] });
        replace(&gate.file("providers.json"), &document);
        refused_so_often(&gate, &with_one, refusals).await;
    }
    replace(&missing, &key_set([&other]));
    gate.until(&with_other, 201).await;
    gate.until(&with_one, 201).await;
    assert_eq!(server.request_count(), 1);
}

async fn refused_so_often(gate: &Gate, token: &str, refusals: usize) {
    let stays = |line: &&String| {
        line.contains("cannot reload the identity providers; keeping the previous version")
    };
    let asking = async {
        while gate.process.output().iter().filter(stays).count() < refusals {
            gate.refuses("no provider", token, "issuer").await;
        }
    };
    let asked = tokio::time::timeout(Duration::from_secs(30), asking).await;
    assert!(asked.is_ok(), "the file was not rejected {refusals} times");
}

#[tokio::test]
async fn tokens_cannot_be_verified_until_keys_are_available() {
    let key = SigningKey::ed25519("ed", 1);
    let server = KeyServer::start(&key_set([&key])).await;
    server.respond_with("404 Not Found", "", "");
    let keys = json!({ "url": server.url(), "refetchSeconds": 1 });
    let gate = Gate::open(&json!([provider("kc", ISSUER, &keys)])).await;
    let token = key.token(&claims());
    gate.cannot_verify("no keys", &token).await;
    // The alert uses this metric.
    let metrics = caller::metrics(gate.world.address).await;
    let failed =
        r#"requests_turned_away_total{service="intake",interface="http",reason="failed"} 1"#;
    assert!(metrics.contains(failed), "{metrics}");
    server.serve_keys(&key_set([&key]));
    gate.until(&token, 201).await;
}

#[tokio::test]
async fn key_and_provider_files_reload_without_a_restart() {
    let [one, other] = [
        SigningKey::ed25519("one", 1),
        SigningKey::ed25519("other", 2),
    ];
    let directory = tempfile::tempdir().unwrap();
    let keys = directory.path().join("keys.json");
    replace(&keys, &key_set([&one]));
    let mut provider = provider("kc", ISSUER, &json!({ "file": keys }));
    let gate = Gate::open(&json!([provider])).await;
    let token = one.token(&claims());
    gate.submit(&token).await.ok();

    replace(&keys, &key_set([&one, &other]));
    gate.until(&other.token(&claims()), 201).await;

    // First one token is revoked, and then all tokens of one subject.
    let another = one.token(&with("jti", json!("t-2")));
    provider["revoked"] = json!({ "ids": ["t-1"] });
    replace(
        &gate.file("providers.json"),
        &json!({ "providers": [provider] }),
    );
    gate.until(&token, 401).await;
    gate.refuses("revoked", &token, "was revoked").await;
    gate.submit(&another).await.ok();
    provider["revoked"] = json!({ "subjects": ["maria"] });
    replace(
        &gate.file("providers.json"),
        &json!({ "providers": [provider] }),
    );
    gate.until(&another, 401).await;
    gate.refuses("revoked", &another, "was revoked").await;
    gate.submit(&one.token(&with("sub", json!("nina"))))
        .await
        .ok();

    // An invalid file changes nothing. Once the provider is removed, its principals can no longer authenticate.
    replace(&gate.file("providers.json"), &json!({ "providers": 7 }));
    let nina = one.token(&with("sub", json!("nina")));
    let said = async {
        while !gate
            .process
            .output()
            .join("\n")
            .contains("cannot reload the identity providers; keeping the previous version")
        {
            gate.submit(&nina).await.ok();
        }
    };
    tokio::time::timeout(Duration::from_secs(30), said)
        .await
        .unwrap();
    replace(&gate.file("providers.json"), &json!({ "providers": [] }));
    gate.until(&nina, 401).await;
    gate.refuses("no provider", &nina, "issuer").await;
}
