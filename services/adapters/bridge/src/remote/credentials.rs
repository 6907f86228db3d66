//! The credentials of a request, from files, variables, OAuth servers and the credential store.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use outbound::{Options, secret::Setting};
use outbound_auth::{Secrets, oauth::TokenProvider};
use reqwest::{
    Request, Url,
    header::{AUTHORIZATION, COOKIE, HeaderMap, HeaderName, HeaderValue},
};

use super::stored::StoredCredential;
use crate::{
    credentials_error::{Cause, CredentialsError},
    file::{Auth, Basic, BridgeFileError, Personal, Remote},
    server::Server,
    sign_in::shared::SharedSignIn,
    store::Store,
};

/// The headers and query parameters that authenticate a request. It does not implement `Debug`, to keep it out of
/// logs.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    pub headers: HeaderMap,
    pub query: Vec<(String, String)>,
}

pub(super) struct CredentialSource {
    remote: Remote,
    oauth: Option<(Server, TokenProvider)>,
    /// The shared sign-in if `remote` specifies one, and otherwise a user's credential.
    stored: Option<StoredCredential>,
    pub secrets: Secrets,
}

impl Credentials {
    /// Adds the credentials to a request. They replace headers and query parameters with the same name, but are
    /// combined with existing cookies.
    pub fn apply(&self, request: &mut Request) {
        *request.url_mut() = self.url(request.url());
        for (name, value) in &self.headers {
            let cookies = if name == COOKIE {
                request.headers().get(name)
            } else {
                None
            };
            let joined = cookies.map(|it| [value.as_bytes(), b"; ", it.as_bytes()].concat());
            let joined = joined.and_then(|it| HeaderValue::from_bytes(&it).ok());
            let mut value = joined.unwrap_or_else(|| value.clone());
            value.set_sensitive(true);
            request.headers_mut().insert(name, value);
        }
    }

    /// Returns the URL with the credential query parameters added. Other parameters keep their encoding.
    pub fn url(&self, url: &Url) -> Url {
        let mut result = url.clone();
        if !self.query.is_empty() {
            let pairs = url.query().unwrap_or_default().split('&');
            let other_pairs: Vec<&str> = pairs
                .filter(|pair| !pair.is_empty())
                .zip(url.query_pairs())
                .filter(|(_, (name, _))| self.query.iter().all(|(own, _)| own != name))
                .map(|(pair, _)| pair)
                .collect();
            result.set_query(Some(&other_pairs.join("&")));
            result.query_pairs_mut().extend_pairs(&self.query);
        }
        result
    }
}

impl CredentialSource {
    pub fn new(remote: &Remote, options: &Options) -> Result<Self, BridgeFileError> {
        let is_authorization = |name: &String| AUTHORIZATION == name.as_str();
        if remote.auth.is_some() && remote.headers.keys().any(is_authorization) {
            return Err(BridgeFileError::AuthConflict);
        }
        let secrets = Secrets::default();
        for secret in &remote.embedded_secrets {
            secrets.register(&secret.value);
        }
        let oauth = match &remote.auth {
            Some(Auth::OAuth(oauth)) => {
                let server = Server::new(&oauth.token_url, options)?;
                let tokens =
                    TokenProvider::new(oauth.clone(), server.url.clone(), secrets.clone())?;
                Some((server, tokens))
            }
            Some(Auth::Basic(_)) | None => None,
        };
        let stored = match &remote.stored_credential {
            Some(name) => {
                Some(SharedSignIn::new(name, remote, &Store::from_environment())?.credential())
            }
            None => None,
        };
        let source = Self {
            remote: remote.clone(),
            oauth,
            stored,
            secrets,
        };
        source.read()?;
        Ok(source)
    }

    pub fn for_user(&self, credential: StoredCredential) -> Self {
        assert!(
            !self.remote.has_authorization() && self.stored.is_none(),
            "a personal tool is served without its shared credential"
        );
        Self {
            remote: self.remote.clone(),
            oauth: None,
            stored: Some(credential),
            secrets: Secrets::default(),
        }
    }

    pub async fn current(&self) -> Result<Credentials, CredentialsError> {
        let mut credentials = self.read()?;
        if let Some((server, tokens)) = &self.oauth {
            let token = tokens.access_token(&server.client()).await;
            let token = token.map_err(|it| Cause::transient_if(it.is_transient).error(it))?;
            let bearer = format!("Bearer {token}");
            self.insert(&mut credentials, AUTHORIZATION.as_str(), &bearer)?;
        }
        if let Some(stored) = &self.stored {
            let secret = stored.secret(&self.secrets).await;
            self.add_stored(&mut credentials, secret.map_err(|it| self.with_remedy(it))?)?;
        }
        Ok(credentials)
    }

