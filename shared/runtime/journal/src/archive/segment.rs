//! Encodes *segments*: files that contain consecutive messages of one stream, exactly as stored.
//!
//! A segment is the length of its table of contents, that table, and its blocks. The messages are grouped by aggregate.
//! Each block is compressed and protected separately, so reading one execution reads a small range of the file.

use std::{
    borrow::Borrow,
    collections::{BTreeMap, BTreeSet, HashMap, btree_map},
    ops::Range,
};

use bytes::{BufMut as _, Bytes};
use contracts::canonical::Digest;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use storage::Cipher;

use super::{
    index::{Key, Versions},
    part::{decode_events, encode, encode_events, parse_event_subject},
};
use crate::stored::StoredMessage;

/// The uncompressed size at which a block is full.
const BLOCK_BYTES: usize = 128 * 1024;

const LENGTH_BYTES: usize = size_of::<u64>();

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Contents {
    first: u64,
    /// The block of each message, in sequence order.
    blocks: Vec<usize>,
    /// The byte range of each block, counted from the end of the table.
    ranges: Vec<Range<u64>>,
    pub histories: BTreeMap<Key, History>,
    /// The large payloads that the messages refer to.
    pub objects: BTreeSet<Digest>,
    #[serde(skip)]
    table_end: u64,
}

/// The events of one aggregate in a segment.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct History {
    pub versions: Versions,
    /// The aggregate's first version in each of its blocks.
    pub blocks: BTreeMap<usize, u64>,
}

impl Contents {
    /// Returns the number of bytes that [`Self::decode`] needs, given the start of a segment.
    pub fn length(start: &[u8]) -> Option<u64> {
        u64::from_be_bytes(*start.first_chunk()?).checked_add(LENGTH_BYTES as u64)
    }

    pub fn decode(cipher: &Cipher, name: &str, start: &[u8]) -> Option<Self> {
        let table_end = Self::length(start)?;
        let table = slice(start, LENGTH_BYTES as u64..table_end)?;
        let contents = unpack(&cipher.verify(name, table)?)?;
        Some(Self {
            table_end,
            ..contents
        })
    }

    pub fn block_of(&self, sequence: u64) -> Option<usize> {
        let index = usize::try_from(sequence.checked_sub(self.first)?).ok()?;
        self.blocks.get(index).copied()
    }

    pub fn range_of(&self, block: usize) -> Option<Range<u64>> {
        let range = self.ranges.get(block)?;
        Some(self.table_end + range.start..self.table_end + range.end)
    }

    fn add(&mut self, message: &StoredMessage, block: usize) {
        self.objects.extend(message.raw.data_ref());
        let Some((prefix, version)) = parse_event_subject(&message.raw.subject) else {
            return;
        };
        let versions = Versions::only(version);
        match self.histories.entry(Key::of(prefix)) {
            btree_map::Entry::Vacant(entry) => {
                entry.insert(History {
                    versions,
                    blocks: BTreeMap::from([(block, version)]),
                });
            }
            btree_map::Entry::Occupied(entry) => {
                let history = entry.into_mut();
                history.versions.extend(versions);
                history.blocks.entry(block).or_insert(version);
            }
        }
    }
}

/// The messages must have consecutive sequences.
pub(crate) fn encode_segment(
    cipher: &Cipher,
    name: &str,
    messages: &[impl Borrow<StoredMessage>],
) -> Result<Bytes, storage::Error> {
    encode_blocks(cipher, name, into_blocks(messages))
}

/// Like [`encode_segment`], but puts each message in the block that `layout` has for its sequence.
pub(crate) fn reencode_segment(
    cipher: &Cipher,
    name: &str,
    messages: &[StoredMessage],
    layout: &Contents,
) -> Result<Bytes, storage::Error> {
    let mut blocks: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for message in into_blocks(messages).into_iter().flatten() {
        blocks
            .entry(layout.block_of(message.sequence))
            .or_default()
            .push(message);
    }
    encode_blocks(cipher, name, blocks.into_values().collect())
}

