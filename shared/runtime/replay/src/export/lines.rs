//! Reads the lines of a text file of any size and converts them to UTF-8. An editor may have saved the file with a
//! byte-order mark, in UTF-16, or with Windows line endings.

use std::{io, path::Path};

use contracts::canonical::parsing::text::{self, BOM_UTF8, TextDecodeError};
use tokio::{
    fs::File,
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
};

/// The maximum line length: the largest separately stored payload in base64, plus room for the rest of the line.
pub const LINE_BYTES_MAX: u64 = journal::object::OBJECT_BYTES_MAX as u64 / 3 * 4 + 1024 * 1024;

pub struct LineReader {
    reader: BufReader<File>,
    encoding: Encoding,
    /// The number of lines read so far.
    pub number: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    /// `mark` is the byte-order mark. `is_low_first` is true for little-endian byte order.
    Utf16 {
        mark: [u8; 2],
        is_low_first: bool,
    },
}

#[derive(Debug, thiserror::Error)]
pub enum ReadLineError {
    #[error("cannot read the line")]
    Io(#[from] io::Error),
    #[error("the line is longer than {LINE_BYTES_MAX} bytes")]
    TooLong,
    #[error(transparent)]
    NotText(#[from] TextDecodeError),
}

/// A line of the file, in UTF-8.
pub struct TextLine {
    pub bytes: Vec<u8>,
    /// True if the file ends without a line terminator after this line.
    pub is_last: bool,
}

impl LineReader {
    pub async fn open(path: &Path) -> Result<Self, io::Error> {
        let mut reader = BufReader::new(File::open(path).await?);
        let start = reader.fill_buf().await?;
        let encoding = match start {
            [0xFF, 0xFE, ..] => Encoding::Utf16 {
                mark: [0xFF, 0xFE],
                is_low_first: true,
            },
            [0xFE, 0xFF, ..] => Encoding::Utf16 {
                mark: [0xFE, 0xFF],
                is_low_first: false,
            },
            _ => Encoding::Utf8,
        };
        let mark = match encoding {
            Encoding::Utf8 if start.starts_with(BOM_UTF8) => BOM_UTF8.len(),
            Encoding::Utf8 => 0,
            Encoding::Utf16 { .. } => 2,
        };
        reader.consume(mark);
        Ok(Self {
            reader,
            encoding,
            number: 0,
        })
    }

    /// Returns the next non-blank line, or `None` at the end of the file.
    pub async fn next(&mut self) -> Result<Option<TextLine>, ReadLineError> {
        loop {
            let mut bytes = Vec::new();
            let is_terminated = match self.encoding {
                Encoding::Utf8 => self.read_line(&mut bytes).await?,
                Encoding::Utf16 { mark, is_low_first } => {
                    bytes.extend(mark);
                    let is_terminated = self.read_utf16_line(&mut bytes, is_low_first).await?;
                    let text = text::decode_text(&bytes)?;
                    bytes = text.into_owned().into_bytes();
                    is_terminated
                }
            };
            if bytes.is_empty() {
                return Ok(None);
            }
            self.number += 1;
            if self.number == 1 && self.encoding == Encoding::Utf8 {
                // Reject UTF-16 without a byte-order mark instead of guessing the encoding.
                text::decode_text(&bytes)?;
            }
            let is_blank = bytes.iter().all(u8::is_ascii_whitespace);
            if !is_blank {
                return Ok(Some(TextLine {
                    bytes,
                    is_last: !is_terminated,
                }));
            }
        }
    }

    /// Reads up to a line terminator and returns whether one was found.
    async fn read_line(&mut self, bytes: &mut Vec<u8>) -> Result<bool, ReadLineError> {
        let remaining = LINE_BYTES_MAX.saturating_sub(bytes.len() as u64);
        let mut bounded = (&mut self.reader).take(remaining);
        bounded.read_until(b'\n', bytes).await?;
        if bytes.len() as u64 >= LINE_BYTES_MAX {
            return Err(ReadLineError::TooLong);
        }
        Ok(bytes.last() == Some(&b'\n'))
    }

    /// Like [`Self::read_line`], for two-byte code units. A code unit that merely contains the newline byte is not a
    /// line terminator.
    async fn read_utf16_line(
        &mut self,
        bytes: &mut Vec<u8>,
        is_low_first: bool,
    ) -> Result<bool, ReadLineError> {
        loop {
            if !self.read_line(bytes).await? {
                return Ok(false);
            }
            let is_first_byte = bytes.len() % 2 == 1;
            if is_first_byte {
                let Ok(second) = self.reader.read_u8().await else {
                    return Ok(false);
                };
                bytes.push(second);
            }
            let ends_with_newline = if is_low_first {
                bytes.ends_with(&[b'\n', 0])
            } else {
                bytes.ends_with(&[0, b'\n'])
            };
            if ends_with_newline && is_first_byte == is_low_first {
                return Ok(true);
            }
        }
    }
}
