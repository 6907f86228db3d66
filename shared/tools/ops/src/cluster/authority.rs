//! The cluster's private certificate authority.

use std::time::Duration;

use anyhow::Context as _;
use contracts::time::Timestamp;
use host::clock::{Ambient as _, System};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SerialNumber, date_time_ymd,
};

use super::directory::{CA_CERTIFICATE, Directory};

const KEY: &str = "tls/ca.key";
const DAY: Duration = Duration::from_hours(24);
const AUTHORITY_DAYS: u32 = 20 * 365;
const HOST_DAYS: u32 = 365;

/// The name that the ingress expects in the certificate of every service.
const SERVICE_NAME: &str = "control-plane";

pub struct Authority<'a> {
    directory: &'a Directory,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its private key, in PEM format.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

impl<'a> Authority<'a> {
    /// Creates the authority if the directory has none.
    pub fn open(directory: &'a Directory) -> anyhow::Result<Self> {
        let exists = directory.path(CA_CERTIFICATE).exists();
        anyhow::ensure!(
            !exists || directory.path(KEY).exists(),
            "`{}` is missing: restore it from your copy",
            directory.path(KEY).display()
        );
        let key = read_or_generate_key(directory, KEY)?;
        let mut params = params("Control plane", Vec::new(), AUTHORITY_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        if !exists {
            directory.write(CA_CERTIFICATE, &params.self_signed(&key)?.pem())?;
        }
        Ok(Self {
            directory,
            issuer: Issuer::new(params, key),
        })
    }

    /// Only a broker's certificate is valid for a client, so a service cannot join the brokers' cluster.
    pub fn for_broker(&self, host: &str) -> anyhow::Result<Issued> {
        let mut params = params(host, vec![host.to_owned()], HOST_DAYS)?;
        params
            .extended_key_usages
            .push(ExtendedKeyUsagePurpose::ClientAuth);
        self.issue(params, &format!("tls/{host}.broker.key"))
    }

    pub fn for_services(&self, host: &str) -> anyhow::Result<Issued> {
        let params = params(
            host,
            vec![host.to_owned(), SERVICE_NAME.to_owned()],
            HOST_DAYS,
        )?;
        self.issue(params, &format!("tls/{host}.services.key"))
    }

    fn issue(&self, mut params: CertificateParams, key_name: &str) -> anyhow::Result<Issued> {
        let key = read_or_generate_key(self.directory, key_name)?;
        params
            .extended_key_usages
            .push(ExtendedKeyUsagePurpose::ServerAuth);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        Ok(Issued {
            certificate: params.signed_by(&key, &self.issuer)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

fn params(subject: &str, names: Vec<String>, days: u32) -> anyhow::Result<CertificateParams> {
    let now = date_time_ymd(1970, 1, 1)
        + Duration::from_millis(System.now().since_ms(Timestamp::from_millis(0)));
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, subject);
    // The default is derived from the key, which a renewal keeps.
    params.serial_number = Some(SerialNumber::from_slice(&System.random_bytes()[..16]));
    // A host's clock may be behind.
    params.not_before = now - DAY;
    params.not_after = now + DAY * days;
    Ok(params)
}

fn read_or_generate_key(directory: &Directory, name: &str) -> anyhow::Result<KeyPair> {
    let file = directory.path(name);
    if !file.exists() {
        directory.write(name, &KeyPair::generate()?.serialize_pem())?;
    }
    KeyPair::from_pem(&directory.read(name)?)
        .with_context(|| format!("invalid key `{}`", file.display()))
}
