//! How a worker connects to the broker, in this process or in a child.

use std::{ffi::OsString, fs, path::PathBuf};

use client::{
    context::{BrokerUrl, Context, NatsTls, absolute},
    failure::Failure,
};
use contracts::ids::WorkspaceId;
use edge::config::names;
use ops::users::WORKER;
use tokio::process::Command;
use worker::{Limits, Tls, Worker};

#[derive(Debug, Clone)]
pub struct WorkerLogin {
    pub url: BrokerUrl,
    pub user: String,
    /// Absent if the broker has no users.
    pub password_file: Option<PathBuf>,
    pub tls: NatsTls,
    pub workspace: WorkspaceId,
}

impl WorkerLogin {
    pub fn of(context: &Context) -> Self {
        let user = context.worker.as_ref();
        Self {
            url: context.nats_url.clone(),
            user: user.map_or(WORKER, |it| &it.user).to_owned(),
            password_file: user.map(|it| it.password_file.clone()),
            tls: context.nats_tls.clone(),
            workspace: context.workspace.clone(),
        }
    }

    pub async fn connect(&self) -> Result<Worker, Failure> {
        let password = match &self.password_file {
            Some(file) => fs::read_to_string(file).map_err(|error| {
                Failure::Usage(format!("cannot read `{}`: {error}", file.display()))
            })?,
            None => String::new(),
        };
        let options = self.tls.options()?;
        let tls = Tls {
            ca_file: options.ca_file,
            client: options.client,
        };
        let worker = Worker::connect_with(
            self.url.reveal(),
            &self.user,
            password.trim_end(),
            Limits::default(),
            tls,
        );
        worker
            .await
            .map_err(|error| Failure::unreachable("cannot reach the broker", error))
    }

    /// Makes the paths absolute, for a child that runs in another directory.
    pub fn absolute(self) -> Result<Self, Failure> {
        Ok(Self {
            password_file: absolute(self.password_file.as_deref())?,
            tls: self.tls.absolute()?,
            ..self
        })
    }

    /// Sets the variables that the runner and the SDKs read, and removes inherited ones that do not apply.
    pub fn pass_to(&self, command: &mut Command) {
        let file = |path: &Option<PathBuf>| path.clone().map(OsString::from);
        for (name, value) in [
            (names::NATS_URL, Some(OsString::from(self.url.reveal()))),
            (names::NATS_USER, Some(OsString::from(&self.user))),
            (
                names::WORKSPACE,
                Some(OsString::from(self.workspace.as_str())),
            ),
            (names::NATS_PASSWORD_FILE, file(&self.password_file)),
            (names::NATS_CA_FILE, file(&self.tls.ca_file)),
            (names::NATS_CERT_FILE, file(&self.tls.cert_file)),
            (names::NATS_KEY_FILE, file(&self.tls.key_file)),
        ] {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
    }
}
