//! Authenticates callers with tokens signed by an identity provider (JWTs, as in OIDC and OAuth 2.0). A
//! configuration file lists the providers and their rules.
//!
//! Until its signature is verified, a token is used only to select the provider whose keys should verify it. Tokens
//! from unlisted providers are rejected, and unmapped claims grant nothing.
//!
//! Shared secrets (HMAC), unsigned tokens, encrypted tokens and token introspection are deliberately unsupported. A
//! token is valid until it expires, unless the file revokes it.
//!
//! The `openidconnect` crate is not used: it verifies only ID tokens, not the access tokens that callers send, so most
//! of this module would remain, next to a second set of RSA and elliptic curve implementations.
//!
//! * [`document`]: the file format
//! * [`token`]: token parsing; [`token_error`]: reasons for rejecting a token
//! * [`key_set`], [`remote`]: sources of the providers' public keys; [`key_set_error`]: why one is unusable
//! * [`keys`], [`signature`]: signature verification with the `jsonwebtoken` crate
//! * [`claims`]: the mapping from a valid token to a principal
//! * [`sign_in`]: user sign-in through a provider; [`session_claims`]: the claims stored in a session
//! * [`mcp`]: the tokens of MCP clients
//! * [`fetch`]: HTTP requests to a provider

mod claims;
pub mod document;
mod fetch;
mod key_set;
mod key_set_error;
pub mod keys;
pub mod mcp;
mod remote;
pub mod session_claims;
pub mod sign_in;
mod signature;
pub mod token;
pub mod token_error;

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use compiler::schema::findings::{INVALID_VALUE, finding};
use contracts::{canonical::parsing::file, plan::Finding, time::Timestamp, truncate};
use journal::format_error_chain;
use serde_json::Value;
use tokio::time::Instant;

use self::{
    document::{Document, Provider},
    key_set::KeySet,
    sign_in::Client,
    token::Token,
};
pub use self::{
    token::looks_like_jwt,
    token_error::{InvalidToken, TOKEN_BYTES_MAX},
};
use crate::{
    principals::{assignable, principal::Principal},
    watched::Watched,
};

/// The maximum number of rejected tokens logged per second, so that invalid tokens cannot flood the log.
const LOG_LINES_PER_SECOND_MAX: u32 = 20;

#[derive(Debug, thiserror::Error)]
pub enum ProvidersError {
    #[error("cannot read the identity providers file `{path}`")]
    Unreadable {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("invalid identity providers file `{0}`: {list}", list = render_findings(.1))]
    InvalidContent(String, Vec<Finding>),
}

fn render_findings(findings: &[Finding]) -> String {
    let findings = findings.iter().map(|finding| match finding.path.as_str() {
        "" => finding.message.clone(),
        path => format!("`{path}`: {}", finding.message),
    });
    findings.collect::<Vec<_>>().join("; ")
}

/// The configured identity providers. The file is reloaded when it changes.
pub struct Providers {
    path: PathBuf,
    /// The URL of the MCP endpoint, which is an audience of every provider.
    mcp_url: Option<String>,
    watched: Watched<Vec<TrustedProvider>>,
    /// Providers whose key sets were opened before the file was rejected for errors in other providers. They are
    /// cached so that each reload attempt does not open the key sets again.
    pending: Mutex<Vec<TrustedProvider>>,
    log_quota: Mutex<LogQuota>,
}

#[derive(Clone)]
struct TrustedProvider {
    provider: Provider,
    keys: Arc<KeySet>,
    /// The OIDC client, if the provider supports sign-in.
    client: Option<Arc<Client>>,
}

struct LogQuota {
    since: Instant,
    lines: u32,
}

impl Providers {
    /// Returns whether an ID has the prefix of a configured provider.
    pub fn issues(&self, id: &contracts::ids::PrincipalId) -> bool {
        let prefix = id.as_str().split_once(':').map(|(prefix, _)| prefix);
        let all = self.current();
        all.iter()
            .any(|trusted| prefix == Some(trusted.provider.name.as_str()))
    }

    /// Returns whether a provider's configuration specifies this workspace by name.
    pub fn names_workspace(&self, name: &contracts::ids::WorkspaceId) -> bool {
        self.current().iter().any(|trusted| {
            let workspace = &trusted.provider.workspace;
            workspace.constant.as_ref() == Some(name)
                || workspace.among.iter().any(|it| it == name.as_str())
        })
    }

