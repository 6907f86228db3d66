//! Sign-in through an identity provider, with a simulated browser and a local mock provider.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use contracts::{canonical::Digest, time::Timestamp};
use host::clock::{Ambient as _, System};
use reqwest::{Client, Url, redirect::Policy};
use serde_json::{Value, json};
use testkit::issuer::{SigningKey, key_set};
use tokio::net::TcpListener;

use super::in_process::{Projector, World};

const CLIENT: &str = "console";
const SECRET: &str = "a secret: with / and +";

/// The parameters of each authorization request, keyed by the code issued for it.
type Codes = Arc<Mutex<BTreeMap<String, BTreeMap<String, String>>>>;

struct Provider {
    address: SocketAddr,
    codes: Codes,
    /// Claims that are added to the defaults for the next user to sign in.
    person: Arc<Mutex<Value>>,
}

fn at(seconds: i64) -> i64 {
    let now: Timestamp = System.now();
    now.as_millis() / 1000 + seconds
}

fn merged(mut claims: Value, more: &Value) -> Value {
    for (name, value) in more.as_object().unwrap() {
        claims[name] = value.clone();
    }
    claims
}

impl Provider {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (codes, person) = (Codes::default(), Arc::new(Mutex::new(json!({}))));
        let issuer = format!("http://{address}");
        let document = json!({
            "issuer": issuer, "jwks_uri": format!("{issuer}/keys"),
            "authorization_endpoint": format!("{issuer}/authorize?realm=acme"),
            "token_endpoint": format!("{issuer}/token"),
        });
        let keys = key_set([&SigningKey::rsa("one")]);
        let routes = Router::new()
            .route(
                "/.well-known/openid-configuration",
                get(async || Json(document)),
            )
            .route("/keys", get(async || Json(keys)))
            .route("/token", post(exchange))
            .with_state((issuer, Arc::clone(&codes), Arc::clone(&person)));
        tokio::spawn(async move { axum::serve(listener, routes).await });
        Self {
            address,
            codes,
            person,
        }
    }

    /// Signs the user in, and returns the callback path that the browser is redirected to.
    fn sign_in(&self, authorization: &str) -> String {
        let url = Url::parse(authorization).unwrap();
        assert_eq!(url.host_str(), Some("127.0.0.1"));
        assert_eq!(url.port(), Some(self.address.port()));
        let parameters: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
        let wanted = [
            ("realm", "acme"),
            ("response_type", "code"),
            ("scope", "openid"),
        ];
        for (name, value) in wanted {
            assert_eq!(parameters[name], value);
        }
        let state = &parameters["state"];
        let to = Url::parse(&parameters["redirect_uri"]).unwrap();
        let mut codes = self.codes.lock().unwrap();
        let code = format!("code-{}", codes.len());
        let path = format!("{}?code={code}&state={state}", to.path());
        codes.insert(code, parameters);
        path
    }
}

type Known = (String, Codes, Arc<Mutex<Value>>);

async fn exchange(
    State((issuer, codes, person)): State<Known>,
    headers: HeaderMap,
    body: String,
) -> Response {
    let form = form_urlencoded::parse(body.as_bytes()).into_owned();
    let form: BTreeMap<String, String> = form.collect();
    let refused = |why: &str| {
        let document = json!({ "error": "invalid_grant", "error_description": why });
        (StatusCode::BAD_REQUEST, Json(document)).into_response()
    };
    let sent = headers["authorization"].to_str().unwrap();
    let encoded: String = form_urlencoded::byte_serialize(SECRET.as_bytes()).collect();
    let known = base64::engine::general_purpose::STANDARD.encode(format!("{CLIENT}:{encoded}"));
    if sent != format!("Basic {known}") {
        return refused("another client");
    }
    let Some(parameters) = codes.lock().unwrap().remove(&form["code"]) else {
        return refused("no such code");
    };
    let verifier = Digest::of(form["code_verifier"].as_bytes());
    if URL_SAFE_NO_PAD.encode(verifier.bytes()) != parameters["code_challenge"] {
        return refused("another verifier");
    }
    if form["redirect_uri"] != parameters["redirect_uri"] {
        return refused("another address");
    }
    let key = SigningKey::rsa("one");
    let person = person.lock().unwrap().clone();
    let usual = json!({ "iss": issuer, "sub": "maria", "iat": at(-1), "exp": at(300) });
    let id = json!({ "aud": CLIENT, "nonce": parameters["nonce"] });
    let id = merged(merged(usual.clone(), &id), &person);
    // Some users belong to many groups.
    let groups: Vec<_> = (0..200)
        .map(|group| format!("/group/{group:032}"))
        .collect();
    let roles =
        json!({ "aud": "control-plane", "team": "acme", "groups": groups, "roles": ["looks"] });
    let access = merged(merged(usual, &roles), &person);
    Json(json!({ "id_token": key.token(&id), "access_token": key.token(&access) })).into_response()
}

