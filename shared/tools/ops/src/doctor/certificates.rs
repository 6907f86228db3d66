//! Checks the trust and expiry of the certificates presented by the API, the services and the broker.
//!
//! No X.509 parser such as `x509-parser` is needed, because rustls already parses the certificate and reports its
//! expiry (see [`RecordingVerifier`]).

use std::{
    fs, io,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::Context as _;
use contracts::time::Timestamp;
use host::clock::{Ambient as _, System};
use outbound::proxy::Proxies;
use reqwest::Url;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::ring,
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{finding::Finding, setup::Setup};

/// How long to wait for a server to present its certificate.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// A certificate that expires in fewer days than this is reported as a problem. Automatic renewal would normally
/// have replaced it by then.
const REMAINING_DAYS_MIN: u64 = 14;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// The certificate that a server presented.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerCertificate {
    pub url: String,
    pub certificate: Certificate,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Certificate {
    /// The certificate is trusted until this time.
    Trusted(Timestamp),
    Rejected(String),
}

pub async fn check(setup: &Setup) -> Vec<Finding> {
    let context = setup.context.as_ref();
    let authorities = setup.ca_file();
    let urls = context.into_iter().flat_map(|context| {
        let queries = context.queries_url.iter();
        [&context.url].into_iter().chain(queries)
    });
    let services = setup.services.iter().map(|(_, url)| url);
    let urls = urls.chain(services).filter(|url| url.starts_with("https:"));
    let mut targets: Vec<(&str, Option<&Path>)> =
        urls.map(|url| (url.as_str(), authorities)).collect();
    if setup.broker.is_encrypted() {
        let addresses = setup.broker.url.addresses();
        targets.extend(addresses.map(|url| (url, setup.broker.tls.ca_file.as_deref())));
    }
    let mut findings = Vec::new();
    for (url, authorities) in targets {
        match timeout(HANDSHAKE_TIMEOUT, fetch_certificate(url, authorities)).await {
            Ok(Ok(certificate)) => findings.push(evaluate(
                &ServerCertificate {
                    url: url.to_owned(),
                    certificate,
                },
                System.now(),
            )),
            Ok(Err(error)) => {
                findings.push(Finding::unknown(format!(
                    "cannot get the certificate of {url}: {error:#}"
                )));
            }
            Err(_) => findings.push(Finding::unknown(format!(
                "timed out getting the certificate of {url}"
            ))),
        }
    }
    findings
}

/// Performs a TLS handshake and returns the result of verifying the server's certificate.
async fn fetch_certificate(url: &str, authorities: Option<&Path>) -> anyhow::Result<Certificate> {
    let parsed = Url::parse(url)?;
    let host = parsed
        .host_str()
        .context("the URL does not specify a host")?;
    let host = host
        .trim_start_matches('[')
        .trim_end_matches(']')
        .to_owned();
    let is_broker = parsed.scheme() != "https";
    if !is_broker && Proxies::from_environment().for_url(&parsed)?.is_some() {
        anyhow::bail!(
            "certificates cannot be inspected through a proxy: add the host to `NO_PROXY`"
        );
    }
    let port = parsed.port().unwrap_or(if is_broker { 4222 } else { 443 });
    let provider = Arc::new(ring::default_provider());
    let roots = Arc::new(roots(authorities)?);
    let standard_verifier =
        WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build()?;
    let recorder = Arc::new(RecordingVerifier {
        inner: standard_verifier,
        result: Mutex::default(),
    });
    let verifier: Arc<dyn ServerCertVerifier> = Arc::clone(&recorder) as _;
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        // This verifier trusts only what the standard verifier trusts.
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    let mut stream = BufReader::new(TcpStream::connect((host.as_str(), port)).await?);
    if is_broker {
        // The broker sends its greeting in plaintext before the TLS handshake.
        stream.read_line(&mut String::new()).await?;
    }
    let connector = TlsConnector::from(Arc::new(config));
    let handshake = connector.connect(ServerName::try_from(host)?, stream).await;
    let certificate = recorder
        .result
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .take();
    // Ignore a handshake error if a certificate was recorded: a server that requires a client certificate may
    // abort after presenting its own.
    match (certificate, handshake) {
        (Some(certificate), _) => Ok(certificate),
        (None, Err(error)) => Err(error.into()),
        (None, Ok(_)) => Err(io::Error::other("the server presented no certificate").into()),
    }
}

fn roots(file: Option<&Path>) -> anyhow::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    let Some(file) = file else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        return Ok(roots);
    };
    let pem = fs::read(file).with_context(|| format!("cannot read `{}`", file.display()))?;
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        roots.add(certificate?)?;
    }
    Ok(roots)
}

/// Wraps the standard verifier and records its result. It finds the expiry time by verifying again at a time far in
/// the future, which fails with an error that contains the expiry.
#[derive(Debug)]
struct RecordingVerifier {
    inner: Arc<WebPkiServerVerifier>,
    result: Mutex<Option<Certificate>>,
}

impl ServerCertVerifier for RecordingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        /// Longer than the lifetime of any certificate.
        const FAR_AHEAD: Duration = Duration::from_hours(10_000 * 365 * 24);
        let at = |time| {
            let standard_verifier = &self.inner;
            standard_verifier.verify_server_cert(
                end_entity,
                intermediates,
                server_name,
                ocsp_response,
                time,
            )
        };
        let verdict = at(now);
        let later = at(UnixTime::since_unix_epoch(
            Duration::from_secs(now.as_secs()) + FAR_AHEAD,
        ));
        let certificate = match (&verdict, later) {
            (Err(error), _) => Certificate::Rejected(error.to_string()),
            (
                Ok(_),
                Err(Error::InvalidCertificate(CertificateError::ExpiredContext {
                    not_after, ..
                })),
            ) => Certificate::Trusted(Timestamp::from_millis(
                i64::try_from(not_after.as_secs()).unwrap_or(i64::MAX / 1000) * 1000,
            )),
            (Ok(_), _) => Certificate::Trusted(Timestamp::from_millis(i64::MAX)),
        };
        *self.result.lock().unwrap_or_else(PoisonError::into_inner) = Some(certificate);
        verdict
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

pub fn evaluate(
    ServerCertificate { url, certificate }: &ServerCertificate,
    now: Timestamp,
) -> Finding {
    match certificate {
        Certificate::Rejected(cause) => Finding::problem(
            format!("the certificate of {url} is not trusted: {cause}"),
            "renew it, or specify its CA with the context's `caFile` or `--nats-ca`",
        ),
        Certificate::Trusted(until) => {
            let days = until.since_ms(now) / DAY_MS;
            let text =
                format!("the certificate of {url} is valid until {until}, {days} days from now");
            if days < REMAINING_DAYS_MIN {
                let advice = "renew it now; services reload the file when it changes";
                Finding::problem(text, advice)
            } else {
                Finding::ok(text)
            }
        }
    }
}
