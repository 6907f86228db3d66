//! MCP clients that know only the endpoint's URL.

mod replicas;

use std::collections::BTreeMap;

use contracts::canonical::Digest;
use harness::{provider, world::World};
use reqwest::{Method, RequestBuilder, Response, Url};
use serde_json::{Value, json};
use testkit::issuer::encode_base64url;

const CALLBACK: &str = "http://localhost:7777/callback";
const VERIFIER: &str = "a-code-verifier-that-has-at-least-43-characters";

struct Client {
    http: reqwest::Client,
    url: String,
    id: String,
}

impl Client {
    async fn register(world: &World) -> Self {
        let mut client = Self {
            http: client::api::client().unwrap(),
            url: world.context_field("/url"),
            id: String::new(),
        };
        let metadata = json!({ "client_name": "Editor\u{202e}", "redirect_uris": ["http://localhost/callback"] });
        let registered = body(client.post("/oauth/register").json(&metadata)).await;
        text(&registered, "client_id").clone_into(&mut client.id);
        client
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}{path}", self.url))
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.request(Method::GET, path)
    }

    fn post(&self, path: &str) -> RequestBuilder {
        self.request(Method::POST, path)
    }

    fn form(&self, path: &str, fields: &[(&str, &str)]) -> RequestBuilder {
        self.post(path)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(encode(fields))
    }

    fn consent_path(&self, changes: &[(&str, &str)]) -> String {
        let challenge = encode_base64url(Digest::of(VERIFIER.as_bytes()).bytes());
        let mut fields = BTreeMap::from([
            ("response_type", "code"),
            ("client_id", &self.id),
            ("redirect_uri", CALLBACK),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
            ("state", "a b&c"),
        ]);
        fields.extend(changes.iter().copied());
        format!("/oauth/consent?{}", encode(&Vec::from_iter(fields)))
    }

    fn consent(&self, changes: &[(&str, &str)]) -> RequestBuilder {
        self.post(&self.consent_path(changes))
            .json(&json!({ "allow": true }))
    }

    async fn redeem(&self, consent: &Value, verifier: &str) -> Value {
        let redirect = Url::parse(text(consent, "redirect")).unwrap();
        let query: BTreeMap<_, _> = redirect.query_pairs().into_owned().collect();
        assert_eq!(query["state"], "a b&c");
        assert_eq!(query["iss"], self.url);
        let fields = [
            ("grant_type", "authorization_code"),
            ("client_id", &self.id),
            ("code", &query["code"]),
            ("code_verifier", verifier),
        ];
        body(self.form("/oauth/token", &fields)).await
    }

    async fn sign_in(&self, user: &str) -> Value {
        self.redeem(&body(self.consent(&[]).bearer_auth(user)).await, VERIFIER)
            .await
    }

    async fn refresh(&self, tokens: &Value) -> Value {
        let fields = [
            ("grant_type", "refresh_token"),
            ("refresh_token", text(tokens, "refresh_token")),
        ];
        body(self.form("/oauth/token", &fields)).await
    }

    async fn list_tools(&self, tokens: &Value) -> Response {
        let request = self
            .post("/mcp")
            .bearer_auth(text(tokens, "access_token"))
            .header("accept", "application/json, text/event-stream");
        send(request.json(&json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/list" }))).await
    }
}

fn encode(fields: &[(&str, &str)]) -> String {
    Url::parse_with_params(CALLBACK, fields)
        .unwrap()
        .query()
        .unwrap()
        .to_owned()
}

async fn send(request: RequestBuilder) -> Response {
    request.send().await.unwrap()
}

async fn body(request: RequestBuilder) -> Value {
    send(request).await.json().await.unwrap()
}

#[track_caller]
fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field]
        .as_str()
        .unwrap_or_else(|| panic!("no `{field}` in {value}"))
}

#[track_caller]
fn assert_challenge(response: &Response, part: &str) {
    assert_eq!(response.status(), 401);
    let challenge = response.headers()["www-authenticate"].to_str().unwrap();
    assert!(challenge.contains(part), "{challenge}");
}

fn token_of(world: &World, name: &str) -> String {
    world.context_field(&format!("/identities/{name}/token"))
}