/// A browser that does not follow redirects automatically.
struct Browser {
    client: Client,
    cookies: BTreeMap<String, String>,
}

impl Browser {
    fn new() -> Self {
        // This installs the TLS provider for all clients.
        drop(super::in_process::client());
        let client = Client::builder().redirect(Policy::none()).no_proxy();
        Self {
            client: client.build().unwrap(),
            cookies: BTreeMap::new(),
        }
    }

    async fn get(&mut self, projector: &Projector, path: &str) -> reqwest::Response {
        let cookies = self
            .cookies
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let request = self
            .client
            .get(format!("http://{}{path}", projector.address));
        let request = request.header("cookie", cookies.collect::<Vec<_>>().join("; "));
        let response = request.send().await.unwrap();
        for cookie in response.headers().get_all("set-cookie") {
            let cookie = cookie.to_str().unwrap();
            assert!(cookie.contains("HttpOnly"), "{cookie}");
            assert!(cookie.len() < 4096, "{}", cookie.len());
            let (name, value) = cookie.split(';').next().unwrap().split_once('=').unwrap();
            match value {
                "" => self.cookies.remove(name),
                value => self.cookies.insert(name.to_owned(), value.to_owned()),
            };
        }
        response
    }

    /// Returns the URL that the browser is redirected to.
    async fn sent_to(&mut self, projector: &Projector, path: &str) -> String {
        let response = self.get(projector, path).await;
        assert_eq!(response.status(), 303, "{path}");
        response.headers()["location"].to_str().unwrap().to_owned()
    }

    async fn session(&mut self, projector: &Projector) -> Value {
        let response = self.get(projector, "/session").await;
        response.json().await.unwrap()
    }

    async fn me(&mut self, projector: &Projector) -> (u16, Value) {
        let response = self.get(projector, "/v1/me").await;
        (response.status().as_u16(), response.json().await.unwrap())
    }
}

/// Starts a provider, and a projector whose identity providers file lists it.
async fn start() -> (Provider, World, Projector) {
    let provider = Provider::start().await;
    let world = World::new();
    let path = |name: &str| world.directory.path().join(name);
    std::fs::write(path("sessions.key"), "0123456789abcdef0123456789abcdef").unwrap();
    std::fs::write(path("client.secret"), format!("{SECRET}\n")).unwrap();
    let providers = json!({ "providers": [{
        "name": "acme", "issuer": format!("http://{}", provider.address),
        "audiences": ["control-plane"], "algorithms": ["RS256"], "principal": "/sub",
        "workspace": { "claim": "/team", "among": ["acme"] }, "type": { "constant": "user" },
        "roles": { "claim": "/roles", "values": { "looks": ["viewer"] } },
        "signIn": { "clientId": CLIENT, "clientSecretFile": path("client.secret") },
    }] });
    std::fs::write(path("providers.json"), providers.to_string()).unwrap();
    let projector = world.projector().await;
    (provider, world, projector)
}

