//! Private certificate authorities and client certificates.

use std::{fs, sync::Arc};

use outbound::{Options, Tls, cause};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use reqwest::Url;
use rustls::{RootCertStore, ServerConfig, server::WebPkiClientVerifier};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Starts a server that requires a client certificate.
async fn serve(config: ServerConfig) -> Url {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let acceptor = TlsAcceptor::from(Arc::new(config));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            match acceptor.accept(stream).into_fallible().await {
                Ok(mut stream) => {
                    let _ = stream.read(&mut [0; 4096]).await;
                    let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await;
                    let _ = stream.shutdown().await;
                }
                // Closing with unread data would reset the connection before the client reads the alert.
                Err((_, mut stream)) => drop(stream.read_to_end(&mut Vec::new()).await),
            }
        }
    });
    url.parse().unwrap()
}

#[tokio::test]
async fn mutual_tls_works_and_each_misconfiguration_is_explained() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let (ca, key) = (authority("ours"), KeyPair::generate().unwrap());
    let params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = params.signed_by(&key, &ca).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    let config = ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build().unwrap())
        .with_single_cert(
            vec![certificate.der().clone()],
            key.serialize_der().try_into().unwrap(),
        );
    let url = serve(config.unwrap()).await;

    let directory = tempfile::tempdir().unwrap();
    let pem = |label: &str, der: &[u8]| {
        let body = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, der);
        // A byte order mark and CRLF, as Windows tools write them, and no final line break.
        format!("\u{feff}-----BEGIN {label}-----\r\n{body}\r\n-----END {label}-----")
    };
    for (name, text) in [
        ("ca", pem("CERTIFICATE", ca.der())),
        ("other-ca", pem("CERTIFICATE", authority("theirs").der())),
        ("cert", pem("CERTIFICATE", certificate.der())),
        ("key", pem("PRIVATE KEY", &key.serialize_der())),
        (
            "other-key",
            pem("PRIVATE KEY", &KeyPair::generate().unwrap().serialize_der()),
        ),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    for (files, expected) in [
        (["ca", "cert", "key"], "204 No Content"),
        (
            ["other-ca", "cert", "key"],
            "not signed by a trusted authority",
        ),
        (["ca", "", ""], "the server requires a client certificate"),
        (["ca", "cert", ""], "contains no unencrypted private key"),
        (
            ["ca", "cert", "other-key"],
            "does not belong to the client certificate",
        ),
        (["ca", "", "key"], "set `certificateFile` too"),
        (["key", "", ""], "contains no certificate"),
        (["missing", "", ""], "No such file"),
    ] {
        let [ca_file, certificate_file, key_file] =
            files.map(|name| (!name.is_empty()).then(|| directory.path().join(name)));
        let options = Options::unguarded(Tls {
            ca_file,
            certificate_file,
            key_file,
        });
        let result = match options.client(&url) {
            Ok(client) => match client.get(url.clone()).send().await {
                Ok(response) => response.status().to_string(),
                Err(error) => cause(&error),
            },
            Err(error) => error.to_string(),
        };
        assert!(result.contains(expected), "{files:?}: {result}");
    }
}
