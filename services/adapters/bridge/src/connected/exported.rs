//! A connection as the gateway returns it to `export`. An API token is not enough to read a secret in it: that also
//! takes the credentials key.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::json;
use shared_state::{Cipher as _, StoreError};

use super::{Connected, Target};
use crate::{file::Tools, store::KeyFile};

/// A longer segment of a path could be a token.
const PLAIN_SEGMENT_BYTES_MAX: usize = 12;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Exported {
    pub is_api: bool,
    /// Its secret is empty, and so is an address that could contain one.
    pub redacted: Target,
    /// The whole target, encrypted.
    sealed: String,
    /// In base64.
    document: Option<String>,
}

impl Exported {
    pub fn new(connected: &Connected, key: &KeyFile) -> Result<Self, StoreError> {
        let mut redacted = connected.target.clone();
        if let Some(credential) = &mut redacted.credential {
            credential.secret.clear();
        }
        if !is_plain(&redacted.url) {
            redacted.url.clear();
        }
        let mut skills = connected.file.skills.iter();
        Ok(Self {
            is_api: skills.any(|it| matches!(it.tools, Tools::Http(_))),
            redacted,
            sealed: key.seal(&json!(connected.target))?,
            document: connected.document.as_ref().map(|it| STANDARD.encode(it)),
        })
    }

    /// Returns `None` if the gateway has another key.
    pub fn open(&self, key: &KeyFile) -> Result<Option<Target>, StoreError> {
        let value = key.open(&self.sealed)?;
        Ok(value.and_then(|it| serde_json::from_value(it).ok()))
    }

    pub fn document(&self) -> Option<Vec<u8>> {
        STANDARD.decode(self.document.as_ref()?).ok()
    }
}

fn is_plain(url: &str) -> bool {
    url.parse::<reqwest::Url>().is_ok_and(|url| {
        let mut segments = url.path().split('/');
        url.query().is_none()
            && url.fragment().is_none()
            && segments.all(|it| it.len() <= PLAIN_SEGMENT_BYTES_MAX)
    })
}
