//! Reads keys from files, pipes and sockets.
//!
//! A pipe can be read only once, by one process. That process keeps the key in memory, and can [`share`] it with others
//! through a socket, so that it is never written to a file.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read, Write as _},
    os::unix::{
        fs::{FileTypeExt as _, symlink},
        net::{SocketAddr, UnixListener, UnixStream},
    },
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    thread,
    time::Duration,
};

const BYTES_MAX: usize = 256 * 1024;
const SOCKET_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_RETRY_AFTER: Duration = Duration::from_millis(100);

/// Paths that lead to another file in each process.
const DESCRIPTORS: [&str; 3] = ["/dev/stdin", "/dev/fd", "/proc"];

static READ_PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());

/// Returns whether the path is a pipe, a terminal or an inherited descriptor, which other processes cannot read again.
pub fn is_piped(path: &Path) -> bool {
    let kind = path.metadata().map(|it| it.file_type());
    DESCRIPTORS.iter().any(|it| path.starts_with(it))
        || kind.is_ok_and(|it| it.is_fifo() || it.is_char_device())
}

pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    if path.metadata().is_ok_and(|it| it.file_type().is_socket()) {
        let socket = with_short_path(path, |it| UnixStream::connect(it))?;
        // On macOS, this fails if the other end has already closed, in which case the read cannot block.
        let _ = socket.set_read_timeout(Some(SOCKET_TIMEOUT));
        return read_bounded(socket);
    }
    if !is_piped(path) {
        return read_bounded(File::open(path)?);
    }
    let mut pipes = READ_PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(content) = pipes.get(path) {
        return Ok(content.clone());
    }
    let content = read_bounded(File::open(path)?)?;
    pipes.insert(path.to_owned(), content.clone());
    Ok(content)
}

/// Serves the key until this process exits. The socket's directory must be private.
pub fn share(socket: &Path, key: String) -> io::Result<()> {
    let listener = with_short_path(socket, |it| UnixListener::bind(it))?;
    // A task could deadlock, because this process also reads the socket, and blocks while it does.
    thread::Builder::new().spawn(move || {
        for connection in listener.incoming() {
            match connection {
                // The reader reports its own failure.
                Ok(mut reader) => drop(reader.write_all(key.as_bytes())),
                Err(_) => thread::sleep(ACCEPT_RETRY_AFTER),
            }
        }
    })?;
    Ok(())
}

fn read_bounded(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

/// A socket's address is limited to about 100 bytes, so a longer path is reached through a temporary link.
fn with_short_path<T>(path: &Path, open: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    if SocketAddr::from_pathname(path).is_err()
        && let Some((directory, name)) = path.parent().zip(path.file_name())
    {
        let temporary = tempfile::tempdir()?;
        let link = temporary.path().join("link");
        symlink(directory, &link)?;
        return open(&link.join(name));
    }
    open(path)
}

#[cfg(test)]
mod tests {
    use std::{fs, os::fd::AsRawFd as _};

    use super::*;

    #[test]
    fn a_pipe_can_be_read_twice() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"key").unwrap();
        drop(writer);
        let path = PathBuf::from(format!("/dev/fd/{}", reader.as_raw_fd()));
        for _ in 0..2 {
            assert_eq!(read(&path).unwrap(), b"key");
        }
    }

    #[test]
    fn a_key_is_shared_at_a_path_of_any_length() {
        let root = tempfile::tempdir().unwrap();
        for length in [1, 200] {
            let directory = root.path().join("d".repeat(length));
            fs::create_dir(&directory).unwrap();
            let socket = directory.join("socket");
            share(&socket, "key".to_owned()).unwrap();
            for _ in 0..2 {
                assert_eq!(read(&socket).unwrap(), b"key");
            }
        }
    }

    #[test]
    fn an_endless_source_is_rejected() {
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
