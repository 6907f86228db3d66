//! Tokens in the formats that well-known providers issue, with the keys and metadata that they publish. The
//! settings come from `shared/docs/operations/identity-providers.md`.

use axum::{
    Json, Router,
    http::{StatusCode, Uri},
    response::IntoResponse as _,
};
use contracts::problem::Code;
use serde_json::{Value, json};
use testkit::{http::listen, issuer::SigningKey};

use super::{
    cases::merged,
    gate::{Gate, at},
    in_process::WORKSPACE,
};

/// A local mock identity provider.
struct Issuer {
    /// The documented settings, with the URL replaced.
    settings: Value,
    key: SigningKey,
}

impl Issuer {
    fn url(&self) -> &str {
        self.settings["issuer"].as_str().unwrap()
    }

    /// Signs a token with these claims plus the claims common to all providers.
    fn token(&self, header: Value, claims: Value) -> String {
        let common = json!({
            "iss": self.url(), "aud": self.settings["audiences"][0],
            "iat": at(-1), "exp": at(3600),
        });
        let signed = merged(common, claims);
        let named = merged(json!({ "alg": "RS256", "kid": self.key.id }), header);
        self.key.sign_token(&named.to_string(), &signed.to_string())
    }
}

/// Returns a provider's key set, with the fields that the real provider publishes.
fn published(name: &str, key: &SigningKey) -> Value {
    let certificate = json!(["MIIDBTCCAe2gAwIBAgIQ"]);
    let more = match name {
        "entra" => json!({
            "x5t": key.id, "x5c": certificate, "cloud_instance_name": "microsoftonline.com",
            "issuer": "https://login.microsoftonline.com/{tenantid}/v2.0",
        }),
        "acme" => json!({ "x5t#S256": "MjA", "x5c": certificate, "alg": "RS256" }),
        "auth0" => json!({ "x5t": "MjA", "x5c": certificate, "alg": "RS256" }),
        _ => json!({ "alg": "RS256" }),
    };
    let mut keys = vec![merged(key.public(), more)];
    // Keycloak also publishes an encryption key.
    if name == "acme" {
        let more = json!({ "kid": "other", "use": "enc", "alg": "RSA-OAEP", "x5c": certificate });
        keys.insert(0, merged(key.public(), more));
    }
    json!({ "keys": keys })
}

/// Reads the documented settings. Each example is either one provider or a whole file.
fn documented() -> Vec<Value> {
    let page = include_str!("../../../../shared/docs/operations/identity-providers.md");
    let examples = page.split("```json\n").skip(1);
    let examples = examples.map(|rest| rest.split("```").next().unwrap());
    let examples = examples.map(|text| serde_json::from_str::<Value>(text).unwrap());
    examples
        .map(|example| match example.get("providers") {
            Some(providers) => providers[0].clone(),
            None => example,
        })
        .collect()
}

/// Starts a local mock of each documented provider, in the documented order.
async fn issuers() -> Vec<Issuer> {
    let (listener, address) = listen().await;
    let issuers = documented().into_iter().map(|mut settings| {
        let name = settings["name"].as_str().unwrap().to_owned();
        let issuer = settings["issuer"].as_str().unwrap();
        let host = issuer.strip_prefix("https://").unwrap();
        let path = host.find('/').map_or("", |at| &host[at..]);
        settings["issuer"] = json!(format!("http://{address}/{name}{path}"));
        let workspace = settings["workspace"].to_string();
        let workspace = workspace.replace("demo", WORKSPACE);
        settings["workspace"] = serde_json::from_str(&workspace).unwrap();
        let key = SigningKey::rsa(&format!("{name}-1"));
        Issuer { settings, key }
    });
    let issuers: Vec<Issuer> = issuers.collect();
    let known = issuers.iter().map(|issuer| {
        let name = issuer.settings["name"].as_str().unwrap();
        (issuer.url().to_owned(), published(name, &issuer.key))
    });
    let known: Vec<(String, Value)> = known.collect();
    let handler = async move |uri: Uri| {
        let url = format!("http://{address}{uri}");
        for (issuer, keys) in &known {
            let base = issuer.trim_end_matches('/');
            if url == format!("{base}/.well-known/openid-configuration") {
                let jwks_uri = format!("{base}/keys");
                let metadata = json!({ "issuer": issuer, "jwks_uri": jwks_uri, "scopes_supported": ["openid"] });
                return Json(metadata).into_response();
            }
            if url == format!("{base}/keys") {
                return Json(keys.clone()).into_response();
            }
        }
        StatusCode::NOT_FOUND.into_response()
    };
    let routes = Router::new().fallback(handler);
    tokio::spawn(async move { axum::serve(listener, routes).await });
    issuers
}

