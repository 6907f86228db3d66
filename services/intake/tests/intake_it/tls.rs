//! Intake with TLS, both for incoming connections and for its connection to the broker.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::{Router, routing::get};
use client::caller::Caller;
use contracts::problem::Code;
use edge::{
    config::names,
    http::{
        server::{self, ConnectionLimits},
        tls::{Files, Tls},
    },
};
use journal::{
    broker::ServerTls,
    jetstream::{BrokerTls, ConnectOptions, JetStreamJournal},
};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
};
use serde_json::json;
use testkit::{
    authority::{Authority, Certificate},
    http::{self, Response, listen, read_all},
    nats::NatsServer,
    principals::token,
    sandbox::Sandbox,
    time::poll,
};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::sync::CancellationToken;

use super::{
    cases::{echo, intent},
    in_process::{WORKSPACE, broker_with, everybody, install_on},
    process::{spawn, submitted_over_nats},
};

const HERE: [&str; 2] = ["127.0.0.1", "localhost"];

/// A TLS client: the CA that it trusts and the certificate that it presents.
#[derive(Clone)]
struct Client {
    authority: PathBuf,
    own: Option<Certificate>,
}

impl Client {
    fn trusting(authority: &Path) -> Self {
        Self {
            authority: authority.to_owned(),
            own: None,
        }
    }

    fn config(&self) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        let certs = CertificateDer::pem_file_iter(&self.authority).unwrap();
        for cert in certs {
            roots.add(cert.unwrap()).unwrap();
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots);
        match &self.own {
            None => builder.with_no_client_auth(),
            Some(Certificate { cert, key }) => {
                let chain = CertificateDer::pem_file_iter(cert).unwrap();
                let chain = chain.map(Result::unwrap).collect();
                let key = PrivateKeyDer::from_pem_file(key).unwrap();
                builder.with_client_auth_cert(chain, key).unwrap()
            }
        }
    }

    async fn connect(&self, address: SocketAddr) -> std::io::Result<TlsStream<TcpStream>> {
        let stream = TcpStream::connect(address).await?;
        let name = ServerName::try_from("localhost").unwrap();
        TlsConnector::from(Arc::new(self.config()))
            .connect(name, stream)
            .await
    }

    /// Returns `None` if the connection fails or closes without a response.
    async fn call(&self, address: SocketAddr, head: &str, body: &str) -> Option<Response> {
        let mut stream = self.connect(address).await.ok()?;
        let text = format!("{head}{body}");
        stream.write_all(text.as_bytes()).await.ok()?;
        let read = read_all(&mut stream).await;
        (!read.is_empty()).then(|| http::parse(&read))
    }

    async fn health(&self, address: SocketAddr) -> Option<u16> {
        let head = "GET /healthz HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n";
        let response = self.call(address, head, "").await?;
        Some(response.status)
    }
}

/// The files of one certificate authority.
pub struct Pki {
    sandbox: Sandbox,
    authority: Authority,
    pub ca: PathBuf,
}

impl Pki {
    pub fn new() -> Self {
        let sandbox = Sandbox::default();
        let authority = Authority::new();
        let ca = sandbox.path("ca.crt");
        authority.write(&ca);
        Self {
            sandbox,
            authority,
            ca,
        }
    }

    pub fn issue(&self, name: &str) -> Certificate {
        self.authority.issue(self.ca.parent().unwrap(), name, &HERE)
    }
}

/// Starts a broker that requires TLS with client certificates.
async fn broker(pki: &Pki) -> (NatsServer, String, BrokerTls) {
    let own = pki.issue("broker");
    let shown = |path: &Path| path.display().to_string();
    let server = broker_with(Some(ServerTls {
        cert_file: shown(&own.cert),
        key_file: shown(&own.key),
        client_ca_file: Some(shown(&pki.ca)),
    }))
    .await;
    let url = server.url().replace("nats://", "tls://");
    let client = pki.issue("client");
    let tls = BrokerTls {
        ca_file: Some(pki.ca.clone()),
        client: Some((client.cert, client.key)),
    };
    (server, url, tls)
}

