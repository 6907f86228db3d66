//! Installs a bundle on its host. Every check precedes the first write, and repeating it completes an interrupted run.

use std::{
    collections::BTreeSet,
    fs::{self, Permissions},
    io,
    os::unix::fs::{PermissionsExt as _, chown},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{write_private, write_private_json},
};
use contracts::{canonical::Digest, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{
    bundle::{BROKER_CONFIG, Bundle, CHECKPOINT_KEY, File, INGRESS, STORAGE_KEY},
    directory::{read_json, read_text},
    units,
};

const MEMBERSHIP: &str = "/etc/control-plane/joined.json";

/// The host may have the last copy of these keys.
const PERMANENT: [&str; 2] = [CHECKPOINT_KEY, STORAGE_KEY];

#[derive(Debug, clap::Args)]
pub struct Args {
    /// File from `cluster init`
    bundle: PathBuf,
    /// Install into an image
    #[arg(long, value_name = "DIR")]
    root: Option<PathBuf>,
}

#[derive(Debug, Serialize)]
pub struct Report {
    pub host: String,
    pub state: State,
    pub warning: Option<&'static str>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum State {
    NotStarted,
    BrokerRunning,
    AwaitingInstall,
    AwaitingRestore,
    Running,
}

/// The record of the last bundle on this host.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Membership {
    cluster: String,
    host: String,
    created_at: Timestamp,
    files: BTreeSet<String>,
    /// The digest of the settings with which the services were last started.
    started_with: Option<Digest>,
}

pub async fn run(args: &Args) -> Result<Report, Failure> {
    let mut bundle = Bundle::read(&args.bundle)?;
    let root = Root(args.root.clone().unwrap_or_else(|| "/".into()));
    let previous = root.check(&bundle)?;
    let mut warning = None;
    if !root.path("/etc/nginx/tls/tls.crt").exists() && bundle.files.remove(INGRESS).is_some() {
        warning = Some(
            "nginx was not configured, because `/etc/nginx/tls/tls.crt` is missing: add it and repeat this command, or use your own ingress",
        );
    }
    let mut files = Vec::new();
    for (path, file) in &bundle.files {
        let group = file
            .readers
            .group()
            .map(|it| root.group_id(it))
            .transpose()?;
        files.push((root.path(path), file, group));
    }

    for path in previous.iter().flat_map(|it| &it.files) {
        if !bundle.files.contains_key(path)
            && !PERMANENT.contains(&path.as_str())
            && root.path(path).exists()
        {
            fs::remove_file(root.path(path)).with_context(|| format!("cannot delete `{path}`"))?;
        }
    }
    let mut membership = Membership {
        cluster: bundle.cluster.clone(),
        host: bundle.host.clone(),
        created_at: bundle.created_at,
        files: bundle.files.keys().cloned().collect(),
        started_with: previous.and_then(|it| it.started_with),
    };
    root.save(&membership)?;
    for (path, file, group) in files {
        install_file(&path, file, group)
            .with_context(|| format!("cannot write `{}`", path.display()))?;
    }

    let mut state = State::NotStarted;
    if args.root.is_none() && units::has_systemd() {
        let settings = Some(units::startup_settings(&bundle));
        state = Box::pin(units::start(&bundle, membership.started_with != settings)).await?;
        membership.started_with = settings;
        root.save(&membership)?;
    }
    Ok(Report {
        host: bundle.host,
        state,
        warning,
    })
}

struct Root(PathBuf);

impl Root {
    fn path(&self, absolute: &str) -> PathBuf {
        self.0.join(absolute.trim_start_matches('/'))
    }

    /// Fails if the bundle would damage what the host has. Returns the host's record, unless it is new.
    fn check(&self, bundle: &Bundle) -> Result<Option<Membership>, Failure> {
        let previous: Option<Membership> = if self.path(MEMBERSHIP).exists() {
            Some(read_json(&self.path(MEMBERSHIP))?)
        } else {
            None
        };
        let conflict = match &previous {
            None if self.path(BROKER_CONFIG).exists() => Some(format!(
                "`{BROKER_CONFIG}` was not written by `cluster join`: move it away to replace it"
            )),
            Some(it) if it.cluster != bundle.cluster => Some(
                "this host belongs to another cluster: use a bundle from that cluster's directory"
                    .to_owned(),
            ),
            Some(it) if it.host != bundle.host => Some(format!(
                "the bundle is for `{}`: use `{}.bundle` on this host",
                bundle.host, it.host
            )),
            // An older bundle would bring back replaced passwords, and revoke newer users.
            Some(it) if it.created_at > bundle.created_at => Some(format!(
                "this host has a newer bundle, from {}: repeat `cluster init`",
                it.created_at
            )),
            None | Some(_) => None,
        };
        if let Some(conflict) = conflict {
            return Err(Failure::Unsuccessful(conflict));
        }
        for path in PERMANENT {
            if let Some(file) = bundle.files.get(path)
                && self.path(path).exists()
                && read_text(&self.path(path))?.trim() != file.content.trim()
            {
                return Err(Failure::Unsuccessful(format!(
                    "`{path}` contains another key, and keys are never overwritten: move it away to replace it"
                )));
            }
        }
        Ok(previous)
    }

    fn group_id(&self, name: &str) -> Result<u32, Failure> {
        let groups = read_text(&self.path("/etc/group"))?;
        let entry = groups.lines().find(|it| it.split(':').next() == Some(name));
        entry.and_then(|it| it.split(':').nth(2)?.parse().ok()).ok_or_else(|| {
            Failure::Unsuccessful(format!("the group `{name}` is missing: install the packages `control-plane` and `nats-server`"))
        })
    }

    fn save(&self, membership: &Membership) -> anyhow::Result<()> {
        let path = self.path(MEMBERSHIP);
        let saved = create_parents(&path).and_then(|()| write_private_json(&path, membership));
        saved.with_context(|| format!("cannot write `{}`, which requires root", path.display()))
    }
}

/// A process that reloads the file never sees it incomplete or unreadable.
fn install_file(path: &Path, file: &File, group: Option<u32>) -> io::Result<()> {
    create_parents(path)?;
    let staged = path.with_extension("joining");
    write_private(&staged, file.content.as_bytes())?;
    chown(&staged, None, group)?;
    fs::set_permissions(&staged, Permissions::from_mode(file.readers.mode()))?;
    fs::rename(staged, path)
}

/// Ignores the umask, which could lock the services out.
pub(super) fn create_parents(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|it| !it.exists()) else {
        return Ok(());
    };
    create_parents(parent)?;
    fs::create_dir(parent)?;
    fs::set_permissions(parent, Permissions::from_mode(0o755))
}
