//! User sign-in through an identity provider, using the `OpenID` Connect authorization code flow with PKCE.
//!
//! The authorization request and the resulting code pass through the user's browser. This process then exchanges
//! the code for tokens directly with the provider. `nonce` binds the ID token to the request. The code is useless
//! without the `verifier`, which the browser holds only in an encrypted cookie.

use std::{collections::BTreeMap, fs, io, sync::Arc, time::Duration};

use contracts::{time::Timestamp, truncate, wording::sanitize_text};
use oauth2::{
    AuthUrl, ClientId, CsrfToken, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, Scope,
    basic::BasicClient,
};
use outbound_auth::oauth::request::{ClientAuthentication, Grant, RequestError, TokenRequest};
use reqwest::{StatusCode, Url};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::{
    sync::{Mutex, Semaphore},
    time::Instant,
};

use super::{
    Providers, TrustedProvider,
    claims::{self, unix_seconds},
    document::{Provider, SignIn, TokenKind, discovery_url, is_fetchable},
    fetch::{FetchError, Fetcher},
    key_set_error::KeySetError,
    session_claims::Session,
    token::Token,
    token_error::InvalidToken,
    validate, verify_signature,
};

/// How long the provider's endpoints are cached, and how long a failed discovery is cached.
const DISCOVERY_TTL: Duration = Duration::from_mins(10);
const DISCOVERY_FAILURE_TTL: Duration = Duration::from_secs(5);

/// The maximum length of a provider's error message. Entra ID messages have about 500 characters.
const PROVIDER_ERROR_CHARS_MAX: usize = 800;

/// The maximum number of concurrent code exchanges. Further exchanges wait, so that this process cannot be used to
/// flood a provider.
const EXCHANGES_MAX: usize = 16;

