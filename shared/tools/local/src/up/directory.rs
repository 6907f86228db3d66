//! The data directory of one control plane. It is private to its owner and used by one process at a time.

mod holder;
pub(super) mod orphans;
mod settings;

use std::{
    ffi::OsStr,
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, ErrorKind, Read as _, Seek as _, Write as _},
    os::unix::fs::{
        DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
    },
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    context::{CREDENTIALS, Context},
    failure::Failure,
};
use ops::users::Passwords;

use self::settings::is_newer;
pub use self::{holder::Holder, settings::Settings};
use super::disk;

/// An example plan. It uses `echo`, which is built into every executor.
const EXAMPLE: &str = r#"{
  "steps": [
    { "id": "hello", "uses": "core.echo/echo", "with": { "message": "hello" } }
  ]
}
"#;

/// The broker's store.
pub const STORE: &str = "broker/data";

pub(super) const ADDRESSES: &str = "addresses.json";
const LOCK: &str = "lock";
const LOCK_RETRIES: u32 = 10;
const LOCK_RETRY_AFTER: std::time::Duration = std::time::Duration::from_millis(10);
pub(super) const CONNECTIONS: &str = "connections";
pub(super) const PROJECT: &str = "project";
pub(super) const RUN: &str = "run";
const SECRETS: &str = "secrets";
const SETTINGS: &str = "settings.json";
pub(super) const STORAGE: &str = "storage";

/// The extension of the sockets in [`RUN`].
pub(super) const SOCKET: &str = "socket";

/// The principals file that the services read.
pub const PRINCIPALS: &str = "principals.json";

/// Files that an interrupted first start may leave before the settings are written.
const BEFORE_SETTINGS: [&str; 10] = [
    LOCK,
    PROJECT,
    SECRETS,
    "keys",
    "logs",
    "broker",
    RUN,
    "examples",
    ".gitignore",
    "settings.part",
];

/// The data directory, locked while a process uses it.
pub struct Directory {
    root: PathBuf,
    /// The lock file. The lock is released when the file is closed, however the process exits.
    lock: File,
}

pub struct InboxPause(PathBuf);

impl Drop for InboxPause {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

impl Drop for Directory {
    /// Some tools cannot copy a directory that contains a socket.
    fn drop(&mut self) {
        let _ = self.clear_run(&[SOCKET]);
    }
}

impl Directory {
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let prepared = Self::prepare(path);
        // `Failure::Other` is a file system error here, so suggest another directory.
        if let Err(Failure::Other(error)) = prepared {
            let message = format!("{error:#}\nspecify a writable directory with `--data`");
            return Err(Failure::Unsuccessful(message));
        }
        prepared
    }

