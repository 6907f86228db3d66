//! The parts of an `s3://` URL. Errors do not repeat values, which may be misplaced secrets.

use object_store::path::Path;
use url::Url;

use crate::error::Error;

#[derive(Default)]
pub(crate) struct Address {
    pub bucket: String,
    pub prefix: Path,
    pub endpoint: Option<Url>,
    pub region: Option<String>,
    /// Whether credentials may be requested from the instance metadata service.
    pub uses_instance_role: bool,
}

impl Address {
    pub fn parse(url: &Url) -> Result<Self, Error> {
        reject_credentials(url)?;
        let bucket = url.host_str().unwrap_or_default().to_owned();
        if !is_name(&bucket) || url.port().is_some() || url.fragment().is_some() {
            return Err(invalid(
                "invalid bucket: use `s3://BUCKET/PREFIX`, and `?endpoint=URL` for the server",
            ));
        }
        let prefix = Path::from_url_path(url.path())
            .map_err(|_| invalid("invalid prefix: remove empty segments and control characters"))?;
        let mut address = Self {
            bucket,
            prefix,
            ..Self::default()
        };
        for (name, value) in url.query_pairs() {
            match &*name {
                "endpoint" if address.endpoint.is_none() => {
                    address.endpoint = Some(endpoint(&value)?);
                }
                "region" if address.region.is_none() => address.region = Some(region(&value)?),
                "credentials" if value == "instance" => address.uses_instance_role = true,
                _ => {
                    return Err(invalid(
                        "unknown or repeated parameter: use `endpoint=URL`, `region=NAME` or `credentials=instance`, \
                         and `--storage-credentials FILE` for secrets",
                    ));
                }
            }
        }
        Ok(address)
    }

    pub fn http_url(&self, region: &str) -> String {
        let bucket = &self.bucket;
        match &self.endpoint {
            Some(endpoint) => format!("{}/{bucket}", endpoint.as_str().trim_end_matches('/')),
            // Amazon's wildcard certificate does not cover a name with dots.
            None if bucket.contains('.') => format!("https://s3.{region}.amazonaws.com/{bucket}"),
            None => format!("https://{bucket}.s3.{region}.amazonaws.com"),
        }
    }
}

pub(super) fn endpoint(text: &str) -> Result<Url, Error> {
    let url = Url::parse(text)
        .ok()
        .filter(|it| matches!(it.scheme(), "http" | "https"))
        .filter(|it| it.query().is_none() && it.fragment().is_none())
        .ok_or_else(|| {
            invalid("invalid endpoint: use `https://HOST:PORT`, and `&` between parameters")
        })?;
    reject_credentials(&url)?;
    Ok(url)
}

pub(super) fn region(text: &str) -> Result<String, Error> {
    if !is_name(text) {
        return Err(invalid("invalid region: use a name such as `eu-central-1`"));
    }
    Ok(text.to_owned())
}

fn reject_credentials(url: &Url) -> Result<(), Error> {
    if !url.username().is_empty() || url.password().is_some() {
        return Err(invalid(
            "the URL must not contain credentials: use `--storage-credentials FILE`",
        ));
    }
    Ok(())
}

fn is_name(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
}

fn invalid(message: &str) -> Error {
    Error::Settings(message.to_owned())
}