    /// Returns the teams that the providers of a workspace map groups to.
    pub fn teams(&self, name: &contracts::ids::WorkspaceId) -> std::collections::BTreeSet<String> {
        let all = self.current();
        let providers = all.iter().map(|it| &it.provider);
        let mappings = providers
            .filter(|it| it.workspace.constant.as_ref() == Some(name) || it.workspace.allows(name))
            .filter_map(|it| it.grants.as_ref());
        let grants = mappings.flat_map(|it| it.values.values().flatten());
        grants
            .filter_map(|it| it.strip_prefix(contracts::principal::TEAM_GRANT))
            .map(str::to_owned)
            .collect()
    }

    /// Loads the file, which must exist.
    pub fn load(path: &Path, public_url: Option<&str>) -> Result<Self, ProvidersError> {
        let mcp_url = public_url.map(|url| format!("{}/mcp", url.trim_end_matches('/')));
        let paths = vec![path.to_owned()];
        let mut pending = Vec::new();
        let read = || read(path, mcp_url.as_deref(), &[], &mut pending);
        Ok(Self {
            path: path.to_owned(),
            watched: Watched::load("the identity providers", paths, read)?,
            mcp_url,
            pending: Mutex::default(),
            log_quota: Mutex::new(LogQuota {
                since: Instant::now(),
                lines: 0,
            }),
        })
    }

    /// Returns the token's principal if the token is valid at `now`.
    pub async fn authenticate(
        &self,
        text: &str,
        now: Timestamp,
    ) -> Result<Principal, InvalidToken> {
        let token = Token::parse(text).inspect_err(|reason| self.log_rejection(*reason, None))?;
        let all = self.current();
        let validated = validate(&all, &token, now).await;
        let validated = validated.inspect_err(|reason| self.log_rejection(*reason, Some(&token)));
        validated.map(|(_, principal)| principal)
    }

    pub(crate) fn check_file(&self) {
        self.current();
    }

    fn current(&self) -> Arc<Vec<TrustedProvider>> {
        self.watched.current(|active| {
            let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
            read(&self.path, self.mcp_url.as_deref(), active, &mut pending)
        })
    }

    /// Logs why a token was rejected, for operators. Values from the token are escaped.
    pub(crate) fn log_rejection(&self, reason: InvalidToken, token: Option<&Token<'_>>) {
        let mut quota = self
            .log_quota
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if quota.since.elapsed() >= Duration::from_secs(1) {
            if let Some(more @ 1..) = quota.lines.checked_sub(LOG_LINES_PER_SECOND_MAX) {
                tracing::info!(
                    more,
                    "more tokens were rejected but not logged individually"
                );
            }
            *quota = LogQuota {
                since: Instant::now(),
                lines: 0,
            };
        }
        quota.lines = quota.lines.saturating_add(1);
        if quota.lines > LOG_LINES_PER_SECOND_MAX {
            return;
        }
        let issuer = token.and_then(|token| token.claims.get("iss")?.as_str());
        let kid = token.and_then(|token| token.header.key_id.as_deref());
        let (setting, found) = token
            .and_then(|token| mismatched_setting(reason, token))
            .unzip();
        tracing::info!(
            issuer = issuer.map(escape_for_log),
            kid = kid.map(escape_for_log),
            setting,
            found = found.map(|found| escape_for_log(&found)),
            "token rejected: {reason}"
        );
    }
}

/// Verifies the signature and the claims of an access token. Returns its provider and its principal.
async fn validate<'a>(
    all: &'a [TrustedProvider],
    token: &Token<'_>,
    now: Timestamp,
) -> Result<(&'a Provider, Principal), InvalidToken> {
    let provider = &verify_signature(all, token).await?.provider;
    Ok((provider, claims::principal(provider, &token.claims, now)?))
}

/// Finds the provider that issued the token and verifies the signature.
async fn verify_signature<'a>(
    all: &'a [TrustedProvider],
    token: &Token<'_>,
) -> Result<&'a TrustedProvider, InvalidToken> {
    let trusted = find_issuer(all, &token.claims)?;
    let provider = &trusted.provider;
    let header = &token.header;
    if !provider.algorithms.contains(&header.algorithm) {
        return Err(InvalidToken::Algorithm);
    }
    let kind = header.kind.as_ref();
    if kind.is_some_and(|kind| !is_allowed_type(&provider.types, kind)) {
        return Err(InvalidToken::Type);
    }
    trusted.keys.verify(token).await?;
    Ok(trusted)
}

fn find_issuer<'a>(
    all: &'a [TrustedProvider],
    claims: &Value,
) -> Result<&'a TrustedProvider, InvalidToken> {
    let issuer = claims.get("iss").and_then(Value::as_str);
    let is_issuer = |it: &&TrustedProvider| Some(it.provider.issuer.as_str()) == issuer;
    all.iter().find(is_issuer).ok_or(InvalidToken::Issuer)
}

