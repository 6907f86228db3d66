//! The identity providers file: the issuers whose tokens are accepted and how their claims are mapped.

use std::{collections::BTreeMap, net::IpAddr, path::PathBuf};

use compiler::schema::findings::{INVALID_VALUE, finding};
use contracts::{facts::ActorType, ids::WorkspaceId, plan::Finding, registry::Role};
use reqwest::Url;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The maximum size of the identity providers file.
pub const BYTES_MAX: usize = 1024 * 1024;

/// The wildcard in [`Workspace::among`]. Matches every workspace except the global one.
const ANY: &str = "*";

/// The identity providers whose tokens are accepted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("$id" = "urn:control-plane:configuration:identity-providers"))]
pub struct Document {
    #[schemars(length(max = 32))]
    pub providers: Vec<Provider>,
}

/// An identity provider whose signed tokens (JWTs) are accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Provider {
    /// The provider name. Principal IDs have the form `<name>:<claim>`, so they cannot collide with those of other
    /// providers or of the principals file.
    #[schemars(regex(pattern = "^[a-z0-9][a-z0-9-]{0,31}$"))]
    pub name: String,
    /// The required value of the `iss` claim. Must match exactly.
    #[schemars(length(min = 1, max = 512))]
    pub issuer: String,
    /// The accepted audiences. The `aud` claim must contain at least one. A URL that ends in `/mcp` is the audience of
    /// MCP clients, and includes the endpoints below it.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 512)))]
    pub audiences: Vec<String>,
    /// The source of the provider's public keys. If omitted, or if neither `file` nor `url` is set, the keys are
    /// discovered through `<issuer>/.well-known/openid-configuration`.
    #[serde(default)]
    pub keys: Keys,
    /// The accepted signature algorithms. A key is used only with the algorithm that it is intended for.
    #[schemars(length(min = 1))]
    pub algorithms: Vec<Algorithm>,
    /// The accepted values of the `typ` header. Tokens without this header are also accepted.
    #[serde(default = "default_types")]
    #[schemars(length(min = 1, max = 8))]
    pub types: Vec<String>,
    /// The allowed clock skew between the provider and this service, in seconds.
    #[serde(default = "default_clock_skew")]
    #[schemars(range(max = 300))]
    pub clock_skew_seconds: u32,
    /// The maximum token lifetime, in seconds. Before it expires, a token can be revoked only by listing it under
    /// `revoked`.
    #[serde(default = "default_max_lifetime")]
    #[schemars(range(min = 1, max = 2_592_000))]
    pub max_lifetime_seconds: u32,
    /// A JSON pointer to the claim that identifies the principal, such as `/sub`.
    pub principal: Pointer,
    pub workspace: Workspace,
    #[serde(rename = "type")]
    pub kind: Kind,
    /// Maps claim values to the roles in `schemas/grants.md`. Unmapped values grant nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roles: Option<Mapped<Role>>,
    /// Maps claim values to grants: those in the registry, and any that policies require of approvers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grants: Option<Mapped<String>>,
    /// Tokens to reject even though they have not expired.
    #[serde(default)]
    pub revoked: Revoked,
    /// Enables sign-in to the console through this provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign_in: Option<SignIn>,
    #[serde(default)]
    pub mcp: McpScopes,
}

/// The scopes that MCP clients request when a user signs in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct McpScopes {
    /// A user's token with this scope belongs to an agent that acts for the user. Use it for nothing else.
    #[schemars(regex(pattern = "^[!#-\\[\\]-~]{1,256}$"))]
    pub scope: String,
    /// Further scopes that the provider requires, for example to include roles in the token.
    #[schemars(length(max = 32), inner(regex(pattern = "^[!#-\\[\\]-~]{1,256}$")))]
    pub extra_scopes: Vec<String>,
}

impl Default for McpScopes {
    fn default() -> Self {
        Self {
            scope: "control-plane.mcp".to_owned(),
            extra_scopes: Vec::new(),
        }
    }
}

/// The console's OIDC client settings, for the authorization code flow with PKCE. Register `<console
/// URL>/session/oidc/callback` as a redirect URI with the provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SignIn {
    #[schemars(length(min = 1, max = 512))]
    pub client_id: String,
    /// A file that contains the client secret, if the client has one. Read at each sign-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_file: Option<PathBuf>,
    /// Which token supplies the user's identity and permissions. An access token must satisfy the same rules in
    /// this file as any caller's token. An ID token must always have the client as its audience, regardless of
    /// `audiences`.
    #[serde(default)]
    pub token: TokenKind,
    #[serde(default = "default_scopes")]
    #[schemars(
        length(min = 1, max = 32),
        inner(regex(pattern = "^[!#-\\[\\]-~]{1,256}$"))
    )]
    pub scopes: Vec<String>,
    /// Additional parameters for the authorization request, such as `audience`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, String>,
    /// The session lifetime, in seconds.
    #[serde(default = "default_session_length")]
    #[schemars(range(min = 60, max = 2_592_000))]
    pub session_seconds: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TokenKind {
    #[default]
    Access,
    Id,
}