    pub fn secret_sources(&self) -> BTreeSet<String> {
        let describe = |setting: &Setting| match setting {
            Setting::File(it) => Some(format!("`{}`", it.file.display())),
            Setting::Variable(it) => Some(format!("the variable `{}`", it.variable)),
            Setting::Held(_) => {
                Some("the MCP client's variable, and restart that client".to_owned())
            }
            Setting::Text(_) => None,
        };
        let settings = self
            .remote
            .headers
            .values()
            .chain(self.remote.query.values());
        settings.filter_map(describe).collect()
    }

    pub fn rejection(&self) -> Option<CredentialsError> {
        let error = Cause::Expired.error("the server rejected the account's credential");
        self.stored.is_some().then(|| self.with_remedy(error))
    }

    /// The user of a call cannot renew a shared sign-in, so its expiry must not make the call wait for them.
    fn with_remedy(&self, error: CredentialsError) -> CredentialsError {
        match &self.remote.stored_credential {
            Some(name) if error.cause == Cause::Expired => Cause::Permanent.error(format!(
                "{error}: run `controlplane check --sign-in {name}`, or repeat `skill import` with `--sign-in`"
            )),
            Some(_) | None => error,
        }
    }

    fn add_stored(
        &self,
        credentials: &mut Credentials,
        secret: String,
    ) -> Result<(), BridgeFileError> {
        match (&self.remote.stored_credential, &self.remote.personal) {
            (None, Personal::Query { query }) => {
                credentials.query.push((query.clone(), secret));
                Ok(())
            }
            (None, Personal::Header { header, prefix }) => {
                let default = if AUTHORIZATION == header.as_str() {
                    "Bearer "
                } else {
                    ""
                };
                let prefix = prefix.as_deref().unwrap_or(default);
                // Users may paste their key with its prefix.
                let key = secret.strip_prefix(prefix).unwrap_or(&secret);
                self.secrets.register(key);
                self.insert(credentials, header, &format!("{prefix}{key}"))
            }
            _ => self.insert(
                credentials,
                AUTHORIZATION.as_str(),
                &format!("Bearer {secret}"),
            ),
        }
    }

    /// Invalidates a rejected OAuth token. Nothing else is cached, because files are read for every request.
    pub fn invalidate(&self, credentials: &Credentials) {
        let header = credentials.headers.get(AUTHORIZATION);
        let token = header.and_then(|it| it.to_str().ok()?.strip_prefix("Bearer "));
        let Some(token) = token else {
            return;
        };
        if let Some((_, tokens)) = &self.oauth {
            tokens.invalidate(token);
        }
        if let Some(stored) = &self.stored {
            stored.invalidate(token);
        }
    }

    /// Reads the credentials that need no token request.
    fn read(&self) -> Result<Credentials, BridgeFileError> {
        let mut credentials = Credentials::default();
        for (name, setting) in &self.remote.headers {
            self.insert(&mut credentials, name, &self.secrets.resolve(setting)?)?;
        }
        for (name, setting) in &self.remote.query {
            let value = self.secrets.resolve(setting)?;
            credentials.query.push((name.clone(), value));
        }
        if let Some(Auth::Basic(basic)) = &self.remote.auth {
            let header = format!("Basic {}", STANDARD.encode(self.user_and_password(basic)?));
            self.insert(&mut credentials, AUTHORIZATION.as_str(), &header)?;
        }
        Ok(credentials)
    }

    /// Returns `user:password` and registers the secrets for masking. A user name with a secret password is not
    /// masked, because it is often an account ID that appears in every response.
    fn user_and_password(&self, basic: &Basic) -> Result<String, BridgeFileError> {
        let username = basic.username.read_value()?;
        let password = basic
            .password
            .as_ref()
            .map(Setting::read_value)
            .transpose()?;
        let (user, password) = match &password {
            Some(password) => (username.as_str(), password.as_str()),
            None => username.split_once(':').unwrap_or((&username, "")),
        };
        // Some APIs take the key as the user name, with an empty or placeholder password.
        let is_placeholder =
            password.len() <= 1 || matches!(basic.password, Some(Setting::Text(_)));
        if is_placeholder && !matches!(basic.username, Setting::Text(_)) {
            self.secrets.register(user);
        }
        self.secrets.register(password);
        let pair = format!("{user}:{password}");
        self.secrets.register(&pair);
        Ok(pair)
    }

    fn insert(
        &self,
        credentials: &mut Credentials,
        name: &str,
        value: &str,
    ) -> Result<(), BridgeFileError> {
        let invalid = || BridgeFileError::Header(name.to_owned());
        let name = name.parse::<HeaderName>().map_err(|_| invalid())?;
        if name == AUTHORIZATION {
            // Mask the `Authorization` value in responses, even if the bridge file contains it as plain text.
            self.secrets.register(value);
        }
        let mut value = HeaderValue::from_str(value).map_err(|_| invalid())?;
        value.set_sensitive(true);
        credentials.headers.insert(name, value);
        Ok(())
    }
}