/// The state of a sign-in in progress. Stored only in the browser that started it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingSignIn {
    /// The provider's name in the identity providers file.
    pub provider: String,
    pub state: String,
    pub nonce: String,
    pub verifier: String,
    /// The URL that the provider redirects the browser to.
    pub redirect_uri: String,
    /// The page to open after sign-in.
    pub next: String,
    /// When the sign-in attempt expires, as a Unix time in seconds.
    pub until: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum SignInError {
    #[error("no provider with this name is configured for sign-in")]
    UnknownProvider,
    #[error("the request to the provider failed")]
    Unreachable(#[from] FetchError),
    #[error("the provider rejected the authorization code ({status}): {reason}")]
    Rejected { status: StatusCode, reason: String },
    #[error("the console's address or the provider's token URL is invalid")]
    InvalidUrl,
    #[error("the provider's response is missing `{0}`")]
    NoToken(&'static str),
    #[error("cannot read the client secret: check `signIn.clientSecretFile`")]
    Secret(#[source] io::Error),
    #[error("the {what} from the provider was rejected")]
    Invalid {
        what: &'static str,
        #[source]
        reason: InvalidToken,
    },
}

/// The console's OIDC client for one provider.
pub struct Client {
    issuer: String,
    fetcher: Fetcher,
    discovery_cache: Mutex<Option<CachedDiscovery>>,
    exchanges: Semaphore,
}

struct CachedDiscovery {
    fetched_at: Instant,
    /// The discovered endpoints, or `None` if discovery failed.
    endpoints: Option<Arc<ProviderEndpoints>>,
}

/// The provider's endpoints.
struct ProviderEndpoints {
    authorization: Url,
    token: Url,
    authentication: ClientAuthentication,
}

/// The tokens for an authorization code. The provider's settings determine which ones a sign-in needs.
struct IssuedTokens {
    id: Option<String>,
    access: Option<String>,
}

impl Client {
    pub fn open(provider: &Provider) -> Result<Self, KeySetError> {
        let url = discovery_url(&provider.issuer);
        Ok(Self {
            issuer: provider.issuer.clone(),
            fetcher: Fetcher::open(&url, provider.keys.ca_file.as_deref())?,
            discovery_cache: Mutex::default(),
            exchanges: Semaphore::new(EXCHANGES_MAX),
        })
    }

    /// Returns the provider's endpoints. They are cached because anyone can start a sign-in.
    async fn endpoints(&self) -> Result<Arc<ProviderEndpoints>, FetchError> {
        let mut cache = self.discovery_cache.lock().await;
        if let Some(cached) = cache.as_ref() {
            let age = cached.fetched_at.elapsed();
            match &cached.endpoints {
                Some(endpoints) if age < DISCOVERY_TTL => return Ok(Arc::clone(endpoints)),
                None if age < DISCOVERY_FAILURE_TTL => {
                    let missing = "the sign-in endpoints on the last attempt";
                    return Err(FetchError::MissingMetadata(missing));
                }
                Some(_) | None => {}
            }
        }
        let found = self.discover().await.map(Arc::new);
        *cache = Some(CachedDiscovery {
            fetched_at: Instant::now(),
            endpoints: found.as_ref().ok().cloned(),
        });
        found
    }

    async fn discover(&self) -> Result<ProviderEndpoints, FetchError> {
        let fields = self.fetcher.discovery_document(&self.issuer).await?;
        let url = |name: &str| {
            let url = fields.get(name).and_then(Value::as_str);
            url.filter(|url| is_fetchable(url))
                .and_then(|url| Url::parse(url).ok())
        };
        let methods = fields.get("token_endpoint_auth_methods_supported");
        let methods = methods.and_then(Value::as_array);
        let has_basic = methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic"));
        Ok(ProviderEndpoints {
            authorization: url("authorization_endpoint").ok_or(FetchError::MissingMetadata(
                "a usable sign-in URL (`authorization_endpoint`)",
            ))?,
            token: url("token_endpoint").ok_or(FetchError::MissingMetadata(
                "a usable token URL (`token_endpoint`)",
            ))?,
            authentication: if has_basic {
                ClientAuthentication::Basic
            } else {
                ClientAuthentication::Body
            },
        })
    }

    /// Exchanges the authorization code for tokens.
    async fn exchange(
        &self,
        sign_in: &SignIn,
        pending: &PendingSignIn,
        code: &str,
    ) -> Result<IssuedTokens, SignInError> {
        let secret = sign_in.client_secret_file.as_ref().map(fs::read_to_string);
        let secret = secret.transpose().map_err(SignInError::Secret)?;
        let secret = secret.as_deref().map(str::trim_end);
        if secret == Some("") {
            return Err(SignInError::Secret(io::Error::other("the file is empty")));
        }
        let endpoints = self.endpoints().await?;
        let request = TokenRequest {
            url: &endpoints.token,
            client_id: &sign_in.client_id,
            client_secret: secret,
            authentication: endpoints.authentication,
            grant: Grant::Code {
                code,
                verifier: &pending.verifier,
                redirect_uri: &pending.redirect_url()?,
            },
            scopes: &[],
            parameters: &BTreeMap::new(),
        };
        let _permit = self.exchanges.acquire().await;
        match request.send(&self.fetcher.client()).await {
            Ok(tokens) => Ok(IssuedTokens {
                id: tokens.id_token,
                access: Some(tokens.access_token),
            }),
            Err(RequestError::Rejected(response)) if response.status == StatusCode::OK => {
                Ok(IssuedTokens {
                    id: response.field("id_token").map(str::to_owned),
                    access: None,
                })
            }
            Err(RequestError::Rejected(response)) => {
                let secrets = outbound_auth::Secrets::default();
                secrets.register(secret.unwrap_or_default());
                let description = response.field("error_description");
                let description = description.map(|it| secrets.mask(it));
                Err(SignInError::Rejected {
                    status: response.status,
                    reason: provider_error(response.field("error"), description.as_deref()),
                })
            }
            Err(RequestError::Http(error)) => Err(FetchError::Http(error).into()),
            Err(RequestError::TooLarge) => Err(FetchError::TooLong.into()),
            Err(RequestError::Invalid) => Err(SignInError::InvalidUrl),
        }
    }
}

/// Formats a provider's `error` and `error_description` as one line of limited length.
pub fn provider_error(code: Option<&str>, description: Option<&str>) -> String {
    let parts: Vec<&str> = code.into_iter().chain(description).collect();
    if parts.is_empty() {
        return "no reason given".to_owned();
    }
    let words = parts.join(": ");
    let line = sanitize_text(&words.split_whitespace().collect::<Vec<_>>().join(" "));
    truncate::chars(&line, PROVIDER_ERROR_CHARS_MAX)
}

impl PendingSignIn {
    fn redirect_url(&self) -> Result<RedirectUrl, SignInError> {
        RedirectUrl::new(self.redirect_uri.clone()).map_err(|_| SignInError::InvalidUrl)
    }
}

impl Providers {
    /// Returns the names of the providers that support sign-in.
    pub fn sign_in_providers(&self) -> Vec<String> {
        let all = self.current();
        let open = all.iter().filter(|trusted| trusted.client.is_some());
        open.map(|trusted| trusted.provider.name.clone()).collect()
    }

    /// Returns the authorization URL to redirect the user to.
    pub async fn authorization_url(&self, pending: &PendingSignIn) -> Result<Url, SignInError> {
        let all = self.current();
        let (_, sign_in, client) = client(&all, &pending.provider)?;
        let url = client.endpoints().await?.authorization.clone();
        let oauth = BasicClient::new(ClientId::new(sign_in.client_id.clone()))
            .set_auth_uri(AuthUrl::from_url(url))
            .set_redirect_uri(pending.redirect_url()?);
        let verifier = PkceCodeVerifier::new(pending.verifier.clone());
        let mut request = oauth
            .authorize_url(|| CsrfToken::new(pending.state.clone()))
            .add_scopes(sign_in.scopes.iter().cloned().map(Scope::new))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .add_extra_param("nonce", &pending.nonce);
        for (name, value) in &sign_in.parameters {
            request = request.add_extra_param(name, value);
        }
        Ok(request.url().0)
    }

    /// Completes a sign-in with the authorization `code` and returns the user's session.
    pub async fn complete_sign_in(
        &self,
        pending: &PendingSignIn,
        code: &str,
        now: Timestamp,
    ) -> Result<Session, SignInError> {
        let all = self.current();
        let (trusted, sign_in, client) = client(&all, &pending.provider)?;
        let tokens = client.exchange(sign_in, pending, code).await?;
        let id_token = tokens.id.ok_or(SignInError::NoToken("id_token"))?;
        let id = check_id_token(trusted, sign_in, pending, &id_token, now).await;
        let id = id.map_err(|reason| self.reject_token("ID token", reason, Some(&id_token)))?;
        let claims = match sign_in.token {
            TokenKind::Id => id,
            TokenKind::Access => {
                let access = &tokens.access.ok_or(SignInError::NoToken("access_token"))?;
                let checked = check_access_token(trusted, access, now).await;
                checked.map_err(|reason| self.reject_token("access token", reason, Some(access)))?
            }
        };
        let provider = &trusted.provider;
        claims::map_principal(provider, &claims)
            .map_err(|reason| self.reject_token("user account", reason, None))?;
        if claims::has_group_overage(provider, &claims) {
            let reason = InvalidToken::GroupOverage;
            tracing::warn!(
                provider = provider.name,
                "a user may lack permissions: {reason}"
            );
        }
        let until = unix_seconds(now).saturating_add(sign_in.session_seconds.into());
        Ok(Session::of(provider, &claims, until))
    }

    fn reject_token(
        &self,
        what: &'static str,
        reason: InvalidToken,
        token: Option<&str>,
    ) -> SignInError {
        let token = token.and_then(|text| Token::parse(text).ok());
        self.log_rejection(reason, token.as_ref());
        SignInError::Invalid { what, reason }
    }
}

fn client<'a>(
    all: &'a [TrustedProvider],
    name: &str,
) -> Result<(&'a TrustedProvider, &'a SignIn, &'a Client), SignInError> {
    let trusted = all.iter().find(|trusted| trusted.provider.name == name);
    let found = trusted.and_then(|trusted| {
        let sign_in = trusted.provider.sign_in.as_ref()?;
        Some((trusted, sign_in, trusted.client.as_deref()?))
    });
    found.ok_or(SignInError::UnknownProvider)
}

/// Validates the ID token (`OpenID` Connect Core, section 3.1.3.7) and returns its claims.
async fn check_id_token(
    trusted: &TrustedProvider,
    sign_in: &SignIn,
    pending: &PendingSignIn,
    text: &str,
    now: Timestamp,
) -> Result<Value, InvalidToken> {
    let token = Token::parse(text)?;
    verify_signature(std::slice::from_ref(trusted), &token).await?;
    let claims = &token.claims;
    claims::check_times(&trusted.provider, claims, now)?;
    let own = std::slice::from_ref(&sign_in.client_id);
    let is_for_another = match (claims.get("aud"), claims.get("azp")) {
        (_, Some(client)) => *client != *sign_in.client_id,
        (Some(Value::Array(named)), None) => named.len() != 1,
        (_, None) => false,
    };
    if !claims::has_audience(claims, own) || is_for_another {
        return Err(InvalidToken::Audience);
    }
    if claims.get("nonce").and_then(Value::as_str) != Some(&pending.nonce) {
        return Err(InvalidToken::Nonce);
    }
    Ok(token.claims)
}

/// Validates the access token as if a caller had sent it, and returns its claims.
async fn check_access_token(
    trusted: &TrustedProvider,
    text: &str,
    now: Timestamp,
) -> Result<Value, InvalidToken> {
    let token = Token::parse(text)?;
    validate(std::slice::from_ref(trusted), &token, now).await?;
    Ok(token.claims)
}
