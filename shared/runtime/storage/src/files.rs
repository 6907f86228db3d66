//! Reads and writes files, whose names are relative paths. A write is atomic, and durable when it returns.

use std::{io, ops::Range};

use bytes::Bytes;
use futures::FutureExt as _;

use crate::{
    bucket::Bucket,
    directory::Directory,
    error::Error,
    settings::{Location, Settings},
};

pub struct Storage {
    location: Location,
    backend: Backend,
}

/// Its futures are boxed, because they would otherwise enlarge every future that reads the log.
enum Backend {
    Directory(Directory),
    Bucket(Box<Bucket>),
}

/// What a write does if the file exists.
#[derive(Clone, Copy)]
pub(crate) enum Existing {
    Replace,
    Keep,
}

#[derive(Default)]
pub(crate) struct Listing {
    pub files: Vec<String>,
    pub folders: Vec<String>,
}

impl Storage {
    /// Does not access the storage. A missing directory reads as empty, and the first write creates it.
    pub fn open(settings: &Settings) -> Result<Self, Error> {
        let backend = match &settings.location {
            Location::Directory(root) => Backend::Directory(Directory { root: root.clone() }),
            Location::Bucket(url) => Backend::Bucket(Box::new(Bucket::open(
                url,
                settings.credentials_file.as_deref(),
            )?)),
        };
        Ok(Self {
            location: settings.location.clone(),
            backend,
        })
    }

    pub fn location(&self) -> &Location {
        &self.location
    }

    pub async fn put(&self, name: &str, content: Bytes) -> Result<(), Error> {
        self.write(name, content, Existing::Replace).await.map(drop)
    }

    /// Returns `false` if the file exists. This call may have created it, if a response was lost and it retried.
    pub async fn create(&self, name: &str, content: Bytes) -> Result<bool, Error> {
        self.write(name, content, Existing::Keep).await
    }

    /// Returns whether the server overwrites a file although it was asked not to. Some accept that request silently.
    pub async fn ignores_conditional_writes(&self) -> Result<bool, Error> {
        const PROBE: &str = "conditional-write";
        if matches!(self.backend, Backend::Directory(_)) {
            return Ok(false);
        }
        self.create(PROBE, "\n".into()).await?;
        let was_overwritten = self.create(PROBE, "\n".into()).await?;
        self.delete(PROBE).await?;
        Ok(was_overwritten)
    }

    pub async fn get(&self, name: &str) -> Result<Option<Bytes>, Error> {
        self.read(name, None).await
    }

    /// Returns the part of the range that the file contains.
    pub async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Option<Bytes>, Error> {
        if range.is_empty() {
            // HTTP cannot express an empty range.
            return Ok(self.read(name, Some(0..1)).await?.and(Some(Bytes::new())));
        }
        self.read(name, Some(range)).await
    }

    /// Returns the sorted names of a folder's files.
    pub async fn files(&self, folder: &str) -> Result<Vec<String>, Error> {
        Ok(self.list(folder).await?.files)
    }

