//! The worker process used by the benchmark.

use bench::{
    plan::{artifact, manifest},
    worker::READY,
};
use contracts::manifest::SkillManifest;
use skills::signature::Validity;
use tokio::process::Command;

use crate::{
    api::{Api, Over},
    failure::Failure,
    install::WORKER,
    skill::{self, signing},
    up::{
        Plane,
        bootstrap::PUBLISHER,
        child::{Children, Recipe},
        directory::Directory,
        sign::Sign,
    },
};

/// Starts the worker as a child process, and installs its skill.
pub async fn start(
    directory: &Directory,
    plane: &Plane,
    children: &mut Children,
) -> Result<(), Failure> {
    let context = &plane.context;
    let (url, workspace) = (context.nats_url.clone(), context.workspace.to_string());
    let Some(user) = context.worker.clone() else {
        return Err(Failure::Unsuccessful(
            "the broker has no worker user".to_owned(),
        ));
    };
    let recipe = Recipe {
        name: WORKER.to_owned(),
        log: directory.log(WORKER),
        sign: Sign::Logged(READY),
        command: Box::new(move || {
            let mut command = Command::new(std::env::current_exe().unwrap_or_default());
            command
                .args(["bench", "worker", "--url", &url, "--workspace", &workspace])
                .arg("--password-file")
                .arg(&user.password_file);
            command
        }),
    };
    children.start_other(recipe).ready().await?;
    let manifest = manifest(PUBLISHER, signing::DEVELOPMENT);
    let manifest: SkillManifest = serde_json::from_value(manifest).map_err(anyhow::Error::new)?;
    let key = directory.keys().join(format!("{PUBLISHER}.pem"));
    let signed = signing::signed(&manifest, &key, Validity::default())?;
    let admin = Api::new(context, "admin", Over::Http)?;
    skill::install(&admin, signed, artifact()).await?;
    Ok(())
}