    /// Removes the files in [`RUN`] that have one of these extensions.
    fn clear_run(&self, extensions: &[&str]) -> io::Result<()> {
        for entry in fs::read_dir(self.run())? {
            let path = entry?.path();
            let extension = path.extension().and_then(OsStr::to_str);
            if extension.is_some_and(|it| extensions.contains(&it)) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Returns whether a process is using the directory.
    pub fn is_in_use(path: &Path) -> bool {
        is_locked(&path.join(LOCK))
    }

    /// Returns whether the directory has certainly been deleted, moved or replaced since it was opened.
    pub fn is_gone(&self) -> bool {
        match (self.root.join(LOCK).metadata(), self.lock.metadata()) {
            (Ok(found), Ok(own)) => (found.dev(), found.ino()) != (own.dev(), own.ino()),
            (Err(error), _) => error.kind() == ErrorKind::NotFound,
            (Ok(_), Err(_)) => false,
        }
    }

    fn prepare(path: &Path) -> Result<Self, Failure> {
        make_private(path)?;
        let root = path
            .canonicalize()
            .with_context(|| format!("cannot use `{}`", path.display()))?;
        check_usable(&root)?;
        if let Some(problem) = disk::shortage(&root) {
            let message = format!("{problem}: free up space and run the command again");
            return Err(Failure::Unsuccessful(message));
        }
        let lock = lock(&root.join(LOCK))?;
        let directory = Self { root, lock };
        for subdirectory in [
            directory.secrets(),
            directory.keys(),
            directory.logs(),
            directory.broker(),
            directory.run(),
            directory.examples(),
        ] {
            make_private(&subdirectory)?;
        }
        orphans::stop(&directory.run())?;
        // Stale addresses from an earlier run would be mistaken for this run's.
        directory
            .clear_run(&["address", "ports", "pause", SOCKET])
            .context("cannot clear `run`")?;
        fs::write(directory.example(), EXAMPLE).context("cannot write the example file")?;
        // Add a `.gitignore`, because the directory contains secrets and may be inside a Git checkout.
        let written = match File::create_new(directory.root.join(".gitignore")) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            created => created.and_then(|mut file| file.write_all(b"*\n")),
        };
        written.context("cannot write `.gitignore`")?;
        Ok(directory)
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the directory of broker passwords.
    pub fn secrets(&self) -> PathBuf {
        self.root.join(SECRETS)
    }

    /// Returns the path of the key that signs log checkpoints.
    pub fn checkpoint_key(&self) -> PathBuf {
        self.secrets().join("checkpoints.pem")
    }

    /// Returns where the gateway keeps its state if the broker cannot.
    pub fn gateway_state(&self) -> PathBuf {
        self.root().join("gateway")
    }

    /// Returns the path of the file in which releases before 0.4.0 kept the sign-ins of MCP clients.
    pub fn client_sign_ins(&self) -> PathBuf {
        self.secrets().join("client-sign-ins.json")
    }

    /// Returns the path of the key that protects browser sessions.
    pub fn session_key(&self) -> PathBuf {
        self.secrets().join("sessions.key")
    }

    /// Returns the directory of publishers' private keys.
    pub fn keys(&self) -> PathBuf {
        self.root.join("keys")
    }

    /// The key that signs the tools of the project and of the console.
    pub(super) fn development_key(&self) -> PathBuf {
        self.keys()
            .join(format!("{}.pem", contracts::bundle::DEVELOPMENT))
    }

    pub fn logs(&self) -> PathBuf {
        self.root.join("logs")
    }

    pub fn log(&self, child: &str) -> PathBuf {
        self.logs().join(format!("{child}.log"))
    }

    /// Returns the directory of the broker's configuration and streams.
    pub fn broker(&self) -> PathBuf {
        self.root.join("broker")
    }

    /// Returns the default location of the archive and the continuous backup.
    pub fn storage(&self) -> PathBuf {
        self.root.join(STORAGE)
    }

    /// Returns the directory where children write their addresses.
    pub fn run(&self) -> PathBuf {
        self.root.join(RUN)
    }

    pub(super) fn inbox_pause(&self) -> PathBuf {
        self.run().join("inboxes.pause")
    }

    /// Keeps an intake that starts now from reading the inboxes, until the result is dropped.
    pub fn pause_inboxes(&self) -> anyhow::Result<InboxPause> {
        let file = self.inbox_pause();
        File::create(&file).with_context(|| format!("cannot write `{}`", file.display()))?;
        Ok(InboxPause(file))
    }

    /// Returns the path of the Prometheus targets file.
    pub fn targets(&self) -> PathBuf {
        self.run().join("prometheus.json")
    }

    pub fn principals(&self) -> PathBuf {
        self.root.join(PRINCIPALS)
    }

    pub fn credentials(&self) -> PathBuf {
        self.root.join(CREDENTIALS)
    }

    pub fn context(&self) -> PathBuf {
        self.root.join("context.json")
    }

    /// Returns the path of the file with the last broker and API addresses.
    pub fn addresses(&self) -> PathBuf {
        self.root.join(ADDRESSES)
    }

    /// Returns the path of the project's servers, as they were last applied.
    pub(super) fn project_servers(&self) -> PathBuf {
        self.root.join(PROJECT).join("servers.json")
    }

    /// Returns the path of the project's destinations, as they were last applied.
    pub(super) fn project_notices(&self) -> PathBuf {
        self.root.join(PROJECT).join("notices.json")
    }

    /// The channels as they were last applied.
    pub(super) fn project_channels(&self) -> PathBuf {
        self.root.join(PROJECT).join("channels.json")
    }

    /// Where releases before 0.4.0 kept the positions of channels.
    pub(super) fn channel_positions(&self) -> PathBuf {
        self.root.join("channels")
    }

    pub(super) fn create_project(&self) -> Result<(), Failure> {
        make_private(&self.root.join(PROJECT))
    }

    /// Returns the directory with a copy of the console's connections, including their credentials.
    pub(super) fn connections(&self) -> PathBuf {
        self.root.join(CONNECTIONS)
    }

    pub fn example(&self) -> PathBuf {
        self.examples().join("hello.json")
    }

    /// Returns the directory of the demo files: skills, intents and the worker program.
    pub fn demo(&self) -> PathBuf {
        self.examples().join("demo")
    }

    fn examples(&self) -> PathBuf {
        self.root.join("examples")
    }

    pub fn read_model(&self) -> PathBuf {
        self.root.join("read-model.sqlite")
    }

    /// Deletes the read models and empties the process logs, which can repeat the content of events.
    pub(super) fn remove_derived_data(&self) -> anyhow::Result<()> {
        clear_files(&self.root, "read-model.")?;
        clear_files(&self.logs(), "")
    }

    fn settings(&self) -> PathBuf {
        self.root.join(SETTINGS)
    }
}

/// Returns the passwords of the broker in `context`, if the `up` whose data directory is `data` manages that broker.
pub fn managed_passwords(data: &Path, context: &Context) -> Option<Passwords> {
    let secrets = data.join(SECRETS).canonicalize().ok()?;
    let is_managed = context.reader.as_ref()?.password_file.starts_with(&secrets);
    is_managed.then_some(Passwords(secrets))
}

/// Deletes the files whose names start with `prefix`. Logs are emptied instead, because running processes keep them open.
pub(super) fn clear_files(directory: &Path, prefix: &str) -> anyhow::Result<()> {
    let mut result = Ok(());
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(prefix) {
            result = result.and(clear_file(&entry.path()));
        }
    }
    File::open(directory)?.sync_all()?;
    result
}

fn clear_file(file: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(
        !file.is_symlink(),
        "`{}` is a symbolic link: delete it and its target",
        file.display()
    );
    let cleared = if file.extension().is_some_and(|it| it == "log") {
        File::create(file).and_then(|it| it.sync_all())
    } else {
        fs::remove_file(file)
    };
    cleared.with_context(|| format!("cannot delete `{}`", file.display()))
}

pub(super) fn make_private(path: &Path) -> Result<(), Failure> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .with_context(|| format!("cannot create `{}`", path.display()))?;
    Ok(())
}

