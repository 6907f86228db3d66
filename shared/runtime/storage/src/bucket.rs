//! A storage in an S3-compatible bucket.
//!
//! * `address`: the parts of the URL; `credentials`: authentication
//! * `transport`: the HTTP client; `failure`: explains errors
//! * `versions`: deletes object versions

pub(crate) mod address;
mod credentials;
mod failure;
#[cfg(test)]
mod tests;
mod transport;
mod versions;

use std::{io, ops::Range, time::Duration};

use bytes::Bytes;
use object_store::{
    BackoffConfig, GetOptions, ObjectStore as _, ObjectStoreExt as _, PutMode, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder},
    client::HttpClient,
    path::Path,
};
use reqwest::StatusCode;
use url::Url;

use self::{
    address::Address,
    credentials::Configuration,
    failure::{Rejection, explain},
    transport::Connector,
};
use crate::{
    error::Error,
    files::{Existing, Listing},
};

/// Callers retry too, and report the failure in between.
const RETRIES_MAX: usize = 2;

/// No retry starts after this time, so a request that timed out is not repeated.
const RETRY_PERIOD: Duration = Duration::from_secs(3);

pub(crate) struct Bucket {
    store: AmazonS3,
    prefix: Path,
    /// The bucket's HTTP URL, without a trailing slash.
    url: String,
    region: String,
    /// Sends the requests that `object_store` does not implement.
    client: HttpClient,
}

impl Bucket {
    pub fn open(location: &Url, credentials_file: Option<&std::path::Path>) -> Result<Self, Error> {
        let mut address = Address::parse(location)?;
        let configuration = Configuration::read(credentials_file)?;
        if address.endpoint.is_none() {
            let endpoint = configuration.first(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
            address.endpoint = endpoint.as_deref().map(address::endpoint).transpose()?;
        }
        let region = address
            .region
            .clone()
            .or_else(|| configuration.first(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = address::region(region.as_deref().unwrap_or("us-east-1"))?;
        let url = address.http_url(&region);
        let connector = Connector {
            ca_file: configuration.first(&["AWS_CA_BUNDLE"]).map(Into::into),
        };
        let client = connector.client();
        let builder = AmazonS3Builder::new()
            .with_bucket_name(&address.bucket)
            .with_region(&region)
            .with_endpoint(&url)
            // The endpoint already includes the bucket.
            .with_virtual_hosted_style_request(true)
            .with_disable_bulk_delete(true)
            .with_http_connector(connector)
            .with_retry(RetryConfig { backoff: BackoffConfig::default(), max_retries: RETRIES_MAX, retry_timeout: RETRY_PERIOD });
        let store = configuration
            .authenticate(builder, &address)?
            .build()
            .map_err(|error| Error::Settings(error.to_string()))?;
        Ok(Self {
            store,
            prefix: address.prefix,
            url,
            region,
            client,
        })
    }

    pub async fn write(&self, name: &str, content: Bytes, existing: Existing) -> io::Result<bool> {
        let mode = match existing {
            Existing::Replace => PutMode::Overwrite,
            Existing::Keep => PutMode::Create,
        };
        match self
            .store
            .put_opts(&self.path(name)?, content.into(), mode.into())
            .await
        {
            Ok(_) => Ok(true),
            // A conflict only means that another write is in flight, which may yet fail.
            Err(error @ object_store::Error::AlreadyExists { .. })
                if !has_status(&error, StatusCode::CONFLICT) =>
            {
                Ok(false)
            }
            Err(error) => Err(explain(error)),
        }
    }

    pub async fn read(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Option<Bytes>> {
        let options = GetOptions::default().with_range(range);
        match self.store.get_opts(&self.path(name)?, options).await {
            Ok(found) => found.bytes().await.map(Some).map_err(explain),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) if has_status(&error, StatusCode::RANGE_NOT_SATISFIABLE) => {
                Ok(Some(Bytes::new()))
            }
            Err(error) => Err(explain(error)),
        }
    }

    pub async fn list(&self, folder: &str) -> io::Result<Listing> {
        let folder = self.path(folder)?;
        let found = self
            .store
            .list_with_delimiter(Some(&folder))
            .await
            .map_err(explain)?;
        // This skips the object with which some tools represent the folder itself.
        let name = |path: &Path| Some(path.prefix_match(&folder)?.next()?.as_ref().to_owned());
        Ok(Listing {
            files: found
                .objects
                .iter()
                .filter_map(|it| name(&it.location))
                .collect(),
            folders: found.common_prefixes.iter().filter_map(name).collect(),
        })
    }

    pub async fn delete(&self, name: &str) -> io::Result<()> {
        match self.store.delete(&self.path(name)?).await {
            Err(error) if is_missing(&error) => Ok(()),
            result => result.map_err(explain),
        }
    }

    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}/{name}", self.prefix)).map_err(io::Error::other)
    }
}

fn is_missing(error: &object_store::Error) -> bool {
    Rejection::within(error).is_some_and(|it| it.is_missing_file())
}

fn has_status(error: &object_store::Error, status: StatusCode) -> bool {
    Rejection::within(error).is_some_and(|it| it.status == status)
}
