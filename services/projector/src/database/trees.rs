//! The Merkle tree of each stream. Only some of its levels are stored.

use std::ops::Range;

use contracts::{canonical::Digest, position::StreamId};
use domain::evidence::tree::{self, Node};
use sqlx::SqliteConnection;

use super::write::signed;

/// The height difference between stored levels. A stored subtree covers 256 stored subtrees below it, or 256
/// events. One row per 256 events is negligible, and reading 256 hashes takes a fraction of a millisecond.
const STORED_LEVEL_STEP: u32 = 8;

/// Stores the subtrees that were completed as a stream grew from `from` to `to` events. Stops if events are
/// missing.
pub(super) async fn grow(
    connection: &mut SqliteConnection,
    stream: StreamId,
    from: u64,
    to: u64,
) -> Result<(), sqlx::Error> {
    let mut from = from;
    let mut to = to;
    let mut height = 0;
    loop {
        let below = height;
        height += STORED_LEVEL_STEP;
        from >>= STORED_LEVEL_STEP;
        to >>= STORED_LEVEL_STEP;
        if from == to {
            return Ok(());
        }
        for number in from..to {
            let node = Node { height, number };
            let Some(hash) = compute_node_hash(connection, stream, node, below).await? else {
                let stream = stream.name();
                tracing::error!(
                    stream,
                    number,
                    "events are missing from the read model: evidence is unavailable"
                );
                return Ok(());
            };
            sqlx::query(
                "INSERT OR REPLACE INTO subtrees (stream, height, number, hash) VALUES (?, ?, ?, ?)",
            )
            .bind(stream.name())
            .bind(height)
            .bind(signed(number))
            .bind(hash.bytes().as_slice())
            .execute(&mut *connection)
            .await?;
        }
    }
}

/// Returns the Merkle hash of a range of events, or `None` if some are missing.
pub(super) async fn range_hash(
    connection: &mut SqliteConnection,
    stream: StreamId,
    events: Range<u64>,
) -> Result<Option<Digest>, sqlx::Error> {
    let mut hashes = Vec::new();
    for node in tree::nodes(events) {
        let stored = node.height / STORED_LEVEL_STEP * STORED_LEVEL_STEP;
        let Some(hash) = compute_node_hash(connection, stream, node, stored).await? else {
            return Ok(None);
        };
        hashes.push(hash);
    }
    Ok(Some(tree::combine_subtrees(&hashes)))
}

/// Computes the hash of a node from the hashes stored at height `below`, which may be the node's own height.
async fn compute_node_hash(
    connection: &mut SqliteConnection,
    stream: StreamId,
    node: Node,
    below: u32,
) -> Result<Option<Digest>, sqlx::Error> {
    let count = 1 << (node.height - below);
    let first = node.number * count;
    let hashes = load_hashes(connection, stream, below, first..first + count).await?;
    let is_complete = u64::try_from(hashes.len()).is_ok_and(|found| found == count);
    if !is_complete {
        return Ok(None);
    }
    Ok(tree::hash_subtree(hashes))
}

async fn load_hashes(
    connection: &mut SqliteConnection,
    stream: StreamId,
    height: u32,
    Range { start, end }: Range<u64>,
) -> Result<Vec<Digest>, sqlx::Error> {
    // Fetch all hashes as one string, because each row would otherwise cross from SQLite's thread to this one
    // separately.
    if height == 0 {
        // The first event of a stream has sequence number 1.
        let events = "SELECT group_concat(lower(hex(hash)), '') FROM (SELECT hash FROM events \
                      WHERE stream = ? AND sequence > ? AND sequence <= ? ORDER BY sequence)";
        let events = sqlx::query_scalar(events)
            .bind(stream.name())
            .bind(signed(start))
            .bind(signed(end));
        let events = parse_digests(events.fetch_one(connection).await?);
        let leaves = events.iter().map(|event| tree::leaf(event.bytes()));
        return Ok(leaves.collect());
    }
    let subtrees = "SELECT group_concat(lower(hex(hash)), '') FROM (SELECT hash FROM subtrees \
                    WHERE stream = ? AND height = ? AND number >= ? AND number < ? ORDER BY number)";
    let subtrees = sqlx::query_scalar(subtrees)
        .bind(stream.name())
        .bind(height)
        .bind(signed(start))
        .bind(signed(end));
    Ok(parse_digests(subtrees.fetch_one(connection).await?))
}

/// Parses concatenated digests. `None` yields an empty list.
fn parse_digests(digests: Option<String>) -> Vec<Digest> {
    let digests = digests.unwrap_or_default().into_bytes();
    let (digests, _) = digests.as_chunks::<64>();
    let digests = digests
        .iter()
        .filter_map(|text| std::str::from_utf8(text).ok()?.parse().ok());
    digests.collect()
}
