//! Deletes object versions and delete markers, for which `object_store` has no API.

use std::{collections::BTreeMap, io, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, future::try_join_all};
use object_store::{
    ObjectStore as _,
    aws::AwsAuthorizer,
    client::{HttpRequest, HttpRequestBody},
    path::Path,
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Method, StatusCode};
use serde::Deserialize;

use super::{
    Bucket, RETRIES_MAX,
    failure::{Rejection, explain, invalid_response},
};
use crate::files::Existing;

/// The file that is deleted last. Without it, a folder that has only old versions left would not be listed.
const PLACEHOLDER: &str = "deleting";

const CONCURRENT_DELETIONS: usize = 32;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The characters that Signature Version 4 requires to be encoded.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
const PATH: &AsciiSet = &QUERY.remove(b'/');

/// A response to `ListObjectVersions`.
#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    is_truncated: bool,
    next_key_marker: Option<String>,
    next_version_id_marker: Option<String>,
    #[serde(default, rename = "Version")]
    versions: Vec<Version>,
    #[serde(default, rename = "DeleteMarker")]
    markers: Vec<Version>,
}

#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    key: String,
    #[serde(rename = "VersionId")]
    id: String,
    is_latest: bool,
}

impl Page {
    fn entries(&self) -> impl Iterator<Item = &Version> {
        self.versions.iter().chain(&self.markers)
    }

    fn is_empty(&self) -> bool {
        !self.is_truncated && self.entries().next().is_none()
    }

    /// Returns what to delete first and second. A file's latest version must outlast its others, including those on the
    /// next page, or an interruption would bring back a deleted file.
    fn deletions(&self, placeholder: &str) -> [Vec<&Version>; 2] {
        let (mut latest, earlier): (Vec<_>, Vec<_>) = self.entries().partition(|it| it.is_latest);
        if self.is_truncated {
            latest.retain(|it| Some(&it.key) != self.next_key_marker.as_ref());
        }
        if self.is_truncated || self.entries().any(|it| it.key != placeholder) {
            latest.retain(|it| it.key != placeholder);
        }
        [earlier, latest]
    }

    /// Like [`Self::deletions`], but keeps the files that exist.
    fn obsolete(&self) -> [Vec<&Version>; 2] {
        let [earlier, mut latest] = self.deletions("");
        latest.retain(|it| self.markers.contains(it));
        [earlier, latest]
    }

    /// Returns the query parameters of the next page.
    fn continuation(&self) -> Option<String> {
        let key = utf8_percent_encode(self.next_key_marker.as_ref()?, QUERY);
        let id = utf8_percent_encode(self.next_version_id_marker.as_ref()?, QUERY);
        Some(format!("&key-marker={key}&version-id-marker={id}"))
    }
}

