//! A storage in a directory.
//!
//! `object_store`'s implementation is not used, because it cannot set permissions, does not sync deletions, and hides
//! the remains of interrupted writes, which an erasure must delete.

use std::{
    fs::{self, DirBuilder, File, Permissions},
    io::{self, ErrorKind, Write as _},
    ops::Range,
    os::unix::fs::{
        DirBuilderExt as _, FileExt as _, MetadataExt as _, PermissionsExt as _, fchown, lchown,
    },
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use tokio::sync::Semaphore;

use crate::{
    deadline,
    files::{Existing, Listing},
};

const STAGING_PREFIX: &str = ".staging-";

/// The time without a change after which a staged file belongs to an interrupted write.
const ABANDONED_AFTER: Duration = Duration::from_mins(1);

/// A call to a hung file system cannot be cancelled. Without a limit, retries would occupy every blocking thread.
static THREADS: Semaphore = Semaphore::const_new(32);

pub(crate) struct Directory {
    pub root: PathBuf,
}

impl Directory {
    pub async fn write(&self, name: &str, content: Bytes, existing: Existing) -> io::Result<bool> {
        let root = self.root.clone();
        let file = root.join(name);
        blocking(content.len() as u64, move || {
            create_directory(&root, 0o700)?;
            // New entries get the root's owner, so that the services can use what `sudo` has written. Other users cannot
            // change an owner, and do not need to.
            let template = fs::metadata(&root)?;
            let user = Some(template.uid());
            let group = Some(template.gid());
            let mode = template.mode() & 0o770;
            let folder = parent(&file);
            for created in create_directory(folder, mode)? {
                let _ = lchown(created, user, group);
            }
            let mut staged = tempfile::Builder::new()
                .prefix(STAGING_PREFIX)
                .permissions(Permissions::from_mode(mode & 0o660))
                .tempfile_in(folder)?;
            let _ = fchown(staged.as_file(), user, group);
            staged.as_file_mut().write_all(&content)?;
            staged.as_file().sync_all()?;
            let renamed = match existing {
                Existing::Replace => staged.persist(&file),
                Existing::Keep => staged.persist_noclobber(&file),
            };
            let is_written = match renamed {
                Ok(_) => true,
                Err(failure) if failure.error.kind() == ErrorKind::AlreadyExists => false,
                Err(failure) => return Err(failure.error),
            };
            sync_parent(&file)?;
            Ok(is_written)
        })
        .await
    }

    pub async fn read(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Option<Bytes>> {
        let path = self.root.join(name);
        let opening = blocking(0, move || {
            let file = File::open(path)?;
            Ok((file.metadata()?.len(), file))
        });
        let Some((size, file)) = if_present(opening.await)? else {
            return Ok(None);
        };
        let range = range.unwrap_or(0..size);
        let length = range.end.min(size).saturating_sub(range.start);
        blocking(length, move || {
            let mut content = vec![0; usize::try_from(length).map_err(io::Error::other)?];
            file.read_exact_at(&mut content, range.start)?;
            Ok(Some(content.into()))
        })
        .await
    }

    pub async fn list(&self, folder: &str) -> io::Result<Listing> {
        let mut listing = entries(self.root.join(folder)).await?;
        listing.files.retain(|it| !it.starts_with(STAGING_PREFIX));
        Ok(listing)
    }

    pub async fn delete(&self, name: &str) -> io::Result<()> {
        let file = self.root.join(name);
        let deletion = blocking(0, move || {
            fs::remove_file(&file)?;
            sync_parent(&file)
        });
        if_present(deletion.await).map(drop)
    }

    pub async fn prune(&self, prefix: &str) -> io::Result<()> {
        let folder = self
            .root
            .join(prefix.rsplit_once('/').map_or("", |(folder, _)| folder));
        let mut staged = entries(folder.clone()).await?.files;
        staged.retain(|it| it.starts_with(STAGING_PREFIX));
        for name in staged {
            let file = folder.join(name);
            let deletion = blocking(0, move || {
                if file
                    .metadata()?
                    .modified()?
                    .elapsed()
                    .is_ok_and(|it| it > ABANDONED_AFTER)
                {
                    fs::remove_file(&file)?;
                    sync_parent(&file)?;
                }
                Ok(())
            });
            if_present(deletion.await)?;
        }
        Ok(())
    }

    pub async fn destroy(&self, folder: &str) -> io::Result<()> {
        let top = self.root.join(folder);
        // Each file has its own time limit, because a large folder takes arbitrarily long.
        let mut pending = vec![top.clone()];
        while let Some(folder) = pending.pop() {
            let listing = entries(folder.clone()).await?;
            pending.extend(listing.folders.iter().map(|it| folder.join(it)));
            for name in listing.files {
                let file = folder.join(name);
                if_present(blocking(0, move || fs::remove_file(file)).await)?;
            }
        }
        let deletion = blocking(0, move || {
            fs::remove_dir_all(&top)?;
            sync_parent(&top)
        });
        if_present(deletion.await).map(drop)
    }
}

async fn entries(folder: PathBuf) -> io::Result<Listing> {
    blocking(0, move || {
        let mut listing = Listing::default();
        for entry in if_present(fs::read_dir(folder))?.into_iter().flatten() {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            match if_present(entry.file_type())? {
                Some(kind) if kind.is_dir() => listing.folders.push(name),
                Some(_) => listing.files.push(name),
                None => {}
            }
        }
        Ok(listing)
    })
    .await
}

async fn blocking<T: Send + 'static>(
    bytes: u64,
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let operation = async {
        let permit = THREADS.acquire().await.map_err(io::Error::other)?;
        let thread = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            call()
        });
        thread.await.map_err(io::Error::other)?
    };
    deadline::limit(bytes, operation)
        .await?
        .map_err(with_advice)
}

fn with_advice(error: io::Error) -> io::Error {
    let advice = [
        (
            ErrorKind::PermissionDenied,
            "give this user access to the directory",
        ),
        (ErrorKind::StorageFull, "free space on its disk"),
        (
            ErrorKind::ReadOnlyFilesystem,
            "mount the directory as writable",
        ),
    ];
    match advice.into_iter().find(|(kind, _)| *kind == error.kind()) {
        Some((kind, advice)) => io::Error::new(kind, format!("{kind}: {advice}")),
        None => error,
    }
}

/// Creates a directory and its missing ancestors, so that they survive a power failure. Returns the new ones.
fn create_directory(path: &Path, mode: u32) -> io::Result<Vec<&Path>> {
    let missing: Vec<_> = path.ancestors().take_while(|it| !it.exists()).collect();
    if missing.is_empty() {
        return Ok(missing);
    }
    DirBuilder::new().recursive(true).mode(mode).create(path)?;
    missing.iter().copied().try_for_each(sync_parent)?;
    Ok(missing)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