/// The authorization request parameters that the console sets itself, so the configuration may not override them.
const RESERVED_PARAMETERS: [&str; 10] = [
    "response_type",
    "response_mode",
    "client_id",
    "client_secret",
    "redirect_uri",
    "scope",
    "state",
    "nonce",
    "code_challenge",
    "code_challenge_method",
];

/// A JSON pointer into the claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Pointer(#[schemars(regex(pattern = "^(/([^~/]|~[01])*)+$"), length(max = 256))] String);

impl Pointer {
    pub fn lookup<'a>(&self, claims: &'a Value) -> Option<&'a Value> {
        claims.pointer(&self.0)
    }

    /// Returns the field names on the path to the claim.
    pub fn segments(&self) -> impl Iterator<Item = String> {
        contracts::pointer::tokens(&self.0)
    }
}

/// The source of the provider's public keys (JWKS): a file, a URL or OIDC discovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Keys {
    /// The path of a JWKS file. Reloaded when it changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<PathBuf>,
    /// The JWKS URL. Must use `https:`, or `http:` with a loopback address. Redirects are not followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// CA certificates (PEM) used to verify the provider's server. Reloaded when the file changes. Defaults to the
    /// system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The minimum interval between key fetches, in seconds. A fetch is triggered by a token that specifies an
    /// unknown key, or that specifies no key and is not signed with a known one.
    #[serde(default = "default_refetch_interval")]
    #[schemars(range(min = 1, max = 3600))]
    pub refetch_seconds: u32,
    /// How long keys are cached, in seconds, before the next token triggers a fetch. A key that the provider
    /// withdraws is still accepted for about this long.
    #[serde(default = "default_max_age")]
    #[schemars(range(min = 1, max = 86_400))]
    pub max_age_seconds: u32,
}

impl Default for Keys {
    fn default() -> Self {
        Self {
            file: None,
            url: None,
            ca_file: None,
            refetch_seconds: default_refetch_interval(),
            max_age_seconds: default_max_age(),
        }
    }
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum Algorithm {
    #[serde(rename = "RS256")]
    Rs256,
    #[serde(rename = "PS256")]
    Ps256,
    #[serde(rename = "ES256")]
    Es256,
    #[serde(rename = "EdDSA")]
    EdDsa,
}

impl From<Algorithm> for jsonwebtoken::Algorithm {
    fn from(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::Rs256 => Self::RS256,
            Algorithm::Ps256 => Self::PS256,
            Algorithm::Es256 => Self::ES256,
            Algorithm::EdDsa => Self::EdDSA,
        }
    }
}

/// The workspace of the provider's principals: either a constant or the value of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Workspace {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub constant: Option<WorkspaceId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<Pointer>,
    /// The workspaces that the claim may specify. `*` matches every workspace except `global`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub among: Vec<String>,
}

impl Workspace {
    pub fn allows(&self, workspace: &WorkspaceId) -> bool {
        self.among.iter().any(|allowed| {
            allowed == workspace.as_str() || (allowed == ANY && !workspace.is_global())
        })
    }
}

/// The type of the provider's principals: either a constant or derived from a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Kind {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub constant: Option<ActorType>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<Pointer>,
    /// Maps claim values to principal types. A token with any other value is rejected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, ActorType>,
}

/// A mapping for the names in a claim. The claim is an array of strings or a space-separated string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Mapped<T> {
    pub claim: Pointer,
    pub values: BTreeMap<String, Vec<T>>,
}

/// Revoked tokens and subjects. Changes take effect within a second.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Revoked {
    /// Revoked values of the `jti` claim.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ids: Vec<String>,
    /// Revoked values of the `sub` claim or of the claim that identifies the principal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subjects: Vec<String>,
}

fn default_types() -> Vec<String> {
    ["JWT", "at+jwt"].map(str::to_owned).to_vec()
}

fn default_clock_skew() -> u32 {
    60
}

/// Returns 24 hours, the default token lifetime of Auth0. It is the longest among well-known providers.
fn default_max_lifetime() -> u32 {
    86_400
}

fn default_scopes() -> Vec<String> {
    vec!["openid".to_owned()]
}

/// Returns eight hours, the length of a working day.
fn default_session_length() -> u32 {
    8 * 60 * 60
}

fn default_refetch_interval() -> u32 {
    10
}

fn default_max_age() -> u32 {
    600
}