impl Bucket {
    pub async fn destroy(&self, folder: &str) -> io::Result<()> {
        let prefix = self.path(folder)?;
        let mut page = match self.first_page(&prefix).await {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                return self.destroy_unversioned(&prefix).await;
            }
            page => page?,
        };
        if page.is_empty() {
            return Ok(());
        }
        let placeholder = format!("{folder}/{PLACEHOLDER}");
        self.write(&placeholder, "\n".into(), Existing::Keep)
            .await?;
        let placeholder = self.path(&placeholder)?;
        while !page.is_empty() {
            for versions in page.deletions(placeholder.as_ref()) {
                self.delete_versions(versions).await?;
            }
            let remaining = self.first_page(&prefix).await?;
            if remaining == page {
                return Err(kept_versions());
            }
            page = remaining;
        }
        Ok(())
    }

    pub async fn prune(&self, prefix: &str) -> io::Result<()> {
        let slash = if prefix.ends_with('/') { "/" } else { "" };
        let prefix = format!("{}{slash}", self.path(prefix)?);
        let mut start = String::new();
        let mut previous = None;
        loop {
            let page = match self.page(&prefix, &start).await {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => return Ok(()),
                page => page?,
            };
            if previous.as_ref() == Some(&page) {
                return Err(kept_versions());
            }
            let obsolete = page.obsolete();
            // A page is read until it has nothing to delete, because a listing cannot continue after a deleted version.
            if obsolete.iter().all(Vec::is_empty) {
                if !page.is_truncated {
                    return Ok(());
                }
                start = page.continuation().ok_or_else(invalid_response)?;
            }
            for versions in obsolete {
                self.delete_versions(versions).await?;
            }
            previous = Some(page);
        }
    }

    /// Deletes a folder on a server that does not implement versioning.
    async fn destroy_unversioned(&self, prefix: &Path) -> io::Result<()> {
        let files = self
            .store
            .list(Some(prefix))
            .map_ok(|it| it.location)
            .boxed();
        let mut deletions = self.store.delete_stream(files);
        while let Some(deletion) = deletions.next().await {
            deletion.map_err(explain)?;
        }
        Ok(())
    }

    async fn first_page(&self, prefix: &Path) -> io::Result<Page> {
        self.page(&format!("{prefix}/"), "").await
    }

    async fn page(&self, prefix: &str, start: &str) -> io::Result<Page> {
        let target = format!(
            "?prefix={}&versions={start}",
            utf8_percent_encode(prefix, QUERY)
        );
        let body = self.send(Method::GET, &target).await??;
        let page: Page = quick_xml::de::from_str(&body).map_err(|_| invalid_response())?;
        if page.entries().any(|it| !it.key.starts_with(prefix)) {
            return Err(invalid_response());
        }
        Ok(page)
    }

    /// Deletes each file's versions one at a time, because some servers lock the file and poll for that lock.
    async fn delete_versions(&self, versions: Vec<&Version>) -> io::Result<()> {
        let mut files: BTreeMap<&str, Vec<&Version>> = BTreeMap::new();
        for version in versions {
            files.entry(&version.key).or_default().push(version);
        }
        while !files.is_empty() {
            let mut deletions = Vec::new();
            for remaining in files.values_mut().take(CONCURRENT_DELETIONS) {
                deletions.extend(remaining.pop().map(|it| self.delete_version(it)));
            }
            try_join_all(deletions).await?;
            files.retain(|_, remaining| !remaining.is_empty());
        }
        Ok(())
    }

    async fn delete_version(&self, version: &Version) -> io::Result<()> {
        let key = utf8_percent_encode(&version.key, PATH);
        let id = utf8_percent_encode(&version.id, QUERY);
        match self
            .send(Method::DELETE, &format!("{key}?versionId={id}"))
            .await?
        {
            Err(rejection) if !rejection.is_missing_file() => Err(rejection.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Sends a signed request, and returns the response's body.
    async fn send(&self, method: Method, target: &str) -> io::Result<Result<String, Rejection>> {
        let credential = self
            .store
            .credentials()
            .get_credential()
            .await
            .map_err(explain)?;
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.method_mut() = method;
        *request.uri_mut() = format!("{}/{target}", self.url)
            .parse()
            .map_err(io::Error::other)?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, None)
            .map_err(explain)?;
        let mut response = self
            .client
            .execute(request.clone())
            .await
            .map_err(explain)?;
        for _ in 0..RETRIES_MAX {
            if !matches!(
                response.status(),
                StatusCode::INTERNAL_SERVER_ERROR
                    | StatusCode::SERVICE_UNAVAILABLE
                    | StatusCode::TOO_MANY_REQUESTS
            ) {
                break;
            }
            tokio::time::sleep(RETRY_DELAY).await;
            response = self
                .client
                .execute(request.clone())
                .await
                .map_err(explain)?;
        }
        let status = response.status();
        let body = response.into_body().bytes().await.map_err(explain)?;
        let body = String::from_utf8_lossy(&body).into_owned();
        Ok(if status.is_success() {
            Ok(body)
        } else {
            Err(Rejection::new(status, &body))
        })
    }
}

fn kept_versions() -> io::Error {
    io::Error::other("the server keeps deleted versions: check the bucket's retention settings")
}
