//! Sends `object_store`'s requests with the product's HTTP client.

use std::{io, path::PathBuf};

use async_trait::async_trait;
use http_body_util::BodyExt as _;
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    },
};
use outbound::{Options, Tls, proxy::Proxies};
use tokio::sync::OnceCell;
use url::{Host, Url};

use crate::deadline;

#[derive(Debug)]
pub(super) struct Connector {
    pub ca_file: Option<PathBuf>,
}

/// The connection to one server: the bucket's, or one that issues credentials.
#[derive(Debug)]
struct Transport {
    tls: Tls,
    /// Built on first use, because loading the system's certificates is slow.
    client: OnceCell<reqwest::Client>,
}

impl Connector {
    pub fn client(&self) -> HttpClient {
        HttpClient::new(Transport {
            tls: Tls {
                ca_file: self.ca_file.clone(),
                ..Tls::default()
            },
            client: OnceCell::new(),
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.client())
    }
}

impl Transport {
    fn build_client(&self, url: &Url) -> Result<reqwest::Client, HttpError> {
        let mut options = Options::unguarded(self.tls.clone());
        // A proxy would return the credentials of its own machine.
        if matches!(url.host(), Some(Host::Ipv4(address)) if address.is_link_local()) {
            options.proxies = Proxies::default();
        }
        options
            .client(url)
            .map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let url = Url::parse(&head.uri.to_string())
            .map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))?;
        let client = self
            .client
            .get_or_try_init(|| async { self.build_client(&url) })
            .await?;
        let body = body.collect().await?.to_bytes();
        let size = body.len() as u64;
        let request = client
            .request(head.method, url)
            .headers(head.headers)
            .body(body);
        let mut received = transfer(size, request.send()).await?;
        let mut content = Vec::new();
        while let Some(chunk) = transfer(0, received.chunk()).await? {
            content.extend_from_slice(&chunk);
        }
        let mut response = HttpResponse::new(content.into());
        *response.status_mut() = received.status();
        *response.headers_mut() = std::mem::take(received.headers_mut());
        Ok(response)
    }
}

async fn transfer<T>(
    bytes: u64,
    operation: impl Future<Output = reqwest::Result<T>>,
) -> Result<T, HttpError> {
    let (kind, cause) = match deadline::limit(bytes, operation).await {
        Ok(Ok(result)) => return Ok(result),
        Ok(Err(error)) if error.is_connect() => (HttpErrorKind::Connect, outbound::cause(&error)),
        Ok(Err(error)) => (HttpErrorKind::Interrupted, outbound::cause(&error)),
        Err(error) => (HttpErrorKind::Timeout, error.to_string()),
    };
    let advice = if cause.contains("UnknownIssuer") {
        "set `AWS_CA_BUNDLE`"
    } else {
        "check the server and the endpoint"
    };
    Err(HttpError::new(
        kind,
        io::Error::other(format!("{cause}: {advice}")),
    ))
}
