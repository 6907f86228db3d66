//! The destinations of `events forward`.

use std::{
    fs::{File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::Path,
};

use anyhow::Context as _;
use client::failure::Failure;

/// Writes to standard output. A closed pipe is an error, because the cursor must not advance.
pub fn write_stdout(lines: &[u8]) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    let written = stdout.write_all(lines).and_then(|()| stdout.flush());
    Ok(written.context("cannot write to standard output")?)
}

/// A file that is only ever appended to, because a log shipper may be reading it. It is opened for each page, so it
/// can be rotated by renaming.
pub struct OutputFile<'a> {
    path: &'a Path,
    file: File,
}

impl<'a> OutputFile<'a> {
    pub fn open(path: &'a Path) -> Result<Self, Failure> {
        let mut options = OpenOptions::new();
        options.read(true).append(true).create(true).mode(0o640);
        let file = options.open(path).with_context(|| cannot_write(path))?;
        Ok(Self { path, file })
    }

    pub fn length(&self) -> Result<u64, Failure> {
        let metadata = self.file.metadata();
        Ok(metadata.with_context(|| cannot_write(self.path))?.len())
    }

    /// Appends the part of `lines` that is not yet in the file at `offset`, and syncs the file. If the file has other
    /// content there, appends all lines.
    pub fn complete(&self, offset: u64, lines: &[u8]) -> Result<(), Failure> {
        let length = self.length()?;
        let append = || -> io::Result<()> {
            let mut file = &self.file;
            let missing = self.missing_part(offset, length, lines)?;
            let missing = missing.unwrap_or(lines);
            if missing.len() == lines.len() && !self.ends_with_newline(length)? {
                file.write_all(b"\n")?;
            }
            file.write_all(missing)?;
            file.sync_data()
        };
        Ok(append().with_context(|| cannot_write(self.path))?)
    }

    /// Returns the rest of `lines`, if the file's content after `offset` is a prefix of them.
    fn missing_part<'l>(
        &self,
        offset: u64,
        length: u64,
        lines: &'l [u8],
    ) -> io::Result<Option<&'l [u8]>> {
        let written = length.checked_sub(offset);
        let written = written.and_then(|bytes| usize::try_from(bytes).ok());
        let Some((expected, rest)) = written.and_then(|bytes| lines.split_at_checked(bytes)) else {
            return Ok(None);
        };
        let mut found = vec![0; expected.len()];
        self.file.read_exact_at(&mut found, offset)?;
        Ok((found == expected).then_some(rest))
    }

    fn ends_with_newline(&self, length: u64) -> io::Result<bool> {
        let mut last = [b'\n'];
        if let Some(offset) = length.checked_sub(1) {
            self.file.read_exact_at(&mut last, offset)?;
        }
        Ok(last == [b'\n'])
    }
}

fn cannot_write(path: &Path) -> String {
    format!("cannot write `{}`", path.display())
}