/// Returns the setting that the token does not match and the token's actual value, so that an operator can correct
/// a misconfiguration from the log.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no single setting explains the other reasons"
)]
fn mismatched_setting(reason: InvalidToken, token: &Token<'_>) -> Option<(&'static str, String)> {
    let claim = |name: &str| {
        let value = token.claims.get(name)?;
        let text = value.as_str();
        Some(text.map_or_else(|| value.to_string(), str::to_owned))
    };
    let found = match reason {
        InvalidToken::Issuer => ("issuer", claim("iss")?),
        InvalidToken::Audience => ("audiences", claim("aud")?),
        InvalidToken::Type => ("types", token.header.kind.clone()?),
        InvalidToken::Algorithm => {
            let algorithm = jsonwebtoken::Algorithm::from(token.header.algorithm);
            ("algorithms", format!("{algorithm:?}"))
        }
        InvalidToken::LifetimeTooLong => {
            let seconds = |name: &str| token.claims.get(name)?.as_u64();
            let lifetime = seconds("exp")?.checked_sub(seconds("iat")?)?;
            ("maxLifetimeSeconds", lifetime.to_string())
        }
        _ => return None,
    };
    Some(found)
}

/// Returns `true` if `found` is one of the media types. The `application/` prefix is optional and case is ignored
/// (RFC 7515, section 4.1.9).
fn is_allowed_type(types: &[String], found: &str) -> bool {
    let short = |text: &str| {
        let lower = text.to_ascii_lowercase();
        let subtype = lower.strip_prefix("application/");
        subtype.unwrap_or(&lower).to_owned()
    };
    types.iter().any(|allowed| short(allowed) == short(found))
}

fn escape_for_log(text: &str) -> String {
    truncate::chars(text, 100).escape_debug().to_string()
}

/// Reads the providers file. Reuses the key sets in `active` and `pending` whose configuration is unchanged. If a
/// provider cannot be opened, the valid providers are stored in `pending` for the next attempt.
fn read(
    path: &Path,
    mcp_url: Option<&str>,
    active: &[TrustedProvider],
    pending: &mut Vec<TrustedProvider>,
) -> Result<Vec<TrustedProvider>, ProvidersError> {
    let shown = || path.display().to_string();
    let unreadable = |source| ProvidersError::Unreadable {
        path: shown(),
        source,
    };
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        // The file was deleted at runtime, so stop trusting its providers.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !active.is_empty() => {
            tracing::error!(
                path = shown(),
                "the identity providers file was removed: tokens from these providers are now rejected"
            );
            return Ok(Vec::new());
        }
        Err(source) => return Err(unreadable(source)),
    };
    let invalid_content = |findings| ProvidersError::InvalidContent(shown(), findings);
    let file = file::decode(&bytes, path)
        .map_err(|error| unreadable(io::Error::new(io::ErrorKind::InvalidData, error)))?;
    let document = Document::parse(file.json.as_bytes()).map_err(invalid_content)?;
    let mut trusted = Vec::new();
    let mut findings = Vec::new();
    for (at, mut provider) in document.providers.into_iter().enumerate() {
        provider.audiences.extend(mcp_url.map(str::to_owned));
        let reusable = active.iter().chain(pending.iter()).find(|existing| {
            existing.provider.keys == provider.keys && existing.provider.issuer == provider.issuer
        });
        let keys = match reusable {
            Some(existing) => Ok(Arc::clone(&existing.keys)),
            None => KeySet::open(&provider).map(Arc::new),
        };
        let client = provider.sign_in.as_ref().map(|_| Client::open(&provider));
        let opened = keys.and_then(|keys| Ok((keys, client.transpose()?)));
        match opened {
            Ok((keys, client)) => trusted.push(TrustedProvider {
                provider,
                keys,
                client: client.map(Arc::new),
            }),
            Err(error) => {
                let pointer = format!("/providers/{at}/keys");
                findings.push(finding(pointer, INVALID_VALUE, format_error_chain(&error)));
            }
        }
    }
    if !findings.is_empty() {
        *pending = trusted;
        return Err(invalid_content(findings));
    }
    pending.clear();
    let mapped = trusted.iter().filter_map(|it| it.provider.grants.as_ref());
    let grants = mapped.flat_map(|grants| grants.values.values().flatten());
    assignable::warn_about_typos(path, grants);
    let names: Vec<_> = trusted.iter().map(|it| it.provider.name.as_str()).collect();
    tracing::info!(
        file = shown(),
        providers = names.join(", "),
        "identity providers loaded"
    );
    Ok(trusted)
}
