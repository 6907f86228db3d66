//! Passes the environment and the roots of the owner's MCP clients to the runner, without the log.
//!
//! Each `controlplane mcp` saves them in the data directory, under the digest of a secret that it sends with its calls. A
//! remote caller can neither write such a file nor learn the secret of one. The file outlasts its client, because a call can
//! be approved or retried later.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use anyhow::Context as _;
use auth::{
    seal::{Purpose, Seal},
    secret::Secret,
};
use bridge::file::Root;
use client::secrets::{random_secret, write_private};
use contracts::{
    canonical::Digest, facts::facts_digest, ids::Fingerprint, requester::local_client_id,
};
use host::clock::{Ambient as _, System};
use project::tools::inheritance::LocalClient;

use crate::up::directory::is_locked;

/// How long a client's file is kept after its last call, once the client has exited.
const KEPT_FOR: Duration = Duration::from_hours(7 * 24);

const SEALED: &str = "sealed";
const LOCK: &str = "lock";

/// The clients of the control plane in a data directory.
#[derive(Debug, Clone)]
pub struct Clients {
    directory: PathBuf,
    /// It exists only while a tool inherits.
    key: PathBuf,
}

impl Clients {
    pub fn of(data: &Path) -> Self {
        Self {
            directory: data.join("run/clients"),
            key: data.join("secrets/clients.key"),
        }
    }

    pub fn are_needed(&self) -> bool {
        self.key.exists()
    }

    /// Makes clients save their values from now on.
    pub fn enable(&self) -> anyhow::Result<()> {
        if !self.are_needed() {
            write_private(&self.key, random_secret().as_bytes())
                .with_context(|| format!("cannot write `{}`", self.key.display()))?;
        }
        self.remove_expired();
        Ok(())
    }

    /// Deletes all saved values.
    pub fn disable(&self) {
        // Usually there are none.
        let _ = fs::remove_file(&self.key);
        let _ = fs::remove_dir_all(&self.directory);
    }

    pub fn read(&self, id: &Fingerprint) -> Option<LocalClient> {
        let text = fs::read_to_string(self.file(id, SEALED)).ok()?;
        self.seal().ok()?.open(Purpose::LocalClient, &text)
    }

    /// Identifies this process's values. It includes the key, so that a reader of the log cannot guess a variable.
    pub fn environment_id(&self, roots: Vec<Root>) -> anyhow::Result<Fingerprint> {
        let key = fs::read_to_string(&self.key)
            .with_context(|| format!("cannot read `{}`", self.key.display()))?;
        let own = LocalClient::of_parent(roots);
        Ok(Fingerprint::of(facts_digest(&(key, own.without_session()))))
    }

    pub fn has_exited(&self, id: &Fingerprint) -> bool {
        !is_locked(&self.file(id, LOCK))
    }

    fn remove_expired(&self) {
        for entry in fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten()
        {
            let lock = entry.path().with_extension(LOCK);
            let used_at = lock
                .metadata()
                .or_else(|_| entry.metadata())
                .and_then(|it| it.modified());
            let is_old = used_at.is_ok_and(|it| it.elapsed().is_ok_and(|age| age > KEPT_FOR));
            if is_old && !is_locked(&lock) {
                let _ = fs::remove_file(entry.path().with_extension(SEALED));
                let _ = fs::remove_file(entry.path());
            }
        }
    }

    fn seal(&self) -> anyhow::Result<Seal> {
        Ok(Seal::parse(&Secret::new(&fs::read_to_string(&self.key)?))?)
    }

    fn file(&self, id: &Fingerprint, extension: &str) -> PathBuf {
        self.directory.join(format!("{id}.{extension}"))
    }
}

/// This process, as a client.
pub struct OwnClient {
    key: Fingerprint,
    saved: Mutex<Option<Saved>>,
}

struct Saved {
    roots: Vec<Root>,
    /// Locked until this process exits. Its modification time is that of the last call.
    lock: File,
}

impl Default for OwnClient {
    fn default() -> Self {
        Self {
            key: Fingerprint::of(Digest::from_bytes(System.random_bytes())),
            saved: Mutex::default(),
        }
    }
}

impl OwnClient {
    /// Saves the current values, and returns the secret for a call.
    pub fn share(&self, clients: &Clients, roots: Vec<Root>) -> anyhow::Result<Fingerprint> {
        let id = local_client_id(&self.key);
        let file = clients.file(&id, SEALED);
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let mut save = || {
            let lock = match saved.take().filter(|_saved| file.exists()) {
                Some(earlier) if earlier.roots == roots => earlier.lock,
                earlier => {
                    let lock = earlier.map_or_else(|| register(clients, &id), |it| Ok(it.lock))?;
                    let own = LocalClient::of_parent(roots.clone());
                    let sealed =
                        clients
                            .seal()?
                            .seal(Purpose::LocalClient, &own, System.random_bytes());
                    write_private(&file, sealed.context("cannot encrypt it")?.as_bytes())?;
                    lock
                }
            };
            // This updates its modification time.
            lock.write_all_at(b"\n", 0)?;
            anyhow::Ok(lock)
        };
        let lock = save().with_context(|| {
            format!(
                "cannot save the client's environment in `{}`",
                file.display()
            )
        })?;
        *saved = Some(Saved { roots, lock });
        Ok(self.key.clone())
    }
}

fn register(clients: &Clients, id: &Fingerprint) -> std::io::Result<File> {
    clients.remove_expired();
    fs::create_dir_all(&clients.directory)?;
    let lock = File::create(clients.file(id, LOCK))?;
    lock.lock()?;
    Ok(lock)
}