impl Document {
    /// Parses the file, or reports every error with its path.
    pub fn parse(bytes: &[u8]) -> Result<Self, Vec<Finding>> {
        if bytes.len() > BYTES_MAX {
            let message = format!("the file exceeds the limit of {BYTES_MAX} bytes");
            return Err(vec![finding(String::new(), INVALID_VALUE, message)]);
        }
        let fields = compiler::input::parse(bytes).map_err(|problem| {
            if problem.findings.is_empty() {
                vec![finding(String::new(), INVALID_VALUE, problem.detail)]
            } else {
                problem.findings
            }
        })?;
        let schema = schemars::schema_for!(Self).to_value();
        let document: Self = compiler::input::parse_with_schema(&schema, &Value::Object(fields))?;
        let findings = document.validate();
        if findings.is_empty() {
            Ok(document)
        } else {
            Err(findings)
        }
    }

    fn validate(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (at, provider) in self.providers.iter().enumerate() {
            let before = self.providers.get(..at).unwrap_or_default();
            let mut report = |field: &str, message: &str| {
                let path = format!("/providers/{at}/{field}");
                findings.push(finding(path, INVALID_VALUE, message.to_owned()));
            };
            if before.iter().any(|other| other.name == provider.name) {
                report("name", "another provider already uses this name");
            }
            if before.iter().any(|other| other.issuer == provider.issuer) {
                report("issuer", "another provider already uses this issuer");
            }
            check_keys(provider, &mut report);
            check_workspace(&provider.workspace, &mut report);
            check_sign_in(provider, &mut report);
            match (&provider.kind.constant, &provider.kind.claim) {
                (Some(_), None) if provider.kind.values.is_empty() => {}
                (None, Some(_)) if !provider.kind.values.is_empty() => {}
                (_, _) => report(
                    "type",
                    "set either `constant`, or both `claim` and `values`",
                ),
            }
        }
        findings
    }
}

fn check_keys(provider: &Provider, report: &mut impl FnMut(&str, &str)) {
    let keys = &provider.keys;
    match (&keys.file, &keys.url) {
        (Some(_), None) if keys.ca_file.is_none() => {}
        (Some(_), None) => report(
            "keys/caFile",
            "`caFile` cannot be combined with `file`: remove it",
        ),
        (None, Some(url)) => {
            if !is_fetchable(url) {
                report(
                    "keys/url",
                    "use an `https:` URL, or `http:` with a loopback address, without a user name, password \
                     or fragment",
                );
            }
        }
        (None, None) if is_fetchable(&provider.issuer) => {}
        (None, None) => report(
            "keys",
            "set `file` or `url`: key discovery requires an `https:` issuer URL",
        ),
        (Some(_), Some(_)) => report("keys", "set either `file` or `url`, not both"),
    }
}

fn check_sign_in(provider: &Provider, report: &mut impl FnMut(&str, &str)) {
    let Some(sign_in) = &provider.sign_in else {
        return;
    };
    if !is_fetchable(&provider.issuer) {
        let message = "sign-in requires an `https:` issuer URL for endpoint discovery";
        report("signIn", message);
    }
    if !sign_in.scopes.iter().any(|scope| scope == "openid") {
        report("signIn/scopes", "the scopes must include `openid`");
    }
    for name in sign_in.parameters.keys() {
        if RESERVED_PARAMETERS.contains(&name.as_str()) {
            let pointer = format!("signIn/parameters/{name}");
            report(&pointer, "this parameter is set by the console: remove it");
        }
    }
}

/// Returns the URL of a provider's discovery document (`OpenID` Connect Discovery, section 4).
pub(super) fn discovery_url(issuer: &str) -> String {
    let issuer = issuer.trim_end_matches('/');
    format!("{issuer}/.well-known/openid-configuration")
}

fn check_workspace(workspace: &Workspace, report: &mut impl FnMut(&str, &str)) {
    match (&workspace.constant, &workspace.claim) {
        (Some(_), None) if workspace.among.is_empty() => {}
        (None, Some(_)) if !workspace.among.is_empty() => {}
        (_, _) => report(
            "workspace",
            "set either `constant`, or both `claim` and `among`",
        ),
    }
    for (at, allowed) in workspace.among.iter().enumerate() {
        if allowed != ANY && allowed.parse::<WorkspaceId>().is_err() {
            report(
                &format!("workspace/among/{at}"),
                "specify a workspace, or `*` for all workspaces except `global`",
            );
        }
    }
}

/// Returns `true` if it is safe to fetch keys from this URL. An attacker on the network who could replace the keys
/// could authenticate as anyone.
pub(super) fn is_fetchable(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else {
        return false;
    };
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_start_matches('[').trim_end_matches(']');
    let is_loopback =
        host == "localhost" || address.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    let is_plain =
        url.username().is_empty() && url.password().is_none() && url.fragment().is_none();
    is_plain
        && !host.is_empty()
        && (url.scheme() == "https" || (url.scheme() == "http" && is_loopback))
}
