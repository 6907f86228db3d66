//! The worker process used by the benchmark.

use client::{
    api::{Api, ApiTransport},
    calls,
    failure::Failure,
};
use contracts::manifest::SkillManifest;
use local::up::{
    LocalControlPlane,
    bootstrap::PUBLISHER,
    child::{ChildSpec, Children},
    directory::Directory,
    readiness::ReadinessCheck,
};
use ops::{
    keys::{self, DEVELOPMENT},
    users::WORKER,
};
use skills::signature::Validity;
use tokio::process::Command;

use crate::{
    plan::{artifact, manifest},
    worker::READY,
};

/// Starts the worker as a child process, and installs its skill.
pub async fn start(
    directory: &Directory,
    plane: &LocalControlPlane,
    children: &mut Children,
) -> Result<(), Failure> {
    let context = &plane.context;
    let url = context.nats_url.to_string();
    let workspace = context.workspace.to_string();
    let Some(user) = context.worker.clone() else {
        return Err(Failure::Unsuccessful(
            "the broker has no worker user".to_owned(),
        ));
    };
    let spec = ChildSpec::new(
        directory,
        WORKER,
        ReadinessCheck::Logged(READY),
        move || {
            let mut command = Command::new(std::env::current_exe().unwrap_or_default());
            command
                .args(["bench", "worker", "--url", &url, "--workspace", &workspace])
                .arg("--password-file")
                .arg(&user.password_file);
            command
        },
    );
    children.start_other(spec).ready().await?;
    let manifest = manifest(PUBLISHER, DEVELOPMENT);
    let manifest: SkillManifest = serde_json::from_value(manifest).map_err(anyhow::Error::new)?;
    let key = directory.keys().join(format!("{PUBLISHER}.pem"));
    let signed = keys::sign_manifest(&manifest, &key, Validity::default())?;
    let admin = Api::new(context, "admin", ApiTransport::Http)?;
    calls::install_skill(&admin, signed, artifact()).await?;
    Ok(())
}
