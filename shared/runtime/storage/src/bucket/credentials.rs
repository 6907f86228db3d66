//! Chooses the credentials: an access key, a web identity, a container's role or, only on request, the instance's role.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use object_store::{
    CredentialProvider,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential},
};

use super::address::Address;
use crate::{
    error::Error,
    secrets::{self, Variables},
};

const PROFILE: &str = "AWS_PROFILE";
const KEY_ID: &str = "AWS_ACCESS_KEY_ID";

/// The settings that each kind of role requires. Without a complete set, `object_store` uses the instance's role.
const ROLES: [&[Key]; 3] = [
    &[Key::WebIdentityTokenFile, Key::RoleArn],
    &[Key::ContainerCredentialsRelativeUri],
    &[
        Key::ContainerCredentialsFullUri,
        Key::ContainerAuthorizationTokenFile,
    ],
];

/// The `AWS_…` variables of the credentials file, the environment and the profile that `AWS_PROFILE` names.
pub(super) struct Configuration {
    file: Option<PathBuf>,
    from_file: Variables,
    from_profile: Variables,
}

/// Reads the access key for each request, so that its file can be replaced without a restart.
#[derive(Debug)]
struct AccessKey {
    file: Option<PathBuf>,
}

impl Configuration {
    pub fn read(recorded: Option<&Path>) -> Result<Self, Error> {
        let file = secrets::credentials_file(recorded);
        let from_file = file
            .as_deref()
            .map(secrets::credentials)
            .transpose()?
            .unwrap_or_default();
        let from_profile = match (&file, secrets::variable(PROFILE)) {
            (None, Some(name)) => secrets::profile(&name)?,
            (Some(_), _) | (None, None) => Variables::new(),
        };
        Ok(Self {
            file,
            from_file,
            from_profile,
        })
    }

    /// Returns the first of the variables that is set, preferring the file.
    pub fn first(&self, names: &[&str]) -> Option<String> {
        let from_file = names
            .iter()
            .find_map(|name| self.from_file.get(*name).cloned());
        from_file
            .or_else(|| names.iter().copied().find_map(secrets::variable))
            .or_else(|| {
                names
                    .iter()
                    .find_map(|name| self.from_profile.get(*name).cloned())
            })
    }

    pub fn authenticate(
        self,
        mut builder: AmazonS3Builder,
        address: &Address,
    ) -> Result<AmazonS3Builder, Error> {
        if self.access_key()?.is_some() {
            return Ok(builder.with_credentials(Arc::new(AccessKey { file: self.file })));
        }
        let setting = |key: &Key| self.credential(&key.as_ref().to_ascii_uppercase());
        let role = ROLES
            .into_iter()
            .find(|keys| keys.iter().all(|key| setting(key).is_some()));
        if role.is_none() && !address.uses_instance_role {
            return Err(self.missing());
        }
        for key in role
            .unwrap_or_default()
            .iter()
            .chain(&[Key::RoleSessionName, Key::StsEndpoint])
        {
            if let Some(value) = setting(key) {
                builder = builder.with_config(*key, value);
            }
        }
        Ok(builder)
    }

    fn access_key(&self) -> Result<Option<AwsCredential>, Error> {
        match (
            self.credential(KEY_ID),
            self.credential("AWS_SECRET_ACCESS_KEY"),
        ) {
            (Some(key_id), Some(secret_key)) => Ok(Some(AwsCredential {
                key_id,
                secret_key,
                token: self.credential("AWS_SESSION_TOKEN"),
            })),
            (None, None) => Ok(None),
            (Some(_), None) | (None, Some(_)) => Err(self.missing()),
        }
    }

    /// Ignores the environment if there is a file, because it may describe another identity.
    fn credential(&self, name: &str) -> Option<String> {
        match self.file {
            Some(_) => self.from_file.get(name).cloned(),
            None if self.from_profile.contains_key(KEY_ID)
                && secrets::variable(KEY_ID).is_none() =>
            {
                self.from_profile.get(name).cloned()
            }
            None => secrets::variable(name),
        }
    }

    fn missing(&self) -> Error {
        if self.file.is_none()
            && secrets::variable(KEY_ID).is_none()
            && let Some(name) = secrets::variable(PROFILE)
        {
            return Error::Settings(format!(
                "no credentials for the storage: the AWS profile `{name}` has no access key; for single sign-on or a role, \
                 pass the output of `aws configure export-credentials --format env` in `--storage-credentials FILE`"
            ));
        }
        let place = match &self.file {
            Some(file) => format!("`{}`", file.display()),
            None => "the environment or in `--storage-credentials FILE`, or add `?credentials=instance` on EC2".to_owned(),
        };
        Error::Settings(format!(
            "no credentials for the storage: set `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY` in {place}"
        ))
    }
}

#[async_trait]
impl CredentialProvider for AccessKey {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        Configuration::read(self.file.as_deref())
            .and_then(|it| it.access_key()?.ok_or_else(|| it.missing()))
            .map(Arc::new)
            .map_err(|error| object_store::Error::Generic {
                store: "S3",
                source: error.into(),
            })
    }
}