#[tokio::test]
async fn user_signs_in_at_the_provider_and_returns_to_the_requested_page() {
    let (provider, world, projector) = start().await;
    let mut browser = Browser::new();
    let offered = browser.session(&projector).await;
    assert_eq!(
        offered,
        json!({ "methods": ["token", "oidc"], "providers": ["acme"] })
    );

    let begin = "/session/oidc?next=%2Fapprovals%3Fall%3D1";
    let authorization = browser.sent_to(&projector, begin).await;
    assert_eq!(browser.me(&projector).await.0, 401);
    let back = provider.sign_in(&authorization);
    assert_eq!(browser.sent_to(&projector, &back).await, "/approvals?all=1");
    let (status, me) = browser.me(&projector).await;
    assert_eq!((status, &me["id"]), (200, &json!("acme:maria")));
    assert_eq!(
        browser.cookies.len(),
        1,
        "the temporary sign-in cookie is removed"
    );
    projector.stop().await;

    // Another process with the same key also accepts the session.
    let other = world
        .projector_at(&world.directory.path().join("other.db"))
        .await
        .unwrap();
    assert_eq!(browser.me(&other).await.0, 200);
    // A sealed session works only as a cookie, not as a bearer token.
    let session = browser.cookies.values().next().unwrap();
    let as_token = browser
        .client
        .get(format!("http://{}/v1/me", other.address));
    let as_token = as_token.bearer_auth(session).send().await.unwrap();
    assert_eq!(as_token.status(), 401);
    // A revocation in the file ends the session immediately.
    let file = world.directory.path().join("providers.json");
    let mut providers: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    providers["providers"][0]["revoked"] = json!({ "subjects": ["maria"] });
    std::fs::write(&file, providers.to_string()).unwrap();
    while browser.me(&other).await.0 == 200 {
        tokio::task::yield_now().await;
    }
    other.stop().await;
}

#[tokio::test]
async fn mismatched_or_replayed_callback_does_not_sign_in() {
    let (provider, _world, projector) = start().await;
    let mut browser = Browser::new();
    let authorization = browser.sent_to(&projector, "/session/oidc").await;
    let back = provider.sign_in(&authorization);

    let stale = "/sign-in?trouble=stale&next=%2F";
    let page = Browser::new().sent_to(&projector, &back).await;
    assert_eq!(page, stale, "another browser");
    let forged = back.replace("state=", "state=0");
    let page = browser.sent_to(&projector, &forged).await;
    assert_eq!(page, stale, "another state");

    *provider.person.lock().unwrap() = json!({ "nonce": "another" });
    let refused = "/sign-in?trouble=refused&next=%2F";
    let page = browser.sent_to(&projector, &back).await;
    assert_eq!(page, refused, "another nonce");
    let page = browser.sent_to(&projector, &back).await;
    assert_eq!(page, stale, "replayed callback");

    for (claims, wanted) in [
        (json!({ "aud": "control-plane" }), refused),
        (json!({ "team": "other" }), refused),
        (json!({ "exp": at(-400) }), refused),
        (json!({}), "/"),
    ] {
        *provider.person.lock().unwrap() = claims.clone();
        let authorization = browser.sent_to(&projector, "/session/oidc").await;
        let back = provider.sign_in(&authorization);
        assert_eq!(browser.sent_to(&projector, &back).await, wanted, "{claims}");
        assert_eq!(
            browser.me(&projector).await.0 == 200,
            wanted == "/",
            "{claims}"
        );
    }
    let authorization = browser.sent_to(&projector, "/session/oidc").await;
    let back = provider.sign_in(&authorization);
    let own = back.split("state=").nth(1).unwrap();
    let declined = format!("/session/oidc/callback?error=access_denied&state={own}");
    let page = browser.sent_to(&projector, &declined).await;
    assert_eq!(page, "/sign-in?trouble=declined&next=%2F");
    projector.stop().await;
}

