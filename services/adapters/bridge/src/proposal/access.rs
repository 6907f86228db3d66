//! Converts the credentials passed to `skill import` to the server section of a bridge file, according to the
//! security schemes that the server declares. Secret files are referenced by path, never copied.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use crate::file::{Auth, Basic, OAuth, Personal, Remote, SecretFile, Setting, SignIn, Tls};

const AUTHORIZATION: &str = "Authorization";

/// An authentication method that a server accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scheme {
    Bearer,
    Basic,
    /// An API key in the header, query parameter or cookie with this name.
    Header(String),
    Query(String),
    Cookie(String),
    OAuth {
        /// The authorization and token endpoints of the authorization code flow.
        sign_in_urls: Option<(String, String)>,
        token_url: Option<String>,
        scopes: Vec<String>,
    },
    ClientCertificate,
    /// A description of a scheme that the bridge does not support.
    Unsupported(String),
}

/// The credentials and connection settings that the user supplied.
#[derive(Debug, Clone, Default)]
pub struct Access {
    /// The secret for the first scheme that accepts one. If there is no such scheme, it is sent as a bearer token.
    pub token_file: Option<PathBuf>,
    /// Secret files, keyed by the name of their scheme, header or query parameter.
    pub credentials: BTreeMap<String, PathBuf>,
    pub headers: BTreeMap<String, PathBuf>,
    pub query: BTreeMap<String, PathBuf>,
    pub oauth: Option<OAuthClient>,
    /// Whether `oauth` is the client for a sign-in with a browser.
    pub signs_in: bool,
    pub personal: Personal,
    pub tls: Tls,
    pub allow_private: bool,
}

#[derive(Debug, Clone, Default)]
pub struct OAuthClient {
    pub id: String,
    pub secret_file: Option<PathBuf>,
    pub refresh_token_file: Option<PathBuf>,
    /// Overrides for the scheme's token URL and scopes.
    pub token_url: Option<String>,
    pub scopes: Vec<String>,
}

pub struct ConfiguredServer {
    pub server: Remote,
    /// The names of the schemes that have credentials.
    pub schemes: BTreeSet<String>,
    pub notes: Vec<String>,
}

impl Access {
    /// Builds the settings for a server. `schemes` is in order of preference.
    pub fn configure(
        &self,
        url: String,
        schemes: &[(String, Scheme)],
    ) -> Result<ConfiguredServer, String> {
        let files = |files: &BTreeMap<String, PathBuf>| {
            let files = files.iter();
            files
                .map(|(name, file)| (name.clone(), secret(file, "")))
                .collect()
        };
        let mut configured = ConfiguredServer {
            server: Remote {
                url,
                headers: files(&self.headers),
                query: files(&self.query),
                personal: self.personal.clone(),
                tls: self.tls.clone(),
                private: self.allow_private,
                ..Remote::default()
            },
            schemes: BTreeSet::new(),
            notes: Vec::new(),
        };
        for (name, file) in &self.credentials {
            let Some((_, scheme)) = schemes.iter().find(|(declared, _)| declared == name) else {
                let names: Vec<&str> = schemes.iter().map(|(name, _)| name.as_str()).collect();
                return Err(format!(
                    "unknown security scheme `{name}`; the document declares [{}]",
                    names.join(", ")
                ));
            };
            configured.add(name, scheme, file)?;
        }
        if let Some(file) = &self.token_file {
            configured.add_token(schemes, file)?;
        }
        if self.uses_browser() {
            configured.server.sign_in = self.sign_in(schemes);
        } else if let Some(client) = &self.oauth {
            configured.add_oauth(schemes, client)?;
        }
        for (name, scheme) in schemes {
            if self.satisfies(scheme) {
                configured.schemes.insert(name.clone());
            }
        }
        // An unreadable secret file is only a note, because the file may exist only on the bridge's machine.
        let secret_files = [&self.credentials, &self.headers, &self.query]
            .into_iter()
            .flat_map(BTreeMap::values);
        let unreadable = secret_files
            .chain(&self.token_file)
            .filter_map(|file| outbound::secret::read(file).err());
        configured
            .notes
            .extend(unreadable.map(|error| format!("{error}; the bridge needs it to start")));
        let url = reqwest::Url::parse(&configured.server.url).ok();
        let host = url.as_ref().and_then(reqwest::Url::host_str);
        if !self.allow_private && host.is_some_and(outbound::address::is_private_literal) {
            let note = "the server has a private address, which the bridge rejects: import again with `--private`";
            configured.notes.push(note.to_owned());
        }
        if configured.schemes.is_empty() {
            let advice = schemes
                .iter()
                .map(|(name, scheme)| describe_options(name, scheme));
            configured.notes.extend(advice);
        }
        Ok(configured)
    }