fn encode_blocks(
    cipher: &Cipher,
    name: &str,
    divided: Vec<Vec<&StoredMessage>>,
) -> Result<Bytes, storage::Error> {
    let mut contents = Contents {
        first: divided.iter().flatten().next().map_or(0, |it| it.sequence),
        ..Contents::default()
    };
    let mut blocks = BTreeMap::new();
    let mut body = Vec::new();
    for (block, members) in divided.into_iter().enumerate() {
        for message in &members {
            contents.add(message, block);
            blocks.insert(message.sequence, block);
        }
        let start = body.len() as u64;
        body.append(&mut cipher.protect(
            &block_label(name, block),
            &encode_events(members.into_iter()),
        )?);
        contents.ranges.push(start..body.len() as u64);
    }
    contents.blocks = blocks.into_values().collect();
    let mut table = cipher.protect(name, &pack(&contents))?;
    let mut segment = Vec::new();
    segment.put_u64(table.len() as u64);
    segment.append(&mut table);
    segment.append(&mut body);
    Ok(segment.into())
}

/// Orders the messages by their aggregate's first sequence, and divides them into blocks.
fn into_blocks(messages: &[impl Borrow<StoredMessage>]) -> Vec<Vec<&StoredMessage>> {
    let mut starts = HashMap::new();
    let mut ordered = BTreeMap::new();
    for message in messages.iter().map(Borrow::borrow) {
        let prefix = parse_event_subject(&message.raw.subject).map(|(prefix, _)| prefix);
        let start = *starts.entry(prefix).or_insert(message.sequence);
        ordered.insert((start, message.sequence), message);
    }
    let mut blocks: Vec<Vec<_>> = Vec::new();
    let mut bytes = 0;
    for message in ordered.into_values() {
        match blocks.last_mut() {
            Some(block) if bytes < BLOCK_BYTES => block.push(message),
            Some(_) | None => {
                blocks.push(vec![message]);
                bytes = 0;
            }
        }
        bytes += message.raw.bytes();
    }
    blocks
}

/// Returns all messages in sequence order, or `None` if the segment is corrupt.
pub(crate) fn decode_segment(
    cipher: &Cipher,
    name: &str,
    segment: &[u8],
) -> Option<Vec<StoredMessage>> {
    let contents = Contents::decode(cipher, name, segment)?;
    let mut messages = Vec::with_capacity(contents.blocks.len());
    for block in 0..contents.ranges.len() {
        let bytes = slice(segment, contents.range_of(block)?)?;
        messages.extend(decode_block(cipher, name, block, bytes)?);
    }
    messages.sort_unstable_by_key(|it| it.sequence);
    let expected = (contents.first..).take(contents.blocks.len());
    messages
        .iter()
        .map(|it| it.sequence)
        .eq(expected)
        .then_some(messages)
}

pub(crate) fn decode_block(
    cipher: &Cipher,
    name: &str,
    block: usize,
    bytes: &[u8],
) -> Option<Vec<StoredMessage>> {
    decode_events(&cipher.verify(&block_label(name, block), bytes)?).ok()
}

fn block_label(name: &str, block: usize) -> String {
    format!("{name}#{block}")
}

fn slice(bytes: &[u8], range: Range<u64>) -> Option<&[u8]> {
    bytes.get(usize::try_from(range.start).ok()?..usize::try_from(range.end).ok()?)
}

/// Encodes a value as `MessagePack`, compressed with LZ4.
pub(crate) fn pack(value: &impl Serialize) -> Vec<u8> {
    lz4_flex::block::compress_prepend_size(&encode(value))
}

pub(crate) fn unpack<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    rmp_serde::from_slice(&lz4_flex::block::decompress_size_prepended(bytes).ok()?).ok()
}