#[tokio::test]
async fn connections_from_the_caller_to_the_broker_are_encrypted() {
    let pki = Pki::new();
    let (_server, url, tls) = broker(&pki).await;
    let installer = ConnectOptions::new(&url, "installer")
        .credentials("installer", "installer-password")
        .tls(tls.clone());
    install_on(&installer).await;

    let own = pki.issue("intake");
    let password = pki.sandbox.write("password", "intake-password");
    let principals = pki.sandbox.write("principals.json", &json!(everybody()));
    let (cert, key) = tls.client.clone().unwrap();
    let process = spawn(
        &pki.sandbox,
        &[
            (names::NATS_URL, Path::new(&url)),
            (names::NATS_USER, Path::new("intake")),
            (names::NATS_PASSWORD_FILE, &password),
            (names::NATS_CA_FILE, &pki.ca),
            (names::NATS_CERT_FILE, &cert),
            (names::NATS_KEY_FILE, &key),
            (names::NATS_API, Path::new("on")),
            (names::TLS_CERT_FILE, &own.cert),
            (names::TLS_KEY_FILE, &own.key),
            (names::PRINCIPALS_FILE, &principals),
        ],
    );
    let address = process.address().await;

    let client = Client::trusting(&pki.ca);
    assert_eq!(client.health(address).await, Some(200));
    let body = intent(echo()).to_string();
    let head = |who| http::json_head("/v1/intent.submit", &token(who), &[], body.len());
    let response = client.call(address, &head("sam"), &body).await;
    response.unwrap().ok();
    let rejected = client.call(address, &head("x"), &body).await;
    rejected.unwrap().is(Code::Unauthenticated);

    process.line("serving operations over NATS").await;
    let sam = Caller::connect_with_tls(
        &url,
        tls.clone(),
        &WORKSPACE.parse().unwrap(),
        &"sam".parse().unwrap(),
        &format!("{WORKSPACE}.sam-password"),
    )
    .await
    .unwrap();
    assert_eq!(submitted_over_nats(&sam, "key").await, 201);

    // A plaintext client gets no response, and a client that trusts a different CA never sends its request.
    let mut plain = TcpStream::connect(address).await.unwrap();
    plain
        .write_all(b"GET /healthz HTTP/1.1\r\n\r\n")
        .await
        .unwrap();
    let read = read_all(&mut plain).await;
    assert!(!String::from_utf8_lossy(&read).contains("HTTP"), "{read:?}");
    let other = Pki::new();
    assert_eq!(Client::trusting(&other.ca).health(address).await, None);
}

#[tokio::test]
async fn broker_connection_requires_a_trusted_ca_and_never_falls_back_to_plaintext() {
    let pki = Pki::new();
    let (server, url, tls) = broker(&pki).await;
    let connects = async |url: &str, tls: BrokerTls| {
        let options = ConnectOptions::new(url, "installer")
            .credentials("installer", "installer-password")
            .tls(tls);
        match JetStreamJournal::connect(&options).await {
            // An error about missing streams shows that the broker was reached.
            Err(error) => error.to_string().contains("is missing"),
            Ok(_) => true,
        }
    };
    assert!(connects(&url, tls.clone()).await);
    // The URL does not need the `tls:` scheme, because configuring certificate files implies TLS.
    assert!(connects(&server.url(), tls.clone()).await);
    let other = Pki::new();
    let stranger = BrokerTls {
        ca_file: Some(other.ca.clone()),
        ..tls.clone()
    };
    assert!(!connects(&url, stranger).await);
    let anonymous = BrokerTls {
        client: None,
        ..tls.clone()
    };
    assert!(!connects(&url, anonymous).await);
    let nothing = BrokerTls {
        ca_file: Some(pki.sandbox.path("nowhere")),
        ..tls.clone()
    };
    assert!(!connects(&url, nothing).await);
    let plain = broker_with(None).await;
    assert!(connects(&plain.url(), BrokerTls::default()).await);
    assert!(
        !connects(&plain.url(), tls).await,
        "the password must not be sent in plaintext"
    );
}

#[tokio::test]
async fn certificate_reloads_without_a_restart() {
    let (old, new) = (Pki::new(), Pki::new());
    let own = old.issue("own");
    let address = serve(own.clone(), None, ConnectionLimits::default()).await;
    let (with_old, with_new) = (Client::trusting(&old.ca), Client::trusting(&new.ca));
    assert_eq!(with_old.health(address).await, Some(200));
    assert_eq!(with_new.health(address).await, None);

    // The old pair stays in use as long as the new certificate and key do not match.
    let next = new.issue("own");
    std::fs::rename(&next.cert, &own.cert).unwrap();
    tokio::time::sleep(Duration::from_millis(1100)).await;
    assert_eq!(with_old.health(address).await, Some(200));
    std::fs::rename(&next.key, &own.key).unwrap();
    let is_healthy = async || with_new.health(address).await == Some(200);
    poll("the health check", is_healthy).await;
    assert_eq!(with_old.health(address).await, None);
}

#[tokio::test]
async fn mutual_tls_rejects_clients_without_a_trusted_certificate() {
    let (pki, other) = (Pki::new(), Pki::new());
    let own = pki.issue("own");
    let address = serve(own, Some(pki.ca.clone()), ConnectionLimits::default()).await;
    let mut client = Client::trusting(&pki.ca);
    assert_eq!(client.health(address).await, None);
    client.own = Some(other.issue("stranger"));
    assert_eq!(client.health(address).await, None);
    client.own = Some(pki.issue("client"));
    assert_eq!(client.health(address).await, Some(200));
}

