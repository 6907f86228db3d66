//! A broker's addresses, with any credentials that they contain.

use std::fmt;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serializer};

/// One or more comma-separated addresses, such as `nats://user:password@host:4222`. Only [`Self::reveal`] returns the
/// credentials.
///
/// Parsing never fails, because an argument parser would print the rejected value. An invalid address fails when it is
/// used.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub struct BrokerUrl {
    original: String,
    addresses: String,
    /// The first credentials in the list. They apply to every address.
    credentials: Option<Credentials>,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Credentials {
    Password { user: String, password: String },
    Token(String),
}

impl BrokerUrl {
    /// Returns the comma-separated addresses.
    pub fn as_str(&self) -> &str {
        &self.addresses
    }

    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.addresses.split(',').map(str::trim)
    }

    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    pub fn has_credentials(&self) -> bool {
        self.credentials.is_some()
    }

    pub fn user(&self) -> Option<&str> {
        match self.credentials.as_ref()? {
            Credentials::Password { user, .. } => Some(user),
            Credentials::Token(_) => None,
        }
    }

    #[must_use]
    pub fn without_credentials(&self) -> Self {
        self.as_str().into()
    }

    /// Returns the URL with its credentials, for a private file or the environment of a child process.
    pub fn reveal(&self) -> &str {
        &self.original
    }

    /// Serializes [`Self::reveal`].
    pub fn serialize_revealed<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.reveal())
    }

    pub(crate) fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }
}

impl From<String> for BrokerUrl {
    fn from(original: String) -> Self {
        let mut addresses = Vec::new();
        let mut credentials = None;
        for url in split_before_schemes(&original) {
            let (scheme, rest) = url.split_at(scheme_length(url));
            match rest.rsplit_once('@') {
                Some((secret, host)) => {
                    credentials = credentials.or_else(|| Credentials::parse(secret));
                    addresses.push(format!("{scheme}{host}"));
                }
                None => addresses.push(url.to_owned()),
            }
        }
        Self {
            addresses: addresses.join(","),
            credentials,
            original,
        }
    }
}

impl From<&str> for BrokerUrl {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<&String> for BrokerUrl {
    fn from(text: &String) -> Self {
        text.clone().into()
    }
}

impl From<&Self> for BrokerUrl {
    fn from(url: &Self) -> Self {
        url.clone()
    }
}

impl fmt::Display for BrokerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for BrokerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl Credentials {
    fn parse(text: &str) -> Option<Self> {
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        match text.split_once(':') {
            Some((user, password)) => Some(Self::Password {
                user: decode(user),
                password: decode(password),
            }),
            None if text.is_empty() => None,
            None => Some(Self::Token(decode(text))),
        }
    }
}

/// Splits a list only at the commas that precede a scheme, because a password can contain a comma.
fn split_before_schemes(list: &str) -> Vec<&str> {
    let mut urls = Vec::new();
    let mut start = 0;
    for (comma, _) in list.match_indices(',') {
        if scheme_length(list[comma + 1..].trim_start()) > 0 {
            urls.push(list[start..comma].trim());
            start = comma + 1;
        }
    }
    urls.push(list[start..].trim());
    urls
}

/// Returns the length of a prefix such as `nats://`, or 0.
fn scheme_length(url: &str) -> usize {
    match url.split_once("://") {
        Some((scheme, rest)) if scheme.bytes().all(|it| it.is_ascii_alphabetic()) => {
            url.len() - rest.len()
        }
        _ => 0,
    }
}
