//! TLS certificates for a client.

use std::{
    fs,
    path::{Path, PathBuf},
};

use reqwest::{Certificate, ClientBuilder, Identity};
use rustls::pki_types::{PrivateKeyDer, pem::PemObject as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{SetupError, cause, secret::BYTE_ORDER_MARK};

/// TLS settings. All files are in PEM format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tls {
    /// The certificate authorities to trust instead of the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The client certificate, followed by its intermediate certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_file: Option<PathBuf>,
    /// The unencrypted private key, if `certificateFile` does not contain it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
}

impl Tls {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the configured files.
    pub fn paths(&self) -> Vec<PathBuf> {
        let paths = [&self.ca_file, &self.certificate_file, &self.key_file];
        paths.into_iter().flatten().cloned().collect()
    }

    /// Resolves relative paths against `directory`.
    pub fn resolve_paths(&mut self, directory: &Path) {
        let paths = [
            &mut self.ca_file,
            &mut self.certificate_file,
            &mut self.key_file,
        ];
        for path in paths.into_iter().flatten() {
            *path = directory.join(&*path);
        }
    }

    /// Returns the content of `caFile`, after checking that it contains a certificate.
    pub fn authorities_pem(&self) -> Result<Option<Vec<u8>>, SetupError> {
        let path = self.ca_file.as_deref();
        let read = |path| certificates(path, "a certificate authority");
        path.map(read).transpose()
    }

    /// Returns the client certificate chain and its private key.
    pub fn identity_pem(&self) -> Result<Option<Vec<u8>>, SetupError> {
        const KEY: &str = "a private key";
        let Some(certificate) = &self.certificate_file else {
            return match self.key_file {
                Some(_) => Err(SetupError::KeyWithoutCertificate),
                None => Ok(None),
            };
        };
        let mut pem = certificates(certificate, "a client certificate")?;
        if let Some(key) = &self.key_file {
            pem.push(b'\n');
            pem.extend(read(key, KEY)?);
        }
        if PrivateKeyDer::from_pem_slice(&pem).is_err() {
            let path = self.key_file.as_ref().unwrap_or(certificate);
            let reason = "it contains no unencrypted private key in PEM format";
            return Err(invalid(path, KEY, reason.to_owned()));
        }
        Ok(Some(pem))
    }

    pub(crate) fn configure(
        &self,
        mut builder: ClientBuilder,
        is_encrypted: bool,
    ) -> Result<ClientBuilder, SetupError> {
        if let Some(pem) = self.authorities_pem()? {
            let authorities = Certificate::from_pem_bundle(&pem).map_err(SetupError::Client)?;
            builder = builder.tls_certs_only(authorities);
        } else if !is_encrypted {
            // Plain HTTP needs no trust store, and the machine may have none.
            builder = builder.tls_certs_only([]);
        }
        if let Some(pem) = self.identity_pem()? {
            builder = builder.identity(Identity::from_pem(&pem).map_err(SetupError::Client)?);
        }
        Ok(builder)
    }
}

pub(crate) fn authorities(file: &Path) -> Result<Vec<Certificate>, SetupError> {
    let pem = certificates(file, "a certificate authority")?;
    Certificate::from_pem_bundle(&pem).map_err(SetupError::Client)
}

fn certificates(path: &Path, role: &'static str) -> Result<Vec<u8>, SetupError> {
    let pem = read(path, role)?;
    match Certificate::from_pem_bundle(&pem) {
        Ok(found) if !found.is_empty() => Ok(pem),
        Ok(_) => {
            let reason = "it contains no certificate in PEM format";
            Err(invalid(path, role, reason.to_owned()))
        }
        Err(error) => Err(invalid(path, role, cause(&error))),
    }
}

fn read(path: &Path, role: &'static str) -> Result<Vec<u8>, SetupError> {
    let bytes = fs::read(path).map_err(|error| invalid(path, role, error.to_string()))?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.replace(BYTE_ORDER_MARK, "").into_bytes())
}

fn invalid(path: &Path, role: &'static str, reason: String) -> SetupError {
    SetupError::File {
        path: path.to_owned(),
        role,
        reason,
    }
}