/// A client that is slow to complete its handshake, or never starts it, holds a connection slot only briefly.
#[tokio::test]
async fn stalled_tls_handshake_times_out() {
    let pki = Pki::new();
    let own = pki.issue("own");
    let bounds = ConnectionLimits {
        connections_max: 2,
        handshake_timeout: Duration::from_millis(300),
        head_timeout: Duration::from_millis(300),
        ..ConnectionLimits::default()
    };
    let address = serve(own, None, bounds).await;
    let mut silent = TcpStream::connect(address).await.unwrap();
    let mut slow = TcpStream::connect(address).await.unwrap();
    slow.write_all(&[0x16, 0x03]).await.unwrap();
    // Both slots are occupied until the server closes these connections.
    let client = Client::trusting(&pki.ca);
    assert_eq!(client.health(address).await, Some(200));
    for stream in [&mut silent, &mut slow] {
        read_all(stream).await;
    }
    // A client that completes the handshake but sends no request is also disconnected.
    let mut idle = client.connect(address).await.unwrap();
    let read = read_all(&mut idle).await;
    assert!(
        read.is_empty() || http::parse(&read).status == 408,
        "{read:?}"
    );
}

/// Serves a health check over TLS.
async fn serve(
    own: Certificate,
    client_ca: Option<PathBuf>,
    bounds: ConnectionLimits,
) -> SocketAddr {
    let routes = Router::new().route("/healthz", get(async || "well"));
    serve_routes(routes, own, client_ca, bounds).await
}

pub async fn serve_routes(
    routes: Router,
    Certificate { cert, key }: Certificate,
    client_ca: Option<PathBuf>,
    bounds: ConnectionLimits,
) -> SocketAddr {
    let files = Files {
        cert,
        key,
        client_ca,
    };
    let tls = Arc::new(Tls::load(files).unwrap());
    let (listener, address) = listen().await;
    let shutdown = CancellationToken::new();
    tokio::spawn(server::serve(listener, Some(tls), routes, shutdown, bounds));
    address
}

#[tokio::test]
async fn invalid_tls_configuration_prevents_startup_with_the_reason() {
    let pki = Pki::new();
    let (one, other) = (pki.issue("one"), pki.issue("other"));
    let empty = pki.sandbox.write("empty", "");
    let nowhere = pki.sandbox.path("nowhere");
    let (cert, key, ca) = (
        names::TLS_CERT_FILE,
        names::TLS_KEY_FILE,
        names::TLS_CLIENT_CA_FILE,
    );
    let (listen, plaintext) = (names::LISTEN, names::PLAINTEXT);
    let everywhere = Path::new("0.0.0.0:0");
    let cases: [(&[(&str, &Path)], &str); 12] = [
        (&[(cert, &one.cert)], "`CONTROL_PLANE_TLS_KEY_FILE` is not"),
        (&[(key, &one.key)], "`CONTROL_PLANE_TLS_CERT_FILE` is not"),
        (&[(ca, &pki.ca)], "`CONTROL_PLANE_TLS_CERT_FILE` is not"),
        (
            &[(cert, &one.cert), (key, &other.key)],
            "does not match the key",
        ),
        (&[(cert, &one.cert), (key, &nowhere)], "nowhere"),
        (&[(cert, &nowhere), (key, &one.key)], "nowhere"),
        (
            &[(cert, &one.cert), (key, &one.cert)],
            "does not contain a PEM private key",
        ),
        (
            &[(cert, &empty), (key, &one.key)],
            "does not contain a PEM certificate",
        ),
        (
            &[(cert, &one.cert), (key, &one.key), (ca, &empty)],
            "does not contain a PEM certificate",
        ),
        (
            &[(names::NATS_CERT_FILE, &one.cert)],
            "`CONTROL_PLANE_NATS_KEY_FILE` is not",
        ),
        (&[(listen, everywhere)], "set `CONTROL_PLANE_TLS_CERT_FILE`"),
        (
            &[(listen, everywhere), (plaintext, Path::new("yes"))],
            "use `allow`",
        ),
    ];
    for (settings, reason) in cases {
        let process = spawn(&pki.sandbox, settings);
        process.line(reason).await;
        assert!(!process.wait(Duration::from_secs(30)).await.success());
    }
    // Plaintext is served, with a warning, if the operator declares that traffic is encrypted elsewhere.
    let allowed = [(listen, everywhere), (plaintext, Path::new("allow"))];
    let process = spawn(&pki.sandbox, &allowed);
    process
        .line("accepting tokens from other hosts WITHOUT ENCRYPTION")
        .await;
    let with_tls = [(listen, everywhere), (cert, &*one.cert), (key, &*one.key)];
    let process = spawn(&pki.sandbox, &with_tls);
    process.line("certificate loaded").await;
    assert!(!json!(process.output()).to_string().contains("WITHOUT"));
}
