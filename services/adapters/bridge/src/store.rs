//! The credential store: a private directory of encrypted files, which bridges and the importing CLI share.
//!
//! A file is `<user>/<skill>.<name>`, where the user and the skill are digests. Its encrypted content includes that path, so
//! a copy under another name is invalid. Writers hold `<user>/<skill>.lock`. Readers need no lock, because files are
//! replaced atomically. Nothing is cached, so every bridge sees a deletion at once.

mod keys;

use std::{
    collections::HashMap,
    env,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use auth::seal::Purpose;
use contracts::{facts::facts_digest, ids::PrincipalId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::{
    sync::{Mutex as Queue, OwnedMutexGuard},
    task::spawn_blocking,
};

use self::keys::KeyFile;

const DIRECTORY_VARIABLE: &str = "CONTROL_PLANE_CREDENTIALS_DIR";
const KEY_VARIABLE: &str = "CONTROL_PLANE_CREDENTIALS_KEY_FILE";

/// The default names of the store and of its key file.
pub const DIRECTORY_NAME: &str = "controlplane-credentials";
pub const KEY_FILE_NAME: &str = "credentials.key";

const LOCK: &str = "lock";
const TEMPORARY: &str = "part";

#[derive(Clone)]
pub struct Store {
    /// Both are absent if there is no home directory, which matters only to tools that use the store.
    directory: Option<PathBuf>,
    key: Option<KeyFile>,
    /// Tasks wait here for a lock, so that at most one thread blocks on each lock file.
    queues: Arc<Mutex<HashMap<PathBuf, Weak<Queue<()>>>>>,
}

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("cannot determine the home directory for the credential store: set `{0}`")]
    NoLocation(&'static str),
    #[error("cannot use `{path}` for the credential store: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error(
        "invalid key file `{0}`: put one key on each line, and generate each with `openssl rand -hex 32`"
    )]
    Key(PathBuf),
    #[error("cannot encrypt a credential")]
    Encryption,
}

/// The files of one skill that belong to one user, or to no user.
#[derive(Clone)]
pub(crate) struct Section {
    store: Store,
    user: String,
    skill: String,
}

/// The exclusive right to change a section, among all processes.
pub(crate) struct Locked {
    pub section: Section,
    _file: File,
    _turn: OwnedMutexGuard<()>,
}

#[derive(Serialize, Deserialize)]
struct Envelope<T> {
    path: String,
    value: T,
}

impl Store {
    /// The key file must exist.
    pub fn new(directory: PathBuf, key_file: PathBuf) -> Self {
        Self {
            directory: Some(directory),
            key: Some(KeyFile::provided(key_file)),
            queues: Arc::default(),
        }
    }

    /// Determines the locations. Nothing is created until a credential is stored.
    #[expect(
        clippy::disallowed_methods,
        reason = "the CLI and the bridges must find the same store without any configuration"
    )]
    pub fn from_environment() -> Self {
        let variable = |name: &str| std::path::absolute(env::var_os(name)?).ok();
        let base = |name: &str, default: &str| {
            variable(name).or_else(|| Some(variable("HOME")?.join(default)))
        };
        let directory = base("XDG_STATE_HOME", ".local/state").map(|it| it.join(DIRECTORY_NAME));
        let key = base("XDG_CONFIG_HOME", ".config")
            .map(|it| KeyFile::automatic(it.join("controlplane").join(KEY_FILE_NAME)));
        Self {
            directory: variable(DIRECTORY_VARIABLE).or(directory),
            key: variable(KEY_VARIABLE).map(KeyFile::provided).or(key),
            queues: Arc::default(),
        }
    }

    /// Returns the directory and the key file.
    pub fn paths(&self) -> Vec<PathBuf> {
        let key = self.key.as_ref().map(|it| &it.path);
        self.directory.iter().chain(key).cloned().collect()
    }

    /// If there are several keys, encrypts every file with the first one, and returns the number of files.
    pub async fn rotate(&self) -> Result<Option<usize>, StoreError> {
        let Some(key) = &self.key else {
            return Ok(None);
        };
        if !key.has_several()? {
            return Ok(None);
        }
        let mut count = 0;
        for user in list(self.directory()?)? {
            for (section, name) in self.files_of(&user)? {
                let locked = section.lock().await?;
                if let Some(value) = section.read::<Value>(&name)? {
                    locked.write(&name, &value)?;
                    count += 1;
                }
            }
        }
        Ok(Some(count))
    }

    pub(crate) fn section(&self, skill: &str, user: Option<&PrincipalId>) -> Section {
        Section {
            store: self.clone(),
            user: facts_digest(&user).to_string(),
            skill: facts_digest(&skill).to_string(),
        }
    }

    /// Returns a user's values of one type, for all skills.
    pub(crate) fn read_all<T: DeserializeOwned>(
        &self,
        user: Option<&PrincipalId>,
    ) -> Result<Vec<T>, StoreError> {
        let mut values = Vec::new();
        for (section, name) in self.files_of(&facts_digest(&user).to_string())? {
            values.extend(section.read::<T>(&name)?);
        }
        Ok(values)
    }

    fn files_of(&self, user: &str) -> Result<Vec<(Section, String)>, StoreError> {
        let mut files = Vec::new();
        for file in list(&self.directory()?.join(user))? {
            if let Some((skill, name)) = file.split_once('.')
                && ![LOCK, TEMPORARY].contains(&name)
            {
                let section = Section {
                    store: self.clone(),
                    user: user.to_owned(),
                    skill: skill.to_owned(),
                };
                files.push((section, name.to_owned()));
            }
        }
        Ok(files)
    }

    fn directory(&self) -> Result<&Path, StoreError> {
        self.directory
            .as_deref()
            .ok_or(StoreError::NoLocation(DIRECTORY_VARIABLE))
    }

    fn key(&self) -> Result<&KeyFile, StoreError> {
        self.key
            .as_ref()
            .ok_or(StoreError::NoLocation(KEY_VARIABLE))
    }

    fn queue(&self, lock: &Path) -> Arc<Queue<()>> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        queues.retain(|_, it| it.strong_count() > 0);
        let queue = queues.get(lock).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(lock.to_owned(), Arc::downgrade(&queue));
        queue
    }
}