#[tokio::test]
async fn a_local_user_signs_in_by_url() {
    let mut world = World::up().await;
    let client = Client::register(&world).await;
    let added = world.ask(&["user", "add", "member", "--role", "submitter"]);
    let user = text(&added, "token");
    metadata_follows_the_typed_url(&client).await;
    invalid_requests_get_no_code(&world, &client, user).await;
    a_command_allows_a_client_once(&world, &client).await;
    tokens_work_only_where_allowed(&client, user).await;
    reuse_and_revocation_end_a_sign_in(&world, &client, user).await;

    let tokens = client.sign_in(user).await;
    world.stop().await;
    world.again().await;
    let client = Client::register(&world).await;
    let tokens = client.refresh(&tokens).await;
    assert_eq!(client.list_tools(&tokens).await.status(), 200);
}

async fn metadata_follows_the_typed_url(client: &Client) {
    let host = client.url.replace("http://127.0.0.1", "localhost");
    for path in ["/mcp", "/mcp/", "/mcp/shop"] {
        let location = format!("/.well-known/oauth-protected-resource{path}");
        let response = send(client.post(path).header("host", &host)).await;
        assert_challenge(
            &response,
            &format!("\"http://{host}{location}\", scope=\"mcp\""),
        );
        let metadata = body(client.get(&location).header("host", &host)).await;
        assert_eq!(metadata["resource"], format!("http://{host}{path}"));
        assert_eq!(metadata["authorization_servers"], json!([client.url]));
    }
    for (path, origin, is_allowed) in [
        ("/mcp", "http://localhost:6274", true),
        ("/mcp", "http://localhost.example.com", false),
        ("/oauth/token", "http://localhost:6274", true),
        ("/oauth/consent", "http://localhost:6274", false),
    ] {
        let response = send(
            client
                .request(Method::OPTIONS, path)
                .header("origin", origin),
        )
        .await;
        assert_eq!(
            response
                .headers()
                .contains_key("access-control-allow-origin"),
            is_allowed,
            "{path} from {origin}"
        );
    }
}

async fn invalid_requests_get_no_code(world: &World, client: &Client, user: &str) {
    let private_document = client.url.replace("http:", "https:") + "/client.json";
    for (field, value, cause) in [
        (
            "redirect_uri",
            "http://localhost:7777/other",
            "not registered",
        ),
        ("redirect_uri", "javascript:void(0)", "invalid redirect URI"),
        (
            "redirect_uri",
            "http://example.com/callback",
            "invalid redirect URI",
        ),
        ("code_challenge_method", "plain", "S256"),
        ("resource", "https://example.com/mcp", "`resource`"),
        ("client_id", "other", "unknown `client_id`"),
        ("client_id", &private_document, "private"),
    ] {
        let problem = body(client.consent(&[(field, value)]).bearer_auth(user)).await;
        assert!(text(&problem, "detail").contains(cause), "{problem}");
    }
    for name in ["approver", "desktop-agent"] {
        let response = send(client.consent(&[]).bearer_auth(token_of(world, name))).await;
        assert_eq!(response.status(), 403, "{name}");
    }
    let forged = client
        .consent(&[])
        .header("cookie", format!("control-plane={user}"));
    assert_eq!(send(forged).await.status(), 403);
}

async fn a_command_allows_a_client_once(world: &World, client: &Client) {
    let page = send(client.get("/oauth/authorize")).await;
    assert_eq!(page.status(), 200);
    let policy = page.headers()["content-security-policy"].to_str().unwrap();
    assert!(policy.contains("frame-ancestors 'none'"));
    let prompt = body(client.get(&client.consent_path(&[]))).await;
    let command = ["mcp", "--allow", text(&prompt, "code")];
    assert_eq!(world.ask(&command)["client"], "Editor");
    world.type_in(&command).exits(1);
    let result = |key| client.get(&format!("/oauth/consent/{}", text(&prompt, key)));
    assert_eq!(send(result("code")).await.status(), 404);
    let consent = body(result("ticket")).await;
    assert_eq!(
        client.redeem(&consent, "other").await["error"],
        "invalid_grant"
    );
    let tokens = client.redeem(&consent, VERIFIER).await;
    assert_eq!(client.list_tools(&tokens).await.status(), 200);
    assert_eq!(
        client.redeem(&consent, VERIFIER).await["error"],
        "invalid_grant"
    );
    assert_challenge(&client.list_tools(&tokens).await, "revoked");
}