    fn uses_browser(&self) -> bool {
        self.signs_in || (!self.personal.is_off() && self.personal.key_name().is_none())
    }

    /// Returns the sign-in settings from the options and the document, if they have any.
    fn sign_in(&self, schemes: &[(String, Scheme)]) -> Option<SignIn> {
        let declared = schemes.iter().find_map(|(_, scheme)| {
            let Scheme::OAuth {
                sign_in_urls,
                scopes,
                ..
            } = scheme
            else {
                return None;
            };
            let (authorization_url, token_url) = sign_in_urls.clone()?;
            Some(SignIn {
                authorization_url: Some(authorization_url),
                token_url: Some(token_url),
                scopes: Some(scopes.clone()),
                ..SignIn::default()
            })
        });
        let Some(client) = &self.oauth else {
            return declared;
        };
        let mut settings = declared.unwrap_or_default();
        settings.client_id = Some(client.id.clone());
        settings.client_secret = client.secret_file.as_ref().map(|it| secret(it, ""));
        settings.token_url = client.token_url.clone().or(settings.token_url);
        if !client.scopes.is_empty() {
            settings.scopes = Some(client.scopes.clone());
        }
        Some(settings)
    }

    /// Returns whether an explicitly supplied header, query parameter or certificate satisfies a scheme.
    fn satisfies(&self, scheme: &Scheme) -> bool {
        let has_header = |name: &str| {
            let token = self.uses_browser().then_some(AUTHORIZATION);
            let names = self.headers.keys().map(String::as_str);
            names
                .chain(self.personal.key_name())
                .chain(token)
                .any(|it| it.eq_ignore_ascii_case(name))
        };
        match scheme {
            Scheme::Header(name) => has_header(name),
            Scheme::Query(name) => {
                self.query.contains_key(name) || self.personal.key_name() == Some(name.as_str())
            }
            Scheme::Cookie(_) => has_header("Cookie"),
            Scheme::ClientCertificate => self.tls.certificate_file.is_some(),
            Scheme::Bearer | Scheme::Basic | Scheme::OAuth { .. } | Scheme::Unsupported(_) => {
                has_header(AUTHORIZATION)
            }
        }
    }
}

impl ConfiguredServer {
    fn add_token(&mut self, schemes: &[(String, Scheme)], file: &Path) -> Result<(), String> {
        let usable = schemes.iter().find(|(name, scheme)| {
            !self.schemes.contains(name)
                && !matches!(scheme, Scheme::ClientCertificate | Scheme::Unsupported(_))
        });
        match usable {
            // Treat an API key in the `Authorization` header as a bearer token, because Swagger 2.0 has no other
            // way to declare one.
            Some((name, Scheme::Header(header))) if header.eq_ignore_ascii_case(AUTHORIZATION) => {
                self.notes.push(format!(
                    "to use a prefix other than `Bearer`, such as `token`, include it in the file and pass \
                     `--credential {name}=FILE`"
                ));
                self.add(name, &Scheme::Bearer, file)
            }
            Some((name, scheme)) => self.add(name, scheme, file),
            None => self.set_header(AUTHORIZATION, secret(file, "Bearer ")),
        }
    }

