//! The demo worker: a Python program that serves skills over NATS. Its broker user has no other permissions.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::canonical::Digest;
use ops::users::WORKER;
use terminal::screen::Screen;
use tokio::process::Command;

use super::script::Script;
use crate::up::{
    LocalControlPlane,
    child::{ChildSpec, Children, die_with_parent},
    directory::Directory,
    readiness::ReadinessCheck,
};

/// The text that the worker logs when it is ready.
const READY: &str = "ready: serving";

pub async fn start(
    script: &Script,
    directory: &Directory,
    plane: &LocalControlPlane,
    screen: Screen,
    children: &mut Children,
) -> Result<(), Failure> {
    let packages = ensure_packages(script, directory, screen).await?;
    let mut env = vec![
        ("CP_NATS_URL", plane.context.nats_url.reveal().to_owned()),
        ("CP_WORKSPACE", plane.context.workspace.to_string()),
    ];
    if let Some(passwords) = &plane.passwords {
        env.push(("CP_NATS_USER", WORKER.to_owned()));
        env.push(("CP_NATS_PASSWORD", passwords.read_or_generate(WORKER)?));
    }
    let program = script.worker_program();
    let spec = ChildSpec::new(
        directory,
        WORKER,
        ReadinessCheck::Logged(READY),
        move || {
            let mut command = Command::new("python3");
            command
                .arg(&program)
                .env("PYTHONPATH", &packages)
                .env("PYTHONDONTWRITEBYTECODE", "1")
                .envs(env.iter().map(|(name, value)| (*name, value)));
            command
        },
    );
    children.start_other(spec).ready().await?;
    let text = format!("serving {}", script.entry_points().join(", "));
    screen.note("worker", &text);
    Ok(())
}

/// Installs the worker's packages into a dedicated directory. Avoids a virtual environment, which not every Python
/// installation supports.
async fn ensure_packages(
    script: &Script,
    directory: &Directory,
    screen: Screen,
) -> Result<PathBuf, Failure> {
    let requirements = script.worker_requirements();
    let text = fs::read(&requirements)
        .with_context(|| format!("cannot read `{}`", requirements.display()))?;
    let digest = Digest::of(&text).to_string();
    let target = directory.root().join("python");
    let done = target.join(".installed");
    if fs::read_to_string(&done).is_ok_and(|installed| installed == digest) {
        return Ok(target);
    }
    screen.note("worker", "installing Python packages with pinned hashes");
    if target.exists() {
        fs::remove_dir_all(&target).context("cannot remove the old Python packages")?;
    }
    install(&requirements, &target).await?;
    fs::write(&done, digest).context("cannot record that the Python packages are installed")?;
    Ok(target)
}

async fn install(requirements: &Path, target: &Path) -> Result<(), Failure> {
    let mut command = Command::new("python3");
    command
        // One argument, because pyenv wraps `-m pip` in a global lock. Killing the demo would leave that lock
        // behind and break every later installation on the machine.
        .args(["-mpip", "install", "--quiet", "--disable-pip-version-check"])
        .args(["--no-deps", "--require-hashes", "--no-input", "--target"])
        .arg(target)
        .arg("--requirement")
        .arg(requirements)
        .stdin(Stdio::null())
        // More retries add seconds and do not help when there is no network.
        .env("PIP_RETRIES", "1")
        .kill_on_drop(true);
    die_with_parent(&mut command);
    let output = command.output().await.map_err(|error| {
        Failure::Unsuccessful(format!("cannot run python3 ({error}): install Python 3"))
    })?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let advice = if stderr.contains("No module named pip") {
        "install pip (Debian: apt-get install python3-pip)"
    } else {
        "check that the Python package index is reachable"
    };
    Err(Failure::Unsuccessful(format!(
        "cannot install the worker's Python packages: {advice}\n{}",
        stderr.trim()
    )))
}