#[tokio::test]
async fn the_sign_in_page_learns_the_providers_error_and_a_group_overage() {
    let (provider, _world, projector) = start().await;
    let mut browser = Browser::new();
    let failure = async |browser: &mut Browser| {
        let ways = browser.session(&projector).await;
        ways["failure"].as_str().map(str::to_owned)
    };
    let error = "/session/oidc/callback?error=invalid_scope&error_description=No%0D%0Asuch+scope";
    let authorization = browser.sent_to(&projector, "/session/oidc").await;
    browser
        .sent_to(&projector, &format!("{error}&state=forged"))
        .await;
    assert_eq!(failure(&mut browser).await, None);
    let back = provider.sign_in(&authorization);
    let state = back.split("state=").nth(1).unwrap();
    browser
        .sent_to(&projector, &format!("{error}&state={state}"))
        .await;
    assert_eq!(
        failure(&mut browser).await.unwrap(),
        "invalid_scope: No such scope"
    );

    for (claims, is_overage) in [
        (
            json!({ "roles": null, "_claim_names": { "roles": "src1" } }),
            true,
        ),
        // The rules do not map `groups`, so its overage does not matter.
        (
            json!({ "roles": null, "_claim_names": { "groups": "src1" } }),
            false,
        ),
    ] {
        *provider.person.lock().unwrap() = claims;
        let authorization = browser.sent_to(&projector, "/session/oidc").await;
        browser
            .sent_to(&projector, &provider.sign_in(&authorization))
            .await;
        let reported = failure(&mut browser).await;
        assert_eq!(
            reported.map(|it| it.contains("group overage")),
            is_overage.then_some(true)
        );
    }
    projector.stop().await;
}

#[tokio::test]
async fn sign_in_never_redirects_to_another_site() {
    let (provider, _world, projector) = start().await;
    for (next, wanted) in [
        ("/executions/7?step=a%26b", "/executions/7?step=a%26b"),
        ("https://evil.example/approvals", "/"),
        ("//evil.example/approvals", "/"),
        ("/\\evil.example", "/"),
        ("/approvals\r\nset-cookie: a=b", "/"),
        ("/v1/me", "/"),
        ("/session/oidc", "/"),
        ("approvals", "/"),
    ] {
        let mut browser = Browser::new();
        let encoded: String = form_urlencoded::byte_serialize(next.as_bytes()).collect();
        let begin = format!("/session/oidc?next={encoded}&provider=acme");
        let authorization = browser.sent_to(&projector, &begin).await;
        let back = provider.sign_in(&authorization);
        assert_eq!(browser.sent_to(&projector, &back).await, wanted, "{next}");
    }
    let mut browser = Browser::new();
    let unknown = browser
        .get(&projector, "/session/oidc?provider=other")
        .await;
    assert_eq!(unknown.status(), 404);
    projector.stop().await;
}

#[tokio::test]
async fn very_long_token_signs_in_with_a_small_cookie() {
    let (provider, _world, projector) = start().await;
    let groups: Vec<_> = (0..400).map(|group| format!("{group:036}")).collect();
    let token = SigningKey::rsa("one").token(&json!({
        "iss": format!("http://{}", provider.address), "aud": "control-plane", "sub": "maria",
        "iat": at(-1), "exp": at(300), "team": "acme", "groups": groups, "roles": "looks listens",
    }));
    assert!(token.len() > 16 * 1024);
    let mut browser = Browser::new();
    let request = browser
        .client
        .post(format!("http://{}/session", projector.address));
    let response = request
        .json(&json!({ "token": token }))
        .send()
        .await
        .unwrap();
    assert_eq!(response.status(), 204);
    let cookie = response.headers()["set-cookie"]
        .to_str()
        .unwrap()
        .to_owned();
    assert!(cookie.len() < 1024, "{}", cookie.len());
    let (name, value) = cookie.split(';').next().unwrap().split_once('=').unwrap();
    browser.cookies.insert(name.to_owned(), value.to_owned());
    let (_, me) = browser.me(&projector).await;
    assert_eq!(me["id"], "acme:maria");
    let grants = me["grants"].as_array().unwrap();
    assert!(grants.contains(&json!("execution.read")));
    projector.stop().await;
}
