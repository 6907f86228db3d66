//! Searches files for a value, without using the product's readers.

use std::{fs, io::Read as _, path::Path};

use bytes::Bytes;
use serde::Deserialize;

const S2_MAGIC: &[u8] = b"\xff\x06\x00\x00S2sTwO";
const PART_MAGIC: &[u8] = b"\x83\xa6format";

/// In the storage, a checksum precedes the content.
const CHECKSUM_BYTES: usize = 32;

/// Decompresses every S2 stream, archive part and block of a segment, wherever it starts in a file, and the storage's
/// other files.
pub fn contains(path: &Path, text: &str) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|it| contains(&it.unwrap().path(), text)),
        // A running process may have just removed the file.
        Err(_) => is_in(&fs::read(path).unwrap_or_default(), text),
    }
}

fn is_in(bytes: &[u8], text: &str) -> bool {
    let starts = |magic: &'static [u8]| {
        (0..bytes.len())
            .filter(move |it| bytes[*it] == magic[0])
            .map(|it| &bytes[it..])
            .filter(move |it| it.starts_with(magic))
    };
    String::from_utf8_lossy(bytes).contains(text)
        || starts(S2_MAGIC)
            .map(from_s2)
            .chain(starts(PART_MAGIC).filter_map(from_part))
.chain(from_packed(bytes))
// The table of a segment follows its length.
.chain(table_of(bytes).and_then(from_packed))
            .any(|it| is_in(&it, text))
}

fn from_s2(bytes: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    // Other data may follow the stream.
    let _ = minlz::s2::Reader::new(bytes).read_to_end(&mut plain);
    plain
}

fn from_part(bytes: &[u8]) -> Option<Vec<u8>> {
    #[derive(Deserialize)]
    struct Part {
        length: usize,
        events: Bytes,
    }
    let part: Part = rmp_serde::from_slice(bytes).ok()?;
    lz4_flex::block::decompress(&part.events, part.length).ok()
}

fn table_of(segment: &[u8]) -> Option<&[u8]> {
    let (length, rest) = segment.split_first_chunk()?;
    rest.get(..usize::try_from(u64::from_be_bytes(*length)).ok()?)
}

fn from_packed(bytes: &[u8]) -> Option<Vec<u8>> {
    const RATIO_MAX: usize = 255;
    let (length, block) = lz4_flex::block::uncompressed_size(bytes.get(CHECKSUM_BYTES..)?).ok()?;
    lz4_flex::block::decompress(block, length.min(block.len() * RATIO_MAX)).ok()
}
