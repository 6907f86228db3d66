//! Changes to keys and identity providers while intake is running.

use axum::{Router, routing::get};
use contracts::problem::Code;
use edge::http::server::ConnectionLimits;
use serde_json::{Value, json};
use testkit::{
    authority::Certificate,
    http,
    issuer::{KeyServer, SigningKey, key_set},
    sandbox::Sandbox,
    time::within,
};

use super::{
    gate::{Gate, ISSUER, claims, provider, with, write_providers},
    tls::{Pki, serve_routes},
};

#[tokio::test]
async fn keys_rotate_without_a_restart_and_stay_cached_when_a_fetch_fails() {
    let [old, new] = [SigningKey::ed25519("old", 1), SigningKey::ed25519("new", 2)];
    let server = KeyServer::start(&key_set([&old])).await;
    let keys = json!({ "url": server.url(), "refetchSeconds": 1, "maxAgeSeconds": 1 });
    let gate = Gate::with_provider(&keys).await;
    let (with_old, with_new) = (old.token(&claims()), new.token(&claims()));
    gate.submit(&with_old).await.ok();
    gate.rejects("too early", &with_new, "unknown key").await;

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
        let requests = server.request_count();
        server.respond_with(status, headers, body);
        let unknown = SigningKey::ed25519("unknown", 3).token(&claims());
        while server.request_count() == requests {
            let response = gate.submit(&unknown).await;
            assert!(matches!(response.status, 401 | 503), "{response:#?}");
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
    let gate = Gate::with_provider(&keys).await;
    gate.submit(&key.token(&claims())).await.ok();
    assert_eq!(server.request_count(), 1);
    let garbage: Vec<_> = (0..200)
        .map(|number| SigningKey::ed25519(&format!("garbage-{number}"), 2).token(&claims()))
        .collect();
    for few in garbage.chunks(50) {
        let responses = few.iter().map(|token| gate.submit(token));
        for response in futures::future::join_all(responses).await {
            response.is(Code::Unauthenticated);
        }
    }
    // A token without a key ID does not cause a fetch either.
    let nameless = unnamed_token(&SigningKey::ed25519("garbage", 2));
    for _ in 0..50 {
        gate.rejects("nameless", &nameless, "signature").await;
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
    let gate = Gate::with_provider(&keys).await;
    let (with_old, with_new) = (unnamed_token(&old), unnamed_token(&new));
    gate.submit(&with_old).await.ok();
    server.serve_keys(&unnamed(&new));
    gate.until(&with_new, 201).await;
    gate.rejects("withdrawn key", &with_old, "signature").await;
}

#[tokio::test]
async fn provider_ca_certificates_reload_without_a_restart() {
    let (old, new) = (Pki::new(), Pki::new());
    let key = SigningKey::ed25519("ed", 1);
    let own = new.issue("own");
    let url = encrypted(own, &key_set([&key])).await;
    let keys = json!({ "url": url, "caFile": old.ca, "refetchSeconds": 1 });
    let gate = Gate::with_provider(&keys).await;
    let token = key.token(&claims());
    gate.cannot_verify("untrusted CA", &token).await;
    std::fs::rename(&new.ca, &old.ca).unwrap();
    gate.until(&token, 201).await;
}

/// Serves the keys over TLS with this certificate, and returns their URL.
async fn encrypted(own: Certificate, keys: &Value) -> String {
    let keys = keys.to_string();
    let routes = Router::new().route("/keys", get(async move || keys));
    let address = serve_routes(routes, own, None, ConnectionLimits::default()).await;
    format!("https://localhost:{}/keys", address.port())
}

/// A rejected file is reread repeatedly, but the keys of the providers in it are not fetched again.
#[tokio::test]
async fn invalid_provider_does_not_cause_other_providers_keys_to_be_refetched() {
    let [one, other] = [
        SigningKey::ed25519("one", 1),
        SigningKey::ed25519("other", 2),
    ];
    let server = KeyServer::start(&key_set([&one])).await;
    let sandbox = Sandbox::default();
    let missing = sandbox.path("keys.json");
    let gate = Gate::open(&json!([])).await;
    let by_url = provider("one", ISSUER, &json!({ "url": server.url() }));
    let faulty = provider("other", "https://other", &json!({ "file": missing }));
    let of_other = with("iss", json!("https://other"));
    let (with_one, with_other) = (one.token(&claims()), other.token(&of_other));
    // The file is replaced, and rejected, on each iteration.
    for count in 1..=3 {
        write_providers(&gate.world, &json!([by_url, faulty]));
        until_reloads_failed(&gate, &with_one, count).await;
    }
    sandbox.write("keys.json", &key_set([&other]));
    gate.until(&with_other, 201).await;
    gate.until(&with_one, 201).await;
    assert_eq!(server.request_count(), 1);
}

fn failed_reloads(gate: &Gate) -> usize {
    let text = "cannot reload the identity providers; keeping the previous version";
    let lines = gate.process.output();
    lines.iter().filter(|line| line.contains(text)).count()
}

async fn until_reloads_failed(gate: &Gate, token: &str, count: usize) {
    let submitting = async {
        while failed_reloads(gate) < count {
            gate.rejects("no provider", token, "issuer").await;
        }
    };
    within(30, &format!("{count} failed reloads"), submitting).await;
}

#[tokio::test]
async fn tokens_cannot_be_verified_until_keys_are_available() {
    let key = SigningKey::ed25519("ed", 1);
    let server = KeyServer::start(&key_set([&key])).await;
    server.respond_with("404 Not Found", "", "");
    let keys = json!({ "url": server.url(), "refetchSeconds": 1 });
    let gate = Gate::with_provider(&keys).await;
    let token = key.token(&claims());
    gate.cannot_verify("no keys", &token).await;
    // The alert uses this metric.
    let metrics = http::metrics(gate.world.address).await;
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
    let sandbox = Sandbox::default();
    let keys = sandbox.write("keys.json", &key_set([&one]));
    let mut provider = provider("kc", ISSUER, &json!({ "file": keys }));
    let gate = Gate::open(&json!([provider])).await;
    let token = one.token(&claims());
    gate.submit(&token).await.ok();

    sandbox.write("keys.json", &key_set([&one, &other]));
    gate.until(&other.token(&claims()), 201).await;

    // First one token is revoked, and then all tokens of one subject.
    let another = one.token(&with("jti", json!("t-2")));
    provider["revoked"] = json!({ "ids": ["t-1"] });
    write_providers(&gate.world, &json!([provider]));
    gate.until(&token, 401).await;
    gate.rejects("revoked", &token, "was revoked").await;
    gate.submit(&another).await.ok();
    provider["revoked"] = json!({ "subjects": ["maria"] });
    write_providers(&gate.world, &json!([provider]));
    gate.until(&another, 401).await;
    gate.rejects("revoked", &another, "was revoked").await;
    let nina = one.token(&with("sub", json!("nina")));
    gate.submit(&nina).await.ok();

    // An invalid file changes nothing. Once the provider is removed, its principals can no longer authenticate.
    write_providers(&gate.world, &json!(7));
    let submitting = async {
        while failed_reloads(&gate) == 0 {
            gate.submit(&nina).await.ok();
        }
    };
    within(30, "a failed reload", submitting).await;
    write_providers(&gate.world, &json!([]));
    gate.until(&nina, 401).await;
    gate.rejects("no provider", &nina, "issuer").await;
}