    /// Returns the sorted names of a folder's subfolders. Some servers list a destroyed folder for a while.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>, Error> {
        Ok(self.list(folder).await?.folders)
    }

    /// Deletes a file if it exists. A versioned bucket keeps its versions.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let request = match &self.backend {
            Backend::Directory(directory) => directory.delete(name).boxed(),
            Backend::Bucket(bucket) => bucket.delete(name).boxed(),
        };
        request
            .await
            .map_err(|error| self.failure("delete", name, &error))
    }

    /// Deletes everything under a folder, including object versions. The folder is listed until that is complete.
    pub async fn destroy(&self, folder: &str) -> Result<(), Error> {
        let request = match &self.backend {
            Backend::Directory(directory) => directory.destroy(folder).boxed(),
            Backend::Bucket(bucket) => bucket.destroy(folder).boxed(),
        };
        request
            .await
            .map_err(|error| self.failure("delete all versions of", folder, &error))
    }

    /// Deletes what remains of replaced, deleted and partly written files. `prefix` is a file, or a folder and a slash.
    pub async fn prune(&self, prefix: &str) -> Result<(), Error> {
        let request = match &self.backend {
            Backend::Directory(directory) => directory.prune(prefix).boxed(),
            Backend::Bucket(bucket) => bucket.prune(prefix).boxed(),
        };
        request
            .await
            .map_err(|error| self.failure("delete earlier versions of", prefix, &error))
    }

    async fn write(&self, name: &str, content: Bytes, existing: Existing) -> Result<bool, Error> {
        let request = match &self.backend {
            Backend::Directory(directory) => directory.write(name, content, existing).boxed(),
            Backend::Bucket(bucket) => bucket.write(name, content, existing).boxed(),
        };
        request
            .await
            .map_err(|error| self.failure("write", name, &error))
    }

    async fn read(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Error> {
        let request = match &self.backend {
            Backend::Directory(directory) => directory.read(name, range).boxed(),
            Backend::Bucket(bucket) => bucket.read(name, range).boxed(),
        };
        request
            .await
            .map_err(|error| self.failure("read", name, &error))
    }

    async fn list(&self, folder: &str) -> Result<Listing, Error> {
        let request = match &self.backend {
            Backend::Directory(directory) => directory.list(folder).boxed(),
            Backend::Bucket(bucket) => bucket.list(folder).boxed(),
        };
        let mut listing = request
            .await
            .map_err(|error| self.failure("list", folder, &error))?;
        listing.files.sort_unstable();
        listing.folders.sort_unstable();
        Ok(listing)
    }

    fn failure(&self, verb: &str, name: &str, error: &io::Error) -> Error {
        Error::Request {
            doing: format!("{verb} `{name}`"),
            location: self.location.to_string(),
            reason: error.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

    use super::*;

    fn open(root: &Path) -> Storage {
        Storage::open(&Location::Directory(root.to_owned()).into()).unwrap()
    }

    #[tokio::test]
    async fn only_a_write_creates_the_directory() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().join("new/storage #1");
        let storage = open(&root);
        assert_eq!(storage.get("a/b").await.unwrap(), None);
        assert!(storage.folders("a").await.unwrap().is_empty());
        storage.delete("a/b").await.unwrap();
        storage.destroy("a").await.unwrap();
        assert!(!root.exists());
        storage.put("a/b", "1".into()).await.unwrap();
        assert_eq!(
            fs::metadata(root).unwrap().permissions().mode() & 0o777,
            0o700
        );
    }

    #[tokio::test]
    async fn a_file_is_created_once_and_read_in_ranges() {
        let scratch = tempfile::tempdir().unwrap();
        let storage = open(scratch.path());
        assert!(storage.create("a", "first".into()).await.unwrap());
        assert!(!storage.create("a", "second".into()).await.unwrap());
        for (range, part) in [(1..3, "ir"), (3..99, "st"), (9..99, ""), (2..2, "")] {
            assert_eq!(storage.get_range("a", range).await.unwrap().unwrap(), part);
        }
        storage.put("a", "third".into()).await.unwrap();
        assert_eq!(storage.get("a").await.unwrap().unwrap(), "third");
    }

    #[tokio::test]
    async fn pruning_deletes_only_abandoned_writes() {
        let scratch = tempfile::tempdir().unwrap();
        let storage = open(scratch.path());
        storage.put("g/a", "1".into()).await.unwrap();
        let files = ["g/a", "g/.staging-old", "g/.staging-new"].map(|it| scratch.path().join(it));
        for old in &files[..2] {
            fs::File::create(old)
                .unwrap()
                .set_modified(std::time::UNIX_EPOCH)
                .unwrap();
        }
        fs::write(&files[2], "1").unwrap();
        storage.prune("g/a").await.unwrap();
        assert_eq!(files.map(|it| it.exists()), [true, false, true]);
    }

    #[tokio::test]
    async fn an_interrupted_write_is_hidden_and_destroyed() {
        let scratch = tempfile::tempdir().unwrap();
        let storage = open(scratch.path());
        for name in ["g/1/a", "g/1/b/c", "g/10/a"] {
            storage.put(name, "1".into()).await.unwrap();
        }
        fs::write(scratch.path().join("g/1/.staging-1"), "1").unwrap();
        assert_eq!(storage.files("g/1").await.unwrap(), ["a"]);
        storage.destroy("g/1").await.unwrap();
        assert_eq!(storage.folders("g").await.unwrap(), ["10"]);
    }
}