impl Section {
    /// Returns `None` if the file is missing, cannot be decrypted, or contains another type of value.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, StoreError> {
        let path = self.path(name)?;
        let Some(bytes) = if_exists(fs::read(&path)).map_err(file_error(&path))? else {
            return Ok(None);
        };
        let text = String::from_utf8_lossy(&bytes);
        let keys = self.store.key()?.read()?;
        let envelope =
            keys.and_then(|it| it.open::<Envelope<Value>>(Purpose::ToolCredential, &text));
        let Some(envelope) = envelope.filter(|it| it.path == self.relative_path(name)) else {
            tracing::warn!(
                file = %path.display(),
                "cannot decrypt a stored credential: check that all bridges have the same key file"
            );
            return Ok(None);
        };
        Ok(serde_json::from_value(envelope.value).ok())
    }

    /// Cancel-safe. The system releases the lock if the process dies.
    pub async fn lock(&self) -> Result<Locked, StoreError> {
        let path = self.path(LOCK)?;
        let turn = self.store.queue(&path).lock_owned().await;
        let section = self.clone();
        let lock_file = path.clone();
        let locking = spawn_blocking(move || -> io::Result<Locked> {
            create_parent(&lock_file)?;
            let file = create_private(&lock_file)?;
            file.lock()?;
            Ok(Locked {
                section,
                _file: file,
                _turn: turn,
            })
        });
        let locked = locking.await.unwrap_or_else(|it| Err(io::Error::other(it)));
        locked.map_err(file_error(&path))
    }

    fn relative_path(&self, name: &str) -> String {
        format!("{}/{}.{name}", self.user, self.skill)
    }

    fn path(&self, name: &str) -> Result<PathBuf, StoreError> {
        Ok(self.store.directory()?.join(self.relative_path(name)))
    }
}

impl Locked {
    /// Replaces a file atomically and durably.
    pub fn write(&self, name: &str, value: &impl Serialize) -> Result<(), StoreError> {
        let section = &self.section;
        let envelope = Envelope {
            path: section.relative_path(name),
            value,
        };
        let keys = section.store.key()?.read_or_create()?;
        let sealed = keys.seal(Purpose::ToolCredential, &envelope, random()?);
        let sealed = sealed.ok_or(StoreError::Encryption)?;
        let path = section.path(name)?;
        let temporary = section.path(TEMPORARY)?;
        write_durably(&temporary, &sealed)
            .and_then(|()| fs::rename(&temporary, &path))
            .and_then(|()| sync_parent(&path))
            .map_err(file_error(&path))
    }

    /// Deletes a file durably, and any copy that a killed writer has left.
    pub fn delete(&self, name: &str) -> Result<(), StoreError> {
        let path = self.section.path(name)?;
        if_exists(fs::remove_file(self.section.path(TEMPORARY)?))
            .and_then(|_| if_exists(fs::remove_file(&path)))
            .and_then(|_| sync_parent(&path))
            .map_err(file_error(&path))
    }
}

fn random() -> Result<[u8; 32], StoreError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| StoreError::Encryption)?;
    Ok(bytes)
}

/// Returns the names that start with a digest. The root of a volume has others, such as `lost+found`.
fn list(directory: &Path) -> Result<Vec<String>, StoreError> {
    let entries = if_exists(fs::read_dir(directory)).map_err(file_error(directory))?;
    let mut names = Vec::new();
    for entry in entries.into_iter().flatten() {
        let name = entry.map_err(file_error(directory))?.file_name();
        let name = name.to_string_lossy();
        if name.bytes().take_while(u8::is_ascii_hexdigit).count() == 64 {
            names.push(name.into_owned());
        }
    }
    Ok(names)
}

fn create_parent(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|it| !it.is_dir()) else {
        return Ok(());
    };
    create_parent(parent)?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(parent)?;
    sync_parent(parent)
}

fn create_private(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)
}

fn write_durably(path: &Path, text: &str) -> io::Result<()> {
    let mut file = create_private(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn file_error(path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |error| StoreError::File {
        path: path.to_owned(),
        error,
    }
}