    fn add(&mut self, name: &str, scheme: &Scheme, file: &Path) -> Result<(), String> {
        let method = match scheme {
            Scheme::Bearer | Scheme::OAuth { .. } => {
                self.set_header(AUTHORIZATION, secret(file, "Bearer "))?;
                "as a bearer token".to_owned()
            }
            Scheme::Basic => {
                self.set_auth(Auth::Basic(Basic {
                    username: secret(file, ""),
                    password: None,
                }))?;
                "as basic authentication, so it must contain `user:password`".to_owned()
            }
            Scheme::Header(header) => {
                self.set_header(header, secret(file, ""))?;
                format!("in the header `{header}`")
            }
            Scheme::Cookie(cookie) => {
                self.set_header("Cookie", secret(file, &format!("{cookie}=")))?;
                format!("in the cookie `{cookie}`")
            }
            Scheme::Query(parameter) => {
                let query = &mut self.server.query;
                query.insert(parameter.clone(), secret(file, ""));
                format!("in the query parameter `{parameter}`")
            }
            Scheme::ClientCertificate | Scheme::Unsupported(_) => {
                return Err(describe_options(name, scheme));
            }
        };
        let note = format!("`{}` is sent {method} (scheme `{name}`)", file.display());
        self.notes.push(note);
        self.schemes.insert(name.to_owned());
        Ok(())
    }

    fn add_oauth(
        &mut self,
        schemes: &[(String, Scheme)],
        client: &OAuthClient,
    ) -> Result<(), String> {
        let mut token_url = client.token_url.clone();
        let mut scopes = client.scopes.clone();
        for (name, scheme) in schemes {
            if let Scheme::OAuth {
                token_url: declared,
                scopes: needed,
                ..
            } = scheme
            {
                token_url = token_url.or_else(|| declared.clone());
                // A refresh token already has its scopes.
                if scopes.is_empty() && client.refresh_token_file.is_none() {
                    scopes.clone_from(needed);
                }
            }
            if matches!(scheme, Scheme::OAuth { .. } | Scheme::Bearer) {
                self.schemes.insert(name.clone());
            }
        }
        let token_url = token_url.ok_or("the OAuth token URL is unknown: pass `--token-url`")?;
        let note = format!("the OAuth client credentials are sent to `{token_url}`");
        self.notes.push(note);
        self.set_auth(Auth::OAuth(OAuth {
            token_url,
            client_id: Setting::Text(client.id.clone()),
            client_secret: client.secret_file.as_ref().map(|file| secret(file, "")),
            refresh_token_file: client.refresh_token_file.clone(),
            scopes,
            parameters: BTreeMap::new(),
        }))
    }

    fn set_header(&mut self, name: &str, value: Setting) -> Result<(), String> {
        self.check_unused(name)?;
        self.server.headers.insert(name.to_owned(), value);
        Ok(())
    }

    fn set_auth(&mut self, auth: Auth) -> Result<(), String> {
        self.check_unused(AUTHORIZATION)?;
        self.server.auth = Some(auth);
        Ok(())
    }

    fn check_unused(&self, header: &str) -> Result<(), String> {
        let implied = self.server.auth.as_ref().map(|_| AUTHORIZATION);
        let used = self.server.headers.keys().map(String::as_str);
        if used
            .chain(implied)
            .any(|it| it.eq_ignore_ascii_case(header))
        {
            return Err(format!(
                "two credentials use the header `{header}`: pass only one of them"
            ));
        }
        Ok(())
    }
}

fn describe_options(name: &str, scheme: &Scheme) -> String {
    let options = match scheme {
        Scheme::OAuth { .. } => {
            "`--client-id` and `--client-secret-file` for OAuth, or `--token-file`".to_owned()
        }
        Scheme::ClientCertificate => "`--client-cert-file` and `--client-key-file`".to_owned(),
        Scheme::Unsupported(description) => {
            return format!("the security scheme `{name}` is not supported: {description}");
        }
        Scheme::Bearer
        | Scheme::Basic
        | Scheme::Header(_)
        | Scheme::Query(_)
        | Scheme::Cookie(_) => format!("`--credential {name}=FILE`"),
    };
    format!("to use the security scheme `{name}`, pass {options}")
}

fn secret(file: &Path, prefix: &str) -> Setting {
    Setting::File(SecretFile {
        file: file.to_owned(),
        prefix: prefix.to_owned(),
    })
}
