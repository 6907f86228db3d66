//! The credential store. The key of a value is `<user>/<skill>.<name>`, where the user and the skill are digests.
//!
//! A bridge keeps personal credentials in the broker, so that every host has them. A private directory has the shared
//! sign-ins, which the CLI writes, and also the personal credentials if the broker has no shared state.
//!
//! * `keys`: the key file

mod keys;

use std::{
    env,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use contracts::{
    canonical::Digest, facts::facts_digest, ids::PrincipalId,
    shared_state::CREDENTIALS_KEY_VARIABLE,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
pub use shared_state::StoreError;
use shared_state::{Lock, Scope};
use tokio::sync::OnceCell;
use worker::Worker;

pub use self::keys::KeyFile;

const DIRECTORY_VARIABLE: &str = "CONTROL_PLANE_CREDENTIALS_DIR";

/// The default names of the store and of its key file.
pub const DIRECTORY_NAME: &str = "controlplane-credentials";
pub const KEY_FILE_NAME: &str = "credentials.key";

#[derive(Clone)]
pub struct Store {
    /// These three are absent if there is no home directory, which matters only to tools that use the store.
    directory: Option<PathBuf>,
    key: Option<Arc<KeyFile>>,
    local: Option<shared_state::Store>,
    shared: Arc<OnceLock<Shared>>,
}

struct Shared {
    store: shared_state::Store,
    /// Set once the broker is known to have shared state.
    is_supported: OnceCell<()>,
}

/// The values of one skill that belong to one user, or to no user.
#[derive(Clone)]
pub(crate) struct Section {
    store: Store,
    path: String,
}

/// The exclusive right to change a section, among all bridges.
pub(crate) struct Locked {
    pub section: Section,
    _lock: Lock,
}

impl Store {
    /// The key file must exist.
    pub fn new(directory: PathBuf, key_file: PathBuf) -> Self {
        Self::at(Some(directory), Some(KeyFile::provided(key_file)))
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
        Self::at(
            variable(DIRECTORY_VARIABLE).or(directory),
            variable(CREDENTIALS_KEY_VARIABLE)
                .map(KeyFile::provided)
                .or(key),
        )
    }

    fn at(directory: Option<PathBuf>, key: Option<KeyFile>) -> Self {
        let key = key.map(Arc::new);
        let local = directory.clone().zip(key.clone());
        Self {
            local: local.map(|(directory, key)| shared_state::Store::in_directory(directory, key)),
            directory,
            key,
            shared: Arc::default(),
        }
    }

    /// Makes this store and its clones use the broker from now on.
    pub fn share(&self, worker: &Worker, workspace: &str) {
        if let Some(key) = self.key.clone() {
            self.shared.get_or_init(|| Shared {
                store: shared_state::Store::in_broker(worker, Scope::tools(workspace), key),
                is_supported: OnceCell::new(),
            });
        }
    }

    /// Returns `None` if there is neither a configured key file nor a home directory.
    pub fn key(&self) -> Option<Arc<KeyFile>> {
        self.key.clone()
    }

    /// Identifies the keys, without disclosing them.
    pub fn key_fingerprints(&self) -> Vec<String> {
        self.key
            .as_ref()
            .map(|it| it.fingerprints())
            .unwrap_or_default()
    }

    /// Returns the directory and the key file.
    pub fn paths(&self) -> Vec<PathBuf> {
        let key = self.key.as_ref().map(|it| &it.path);
        self.directory.iter().chain(key).cloned().collect()
    }

    /// If there are several keys, encrypts every value with the first one, and returns the number of values.
    pub async fn rotate(&self) -> Result<Option<usize>, StoreError> {
        let Some(key) = &self.key else {
            return Ok(None);
        };
        if !key.has_several()? {
            return Ok(None);
        }
        let mut count = 0;
        for place in self.places().await? {
            for user in digests_in(place, "").await? {
                for name in digests_in(place, &format!("{user}/")).await? {
                    let key = format!("{user}/{name}");
                    let section = key.split('.').next().unwrap_or_default();
                    let _lock = place.lock(section).await?;
                    if let Some(value) = place.get::<Value>(&key).await? {
                        place.put(&key, &value).await?;
                        count += 1;
                    }
                }
            }
        }
        Ok(Some(count))
    }

    pub(crate) fn section(&self, skill: &str, user: Option<&PrincipalId>) -> Section {
        Section {
            store: self.clone(),
            path: format!("{}/{}", facts_digest(&user), facts_digest(&skill)),
        }
    }

    /// Returns the section for the marks of a requester's session. It is outside the users' folders, whose values are encrypted.
    pub(crate) fn session_section(&self, skill: &str, requester: Option<Digest>) -> Section {
        Section {
            store: self.clone(),
            path: format!("sessions/{}", facts_digest(&(skill, requester))),
        }
    }

    /// Returns a user's values of one type, for all skills.
    pub(crate) async fn read_all<T: DeserializeOwned>(
        &self,
        user: Option<&PrincipalId>,
    ) -> Result<Vec<T>, StoreError> {
        let folder = format!("{}/", facts_digest(&user));
        let mut values = Vec::new();
        for place in self.places().await? {
            for name in digests_in(place, &folder).await? {
                values.extend(place.get::<T>(&format!("{folder}{name}")).await?);
            }
        }
        Ok(values)
    }

    /// Returns `None` if only the directory is in use. During an outage, it fails instead.
    async fn shared(&self) -> Result<Option<&shared_state::Store>, StoreError> {
        let Some(shared) = self.shared.get() else {
            return Ok(None);
        };
        let checked = shared.is_supported.get_or_try_init(|| shared.store.check());
        match checked.await {
            Ok(()) => Ok(Some(&shared.store)),
            Err(error) if error.is_unsupported() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns where new values are stored.
    async fn place(&self) -> Result<&shared_state::Store, StoreError> {
        let place = self.shared().await?.or(self.local.as_ref());
        place.ok_or_else(|| {
            let variable = self
                .key
                .as_ref()
                .map_or(CREDENTIALS_KEY_VARIABLE, |_| DIRECTORY_VARIABLE);
            StoreError::Settings(format!(
                "cannot determine the home directory for the credential store: set `{variable}`"
            ))
        })
    }

    /// The directory comes first, because values move from there to the broker.
    async fn places(&self) -> Result<Vec<&shared_state::Store>, StoreError> {
        Ok(self.local.iter().chain(self.shared().await?).collect())
    }
}

impl Section {
    /// Returns `None` if the value is missing, cannot be decrypted, or has another type.
    pub async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, StoreError> {
        let key = self.key(name);
        // The directory also has the credentials of other control planes, so each one moves only when it is used.
        if let [local, shared] = self.store.places().await?[..]
            && let Some(value) = local.get::<Value>(&key).await?
        {
            let add = |stored: &mut Option<Value>| {
                stored.get_or_insert_with(|| value.clone());
            };
            shared.update(&key, None, add).await?;
            local.delete(&key).await?;
        }
        self.store.place().await?.get(&key).await
    }

    /// Returns whether a value that cannot be read may have been encrypted with a key that only this host lacks.
    pub async fn may_need_other_key(&self, name: &str) -> Result<bool, StoreError> {
        // An automatic key that is lost does not come back.
        if !self.store.key.as_ref().is_some_and(|it| it.is_provided()) {
            return Ok(false);
        }
        self.store
            .place()
            .await?
            .is_undecryptable(&self.key(name))
            .await
    }

    pub async fn get_plain(&self, name: &str) -> Result<Option<i64>, StoreError> {
        self.store.place().await?.get_plain(&self.key(name)).await
    }

    pub async fn lock(&self) -> Result<Locked, StoreError> {
        let lock = self.store.place().await?.lock(&self.path).await?;
        Ok(Locked {
            section: self.clone(),
            _lock: lock,
        })
    }

    fn key(&self, name: &str) -> String {
        format!("{}.{name}", self.path)
    }
}

impl Locked {
    pub async fn write(&self, name: &str, value: &impl Serialize) -> Result<(), StoreError> {
        let place = self.section.store.place().await?;
        place.put(&self.section.key(name), &json!(value)).await
    }

    pub async fn put_plain(&self, name: &str, number: i64) -> Result<(), StoreError> {
        let place = self.section.store.place().await?;
        place.put_plain(&self.section.key(name), number).await
    }

    pub async fn delete(&self, name: &str) -> Result<(), StoreError> {
        for place in self.section.store.places().await? {
            place.delete(&self.section.key(name)).await?;
        }
        Ok(())
    }
}

/// Returns the names that start with a digest. The root of a volume has others, such as `lost+found`.
async fn digests_in(place: &shared_state::Store, folder: &str) -> Result<Vec<String>, StoreError> {
    let is_digest = |name: &String| name.bytes().take_while(u8::is_ascii_hexdigit).count() == 64;
    let names = place.names(folder).await?;
    Ok(names.into_iter().filter(is_digest).collect())
}
