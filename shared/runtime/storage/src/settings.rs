//! Where the storage is. The settings contain the paths of secrets, but no secrets.

use std::{fmt, path::PathBuf, str::FromStr};

use serde::{Deserialize, Serialize};
use url::Url;

use crate::{bucket::address::Address, error::Error};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    pub location: Location,
    /// Without a key, nothing is encrypted.
    pub key_file: Option<PathBuf>,
    /// `AWS_…=value` lines or an AWS credentials file, which takes precedence over the environment.
    pub credentials_file: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Location {
    /// An absolute path.
    Directory(PathBuf),
    /// `s3://BUCKET/PREFIX?endpoint=URL&region=NAME`
    Bucket(Url),
}

impl From<Location> for Settings {
    fn from(location: Location) -> Self {
        Self {
            location,
            key_file: None,
            credentials_file: None,
        }
    }
}

impl FromStr for Location {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let invalid = || Error::Settings("use a directory or `s3://BUCKET/PREFIX`".to_owned());
        if !text.contains("://") && !text.starts_with("s3:") {
            return std::path::absolute(text)
                .map(Self::Directory)
                .map_err(|_| invalid());
        }
        let url = Url::parse(text).ok().filter(|it| it.scheme() == "s3");
        let mut url = url.ok_or_else(invalid)?;
        let path = url.path().trim_end_matches('/').to_owned();
        url.set_path(&path);
        Address::parse(&url)?;
        Ok(Self::Bucket(url))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::Bucket(url) => url.fmt(f),
        }
    }
}

impl TryFrom<String> for Location {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<Location> for String {
    fn from(location: Location) -> Self {
        location.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trailing_slash_does_not_change_the_location() {
        let location: Location = "s3://logs/a/?region=auto".parse().unwrap();
        assert_eq!(location.to_string(), "s3://logs/a?region=auto");
    }

    #[test]
    fn an_invalid_location_is_rejected_without_repeating_its_secret() {
        for text in [
            "",
            "s3:/logs",
            "s3://",
            "gs://logs",
            "s3://logs:9000/a",
            "s3://logs/a//b",
            "s3://logs/a#b",
            "s3://id:hunter2@logs",
            "s3://:hunter2@logs",
            "s3://logs?secret=hunter2",
            "s3://logs?credentials=hunter2",
            "s3://logs?region=",
            "s3://logs?region=a&region=b",
            "s3://logs?endpoint=localhost:9000",
            "s3://logs?endpoint=http://id:hunter2@localhost",
            "s3://logs?endpoint=http://localhost?token=hunter2",
        ] {
            let error = text.parse::<Location>().expect_err(text);
            assert!(!error.to_string().contains("hunter2"), "{error}");
        }
    }
}