async fn tokens_work_only_where_allowed(client: &Client, user: &str) {
    let resource = format!("{}/mcp/shop", client.url);
    let consent = body(client.consent(&[("resource", &resource)]).bearer_auth(user)).await;
    let tokens = client.redeem(&consent, VERIFIER).await;
    assert_challenge(&client.list_tools(&tokens).await, "another endpoint");
    let token = text(&tokens, "access_token");
    assert_eq!(
        send(client.get("/v1/me").bearer_auth(token)).await.status(),
        401
    );
    assert_eq!(
        send(client.consent(&[]).bearer_auth(token)).await.status(),
        403
    );
    send(client.form("/oauth/revoke", &[("token", token)])).await;
    assert_eq!(client.refresh(&tokens).await["error"], "invalid_grant");
}

async fn reuse_and_revocation_end_a_sign_in(world: &World, client: &Client, user: &str) {
    let first = client.sign_in(user).await;
    let (second, concurrent) = tokio::join!(client.refresh(&first), client.refresh(&first));
    assert_eq!(client.list_tools(&concurrent).await.status(), 200);
    let third = client.refresh(&second).await;
    // Another window of the client still has the first token.
    let other_window = client.refresh(&first).await;
    for tokens in [&third, &other_window] {
        assert_eq!(client.list_tools(tokens).await.status(), 200);
    }
    let mut latest = third;
    for _ in 0..32 {
        latest = client.refresh(&latest).await;
    }
    assert_eq!(client.refresh(&first).await["error"], "invalid_grant");
    assert_challenge(&client.list_tools(&latest).await, "revoked");

    let tokens = client.sign_in(user).await;
    let listed = body(client.get("/oauth/clients").bearer_auth(user)).await;
    let path = format!("/oauth/clients/{}", text(&listed["items"][0], "id"));
    for (by, status) in [(token_of(world, "submitter").as_str(), 404), (user, 204)] {
        assert_eq!(
            send(client.request(Method::DELETE, &path).bearer_auth(by))
                .await
                .status(),
            status
        );
    }
    assert_challenge(&client.list_tools(&tokens).await, "revoked");

    let added = world.ask(&["user", "add", "leaver", "--role", "submitter"]);
    let tokens = client.sign_in(text(&added, "token")).await;
    world.ask(&["user", "revoke", "leaver"]);
    // An unknown token makes the projector read the latest principals.
    send(client.get("/v1/me").bearer_auth(VERIFIER)).await;
    assert_challenge(&client.list_tools(&tokens).await, "the user's token");
    assert_eq!(client.refresh(&tokens).await["error"], "invalid_grant");
}

#[tokio::test]
async fn a_providers_token_for_a_client_is_an_agent_everywhere() {
    let world = World::up_with_provider(&[]).await;
    let client = Client::register(&world).await;
    let metadata = body(client.get("/.well-known/oauth-protected-resource/mcp")).await;
    assert_eq!(metadata["authorization_servers"], json!([provider::ISSUER]));
    assert_eq!(metadata["scopes_supported"], json!(["control-plane.mcp"]));
    let endpoint = format!("{}/mcp", client.url);
    for (mut claims, kind) in [
        (json!({ "aud": "control-plane", "scope": "openid" }), "user"),
        (
            json!({ "aud": "control-plane", "scope": "openid control-plane.mcp" }),
            "agent",
        ),
        (
            json!({ "aud": "control-plane", "scp": ["control-plane.mcp"] }),
            "agent",
        ),
        (json!({ "aud": ["control-plane", endpoint] }), "agent"),
        (
            json!({ "aud": endpoint.replace("127.0.0.1", "localhost") + "/shop" }),
            "agent",
        ),
    ] {
        claims["sub"] = json!("member");
        claims["roles"] = json!(["vote", "call"]);
        let token = provider::token(claims);
        let me = body(client.get("/v1/me").bearer_auth(&token)).await;
        assert_eq!(me["type"], kind, "{me}");
        let holds = |grant: &str| me["grants"].as_array().unwrap().contains(&json!(grant));
        assert!(holds("intent.submit"));
        for grant in ["execution.approve", "execution.read", "schedule.create"] {
            assert_eq!(holds(grant), kind == "user", "{me}");
        }
        let session = send(client.post("/session").json(&json!({ "token": token }))).await;
        let cookie = session.headers()["set-cookie"]
            .to_str()
            .unwrap()
            .split(';')
            .next()
            .unwrap();
        assert_eq!(
            body(client.get("/v1/me").header("cookie", cookie)).await,
            me
        );
    }
    let foreign = provider::token(json!({ "aud": endpoint + "-other", "sub": "member" }));
    assert_challenge(
        &client.list_tools(&json!({ "access_token": foreign })).await,
        "different audience",
    );
}
