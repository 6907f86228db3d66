//! Starts the baseline processes on a separate broker that has the same settings as the services' broker.

use std::{fs, path::Path};

use anyhow::Context as _;
use client::failure::Failure;
use journal::jetstream::{self, ConnectOptions, InstallOptions};
use local::up::{
    broker as server, broker_launch,
    child::{ChildSpec, Children, die_with_parent},
    directory::Directory,
    readiness::{ReadinessCheck, broker_address},
};
use ops::{install::DurabilityLevel, log::connection_error};

use super::{
    cluster::{Cluster, ServerCount},
    conditions::Conditions,
};
use crate::{
    pattern::{Pattern, ProcessRole},
    process::{Generator, READY, command},
};

/// Starts the broker and all baseline processes, and returns the load generator.
pub async fn start(
    directory: &Directory,
    conditions: &Conditions,
    pattern: &Pattern,
    children: &mut Children,
) -> Result<Generator, Failure> {
    let url = start_broker(directory, conditions, children).await?;
    let options = ConnectOptions::new(&url, "floor").streams(conditions.streams);
    let install_options = InstallOptions {
        replicas: Some(conditions.servers.number()),
        ..InstallOptions::new(conditions.streams)
    };
    jetstream::install(&options, install_options)
        .await
        .map_err(connection_error)?;
    let file = directory.run().join("floor.json");
    let text = serde_json::to_vec(pattern).map_err(anyhow::Error::new)?;
    fs::write(&file, text).context("cannot write the traffic pattern")?;
    for role in ProcessRole::ALL {
        if role == ProcessRole::Intake || (role == ProcessRole::Worker && !pattern.calls) {
            continue;
        }
        let url = url.clone();
        let file = file.clone();
        let name = format!("floor-{}", role.as_str());
        let command = move || command(role, &url, &file);
        let spec = ChildSpec::new(directory, &name, ReadinessCheck::Logged(READY), command);
        children.start_other(spec).ready().await?;
    }
    let mut intake = command(ProcessRole::Intake, &url, &file);
    die_with_parent(&mut intake);
    Ok(Generator::start(intake).await?)
}

/// Starts a broker without authentication, so that authentication counts as overhead of the services.
async fn start_broker(
    directory: &Directory,
    conditions: &Conditions,
    children: &mut Children,
) -> Result<String, Failure> {
    const NAME: &str = "floor-nats-server";
    let root = directory.broker().join("floor");
    let binary = server::find(conditions.nats_server.as_deref(), children.screen()).await?;
    let config = |store: &Path| {
        let sync = match conditions.durability {
            DurabilityLevel::Process => "",
            DurabilityLevel::Disk => ", sync_interval: always",
        };
        let store = store.display();
        format!("listen: \"127.0.0.1:-1\"\njetstream {{ store_dir: \"{store}\"{sync} }}\n")
    };
    if conditions.servers == ServerCount::Three {
        let cluster = Cluster {
            name: NAME,
            root,
            binary,
        };
        let config = |store: &Path| Ok(config(store));
        return cluster.start(directory, config, children).await;
    }
    let run = root.join("run");
    fs::create_dir_all(&run).context("cannot create the broker directory")?;
    let file = root.join("nats-server.conf");
    fs::write(&file, config(&root.join("data")))
        .context("cannot write the broker configuration")?;
    let readiness = ReadinessCheck::Broker { run: run.clone() };
    let command = move || broker_launch::command(&binary, &file, &run);
    let spec = ChildSpec::new(directory, NAME, readiness, command);
    children.start_broker(spec).ready().await?;
    broker_address(&root.join("run"))
}