fn settings(issuers: &[Issuer]) -> Value {
    issuers.iter().map(|it| it.settings.clone()).collect()
}

/// The case name, a token, and the expected ID and type of the principal.
type Case = (&'static str, String, (&'static str, &'static str));

fn of_keycloak_and_entra(keycloak: &Issuer, entra: &Issuer) -> Vec<Case> {
    let jwt = || json!({ "typ": "JWT" });
    let groups: Vec<String> = (0..200)
        .map(|group| format!("{group:08x}-1111-2222-3333-444444444444"))
        .collect();
    vec![
        (
            "Keycloak",
            keycloak.token(
                jwt(),
                json!({
                    "exp": at(300), "jti": "onrtac:5a2e", "aud": ["control-plane", "account"],
                    "sub": "7f1c", "typ": "Bearer", "azp": "desk", "sid": "s", "acr": "1",
                    "allowed-origins": ["*"], "scope": "profile email", "email_verified": true,
                    "realm_access": { "roles": ["default-roles-acme", "cp-submitter"] },
                    "resource_access": { "account": { "roles": ["manage-account"] } },
                    "workspace": WORKSPACE, "kind": "person", "preferred_username": "maria",
                }),
            ),
            ("acme:7f1c", "user"),
        ),
        (
            "Entra ID, user with the maximum number of groups",
            entra.token(
                jwt(),
                json!({
                    "nbf": at(-1), "aio": "AXQAi/8T", "azp": "desk", "azpacr": "1", "idtyp": "user",
                    "name": "Maria", "oid": "0f0e", "rh": "0.AXwA", "roles": ["Submitter"],
                    "scp": "intents.submit openid", "sub": "pairwise", "tid": "6f1a", "uti": "u",
                    "ver": "2.0", "groups": groups, "exp": at(5100),
                }),
            ),
            ("entra:0f0e", "user"),
        ),
        (
            "Entra ID, application",
            entra.token(
                jwt(),
                json!({
                    "azp": "job", "azpacr": "1", "idtyp": "app", "oid": "0f0f", "sub": "0f0f",
                    "roles": ["Submitter"], "ver": "2.0",
                }),
            ),
            ("entra:0f0f", "service"),
        ),
    ]
}

fn of_auth0_okta_and_google(auth0: &Issuer, okta: &Issuer, google: &Issuer) -> Vec<Case> {
    let jwt = || json!({ "typ": "JWT" });
    let kind = "https://control-plane.example.com/kind";
    vec![
        (
            "Auth0, for 24 hours",
            auth0.token(
                jwt(),
                json!({
                    "aud": [auth0.settings["audiences"][0], "https://acme.eu.auth0.com/userinfo"],
                    "sub": "auth0|5f7c", "iat": at(-1), "exp": at(86_399), "azp": "desk",
                    "scope": "openid profile", "permissions": ["submit:intents"], (kind): "person",
                }),
            ),
            ("auth0:auth0+7C5f7c", "user"),
        ),
        (
            "Auth0, RFC 9068 format",
            auth0.token(
                json!({ "typ": "at+jwt" }),
                json!({
                    "sub": "job@clients", "jti": "j", "client_id": "job",
                    "permissions": ["submit:intents"], (kind): "program",
                }),
            ),
            ("auth0:job@clients", "service"),
        ),
        (
            "Okta",
            okta.token(
                json!({}),
                json!({
                    "ver": 1, "jti": "AT.0mP4JKAZX1iACIT4vbEDF7LpvDVjxypPMf0D7uX39RE", "cid": "0oab",
                    "uid": "00ub", "scp": ["openid", "email"], "auth_time": at(-9),
                    "sub": "maria@example.com", "groups": ["Everyone", "Operations"], "kind": "person",
                }),
            ),
            ("okta:maria@example.com", "user"),
        ),
        (
            "Google",
            google.token(
                jwt(),
                json!({
                    "azp": google.settings["audiences"][0], "sub": "110169484474386276334",
                    "hd": "example.com", "email": "maria@example.com", "email_verified": true,
                    "at_hash": "HK6E_P6Dh8Y93mRNtsDB1Q",
                }),
            ),
            ("google:110169484474386276334", "user"),
        ),
    ]
}

#[tokio::test]
async fn tokens_from_well_known_providers_are_accepted() {
    let issuers = issuers().await;
    let [keycloak, entra, auth0, okta, google] = issuers.as_slice() else {
        panic!("the documentation lists different providers")
    };
    let gate = Gate::open(&settings(&issuers)).await;
    let mut cases = of_keycloak_and_entra(keycloak, entra);
    cases.extend(of_auth0_okta_and_google(auth0, okta, google));
    for (case, token, (id, kind)) in cases {
        let response = gate.submit(&token).await;
        assert_eq!(response.status, 201, "{case}: {response:#?}");
        let actor = gate.actor(&token).await;
        assert_eq!([&actor["id"], &actor["type"]], [id, kind], "{case}");
    }
}

#[tokio::test]
async fn mismatched_token_is_rejected_and_the_log_names_the_setting() {
    let issuers = issuers().await;
    let [keycloak, entra, auth0, okta, google] = issuers.as_slice() else {
        panic!("the documentation lists different providers")
    };
    let gate = Gate::open(&settings(&issuers)).await;
    let jwt = || json!({ "typ": "JWT" });
    for (case, token, reason, setting, found) in [
        (
            "Keycloak without the audience",
            keycloak.token(jwt(), json!({ "aud": "account", "sub": "7f1c" })),
            "different audience",
            "audiences",
            "account",
        ),
        (
            "Entra ID, version 1",
            entra.token(jwt(), json!({ "iss": "https://sts.windows.net/6f1a/" })),
            "issuer",
            "issuer",
            "https://sts.windows.net/6f1a/",
        ),
        (
            "Auth0, for 30 days",
            auth0.token(jwt(), json!({ "iat": at(0), "exp": at(0) + 2_592_000 })),
            "lifetime exceeds the maximum",
            "maxLifetimeSeconds",
            "259200",
        ),
        (
            "Okta internal token",
            okta.token(
                json!({ "typ": "application/okta-internal-at+jwt" }),
                json!({}),
            ),
            "type (`typ`) is not allowed",
            "types",
            "application/okta-internal-at+jwt",
        ),
        (
            "Google ID token for another client",
            google.token(jwt(), json!({ "aud": "other.apps.googleusercontent.com" })),
            "different audience",
            "audiences",
            "other.apps.googleusercontent.com",
        ),
    ] {
        gate.rejects(case, &token, reason).await;
        let line = gate
            .process
            .line(&format!("setting=\"{setting}\" found=\"{found}"))
            .await;
        assert!(line.contains("token rejected"), "{case}: {line}");
    }
    // Opaque tokens can be read only by their issuer.
    for opaque in [
        "ya29.a0AfB_byCdEfGhIjKlMnOpQrStUvWxYz0123456789",
        "eyJhbGciOiJkaXIiLCJlbmMiOiJBMjU2R0NNIn0..aXYtaXMtaGVyZQ.Y2lwaGVydGV4dA.dGFn",
    ] {
        gate.rejects("opaque", opaque, "request a signed JWT access token")
            .await;
    }
}

#[tokio::test]
async fn issuer_missing_its_trailing_slash_is_reported() {
    let mut issuers = issuers().await;
    let auth0 = &mut issuers[2];
    let token = auth0.token(json!({}), json!({}));
    let issuer = auth0.url().to_owned();
    auth0.settings["issuer"] = json!(issuer.trim_end_matches('/'));
    let gate = Gate::open(&settings(&issuers)).await;
    let expected = format!(
        "the provider reports its issuer as `{issuer}`: set `issuer` to exactly this value"
    );
    gate.process.line(&expected).await;
    gate.rejects("the provider's own issuer", &token, "issuer")
        .await;
    let as_set = issuers[2].token(json!({}), json!({}));
    gate.submit(&as_set).await.is(Code::TokenUnverifiable);
}
