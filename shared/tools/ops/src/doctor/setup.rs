//! The options of `doctor` and what is known about the control plane before the checks run.

use std::{
    fs,
    path::{Path, PathBuf},
};

use client::{
    api::{Api, ApiTransport},
    context::Context,
    failure::Failure,
};
use serde::Deserialize;

use crate::broker::{BrokerArgs, BrokerSettings};

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    broker: BrokerArgs,
    /// Principals file that intake and the projector read [default: the one next to the context file]
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    /// URL of a service to check, such as `http://10.0.0.5:8080`; may be repeated [default: the five services that
    /// `up` runs]
    #[arg(long = "service", value_name = "URL")]
    services: Vec<String>,
}

impl From<BrokerArgs> for Args {
    fn from(broker: BrokerArgs) -> Self {
        Self {
            broker,
            principals: None,
            services: Vec::new(),
        }
    }
}

pub struct Setup {
    pub context: Option<Context>,
    pub principals: Option<PathBuf>,
    /// The display name and address of each service.
    pub services: Vec<(String, String)>,
    /// The control plane's data directory, if it is on this machine.
    pub directory: Option<PathBuf>,
    pub broker: BrokerSettings,
    /// Makes the checks skip their queries.
    pub is_api_failing: bool,
}

impl Setup {
    /// Combines the options with the selected context. `local_context_file` is the context's file, unless the
    /// control plane is remote.
    pub fn resolve(
        args: Args,
        context: Result<Context, Failure>,
        local_context_file: Option<&Path>,
    ) -> Result<Self, Failure> {
        let context = match context {
            Ok(context) => Some(context),
            Err(_) if args.broker.is_specified() || !args.services.is_empty() => None,
            Err(failure) => return Err(failure),
        };
        let local_file = |name: &str| {
            let file = local_context_file?.with_file_name(name);
            (context.is_some() && file.exists()).then_some(file)
        };
        let services = if args.services.is_empty() {
            local_file("run/prometheus.json").map_or_else(Vec::new, |file| targets(&file))
        } else {
            let named = args.services.into_iter();
            named.map(|url| (format!("`{url}`"), url)).collect()
        };
        Ok(Self {
            broker: args.broker.resolve(context.as_ref()),
            principals: args.principals.or_else(|| local_file("principals.json")),
            directory: local_file("settings.json").and_then(|file| Some(file.parent()?.to_owned())),
            services,
            context,
            is_api_failing: false,
        })
    }

    /// Returns an HTTP client for the context's only identity, or else for the one with this name.
    pub fn api(&self, identity: &str) -> Option<Api> {
        let context = self
            .context
            .as_ref()
            .filter(|_context| !self.is_api_failing)?;
        let identity = context.select_identity(None, identity).ok()?;
        Api::for_identity(context, identity, ApiTransport::Http).ok()
    }

    /// Returns the CA file for the API and the services: the context's, or the broker's if there is no context.
    /// `None` means the system's trusted CAs.
    pub fn ca_file(&self) -> Option<&Path> {
        let named = match &self.context {
            Some(context) => &context.ca_file,
            None => &self.broker.tls.ca_file,
        };
        named.as_deref()
    }
}

/// Reads the addresses of the services that `up` runs from the Prometheus targets file that it writes.
pub fn targets(file: &Path) -> Vec<(String, String)> {
    #[derive(Deserialize)]
    struct Group {
        targets: Vec<String>,
        labels: Labels,
    }
    #[derive(Deserialize)]
    struct Labels {
        instance: String,
    }
    let bytes = fs::read(file).unwrap_or_default();
    let groups: Vec<Group> = serde_json::from_slice(&bytes).unwrap_or_default();
    let services = groups.into_iter().flat_map(|group| {
        let service_name = format!("`{}`", group.labels.instance);
        let targets = group.targets.into_iter();
        targets.map(move |target| (service_name.clone(), format!("http://{target}")))
    });
    services.collect()
}