/// Checks that the directory is safe to use. Does not modify a directory that belongs to another user or contains
/// unrelated files.
fn check_usable(root: &Path) -> Result<(), Failure> {
    let unusable = || format!("cannot use `{}`", root.display());
    let metadata = fs::metadata(root).with_context(unusable)?;
    if metadata.uid() != effective_uid() {
        return Err(Failure::Usage(format!(
            "`{}` belongs to another user: specify a directory that you own with `--data`",
            root.display()
        )));
    }
    if metadata.mode() & 0o022 != 0 {
        return Err(Failure::Usage(format!(
            "`{root}` is writable by other users: run `chmod go-w` on it if you trust its contents, or \
             specify another directory with `--data`",
            root = root.display()
        )));
    }
    if is_newer(root) {
        return Err(Failure::Unsuccessful(format!(
            "`{}` was created by a newer version of `controlplane`: use that version, or another directory \
             with `--data`",
            root.display()
        )));
    }
    if let Some(foreign_file) = find_foreign_file(root).with_context(unusable)? {
        return Err(Failure::Usage(format!(
            "`{}` contains unrelated files, such as `{foreign_file}`: specify a new or empty directory with `--data`",
            root.display()
        )));
    }
    fs::set_permissions(root, fs::Permissions::from_mode(0o700)).with_context(unusable)?;
    Ok(())
}

/// Finds a file that does not belong to a control plane. Returns `None` if the directory is empty or is a control
/// plane's.
fn find_foreign_file(root: &Path) -> io::Result<Option<String>> {
    let settings = fs::read(root.join(SETTINGS));
    if settings.is_ok_and(|bytes| serde_json::from_slice::<Settings>(&bytes).is_ok()) {
        return Ok(None);
    }
    let mut names = Vec::new();
    for entry in fs::read_dir(root)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    let was_started = fs::read_to_string(root.join(LOCK))
        .is_ok_and(|holder| holder.bytes().all(|byte| byte.is_ascii_digit()));
    let is_known = |name: &str| was_started && BEFORE_SETTINGS.contains(&name);
    Ok(names.into_iter().find(|name| !is_known(name)))
}

#[expect(
    unsafe_code,
    reason = "the standard library does not expose the effective user ID"
)]
fn effective_uid() -> u32 {
    // SAFETY: `geteuid` takes no arguments and always succeeds.
    unsafe { libc::geteuid() }
}

fn lock(path: &Path) -> Result<File, Failure> {
    let mut file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)
        .with_context(|| format!("cannot open `{}`", path.display()))?;
    let mut locked = file.try_lock();
    // Another command holds the lock for a moment to check whether it is free.
    for _ in 0..LOCK_RETRIES {
        if matches!(locked, Err(TryLockError::WouldBlock)) {
            std::thread::sleep(LOCK_RETRY_AFTER);
            locked = file.try_lock();
        }
    }
    match locked {
        Ok(()) => {
            let written = file
                .set_len(0)
                .and_then(|()| file.rewind())
                .and_then(|()| write!(file, "{}", std::process::id()));
            written.with_context(|| format!("cannot write `{}`", path.display()))?;
            Ok(file)
        }
        Err(TryLockError::WouldBlock) => {
            let mut holder = String::new();
            let _ = file.read_to_string(&mut holder);
            Err(Failure::Unsuccessful(format!(
                "another control plane (process {}) is using `{}`: stop it, or use another directory with `--data`",
                holder.trim(),
                path.parent().unwrap_or(path).display()
            )))
        }
        Err(TryLockError::Error(error)) => Err(anyhow::Error::new(error)
            .context(format!("cannot lock `{}`", path.display()))
            .into()),
    }
}

pub(crate) fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|it| matches!(it.try_lock_shared(), Err(TryLockError::WouldBlock)))
}
