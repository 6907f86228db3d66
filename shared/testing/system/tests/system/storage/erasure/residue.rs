//! Searches files for a value, without using the product's readers.

use std::{
    fs,
    io::{BufRead as _, Read as _},
    iter,
    path::Path,
};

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
    let packed = from_packed(bytes);
    let table = table_of(bytes).and_then(from_packed);
    starts(bytes, text.as_bytes()).next().is_some()
        || starts(bytes, S2_MAGIC)
            .map(from_s2)
            .chain(starts(bytes, PART_MAGIC).filter_map(from_part))
            .chain(packed)
            .chain(table)
            .any(|it| is_in(&it, text))
}

/// Returns every suffix that starts with `prefix`. Unlike a loop over the bytes, `skip_until` is fast in a debug build.
fn starts<'a>(bytes: &'a [u8], prefix: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    let mut rest = bytes;
    iter::from_fn(move || {
        let skipped = rest.skip_until(prefix[0]).unwrap();
        (skipped > 0).then(|| &bytes[bytes.len() - rest.len() - 1..])
    })
    .filter(move |it| it.starts_with(prefix))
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

/// The table of a segment follows its length.
fn table_of(segment: &[u8]) -> Option<&[u8]> {
    let (length, rest) = segment.split_first_chunk()?;
    rest.get(..usize::try_from(u64::from_be_bytes(*length)).ok()?)
}

fn from_packed(bytes: &[u8]) -> Option<Vec<u8>> {
    const RATIO_MAX: usize = 255;
    let (length, block) = lz4_flex::block::uncompressed_size(bytes.get(CHECKSUM_BYTES..)?).ok()?;
    lz4_flex::block::decompress(block, length.min(block.len() * RATIO_MAX)).ok()
}
