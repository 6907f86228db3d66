//! The Merkle tree of RFC 6962, whose `n`th leaf is the hash of the `n`th event of a stream.
//!
//! A proof is a list of hashes, each covering a range of leaves. The ranges depend only on indexes and tree sizes,
//! so the prover can look up the hashes and the verifier needs no stored hashes.

use std::ops::Range;

use contracts::canonical::Digest;

/// A complete subtree with `2^height` leaves. `number` is its zero-based position, from the left, among the
/// subtrees of that height.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node {
    pub height: u32,
    pub number: u64,
}

/// Domain separation prefixes for leaf hashes and interior node hashes.
const LEAF: [u8; 1] = [0];
const PARENT: [u8; 1] = [1];

/// Hashes a leaf. `data` is the 32-byte hash of an event.
pub fn leaf(data: &[u8]) -> Digest {
    Digest::of(&[&LEAF, data].concat())
}

pub fn parent(left: &Digest, right: &Digest) -> Digest {
    Digest::of(&[&PARENT, left.bytes().as_slice(), right.bytes()].concat())
}

/// Combines the hashes of adjacent complete subtrees, in the order of [`nodes`].
pub fn combine_subtrees(nodes: &[Digest]) -> Digest {
    let combined = nodes.iter().rev().copied();
    let combined = combined.reduce(|right, left| parent(&left, &right));
    combined.unwrap_or_else(|| Digest::of(&[]))
}

/// Computes the hash of a complete subtree from the hashes of all its nodes at one height.
pub fn hash_subtree(mut hashes: Vec<Digest>) -> Option<Digest> {
    if !hashes.len().is_power_of_two() {
        return None;
    }
    while hashes.len() > 1 {
        let (pairs, _) = hashes.as_chunks::<2>();
        hashes = pairs
            .iter()
            .map(|[left, right]| parent(left, right))
            .collect();
    }
    hashes.pop()
}

/// Splits a range into complete subtrees, from left to right. The range must start at a boundary aligned for its
/// size.
pub fn nodes(range: Range<u64>) -> Vec<Node> {
    let Range { mut start, end } = range;
    let mut nodes = Vec::new();
    while start < end {
        let max_height = (end - start).ilog2();
        let height = max_height.min(start.trailing_zeros());
        nodes.push(Node {
            height,
            number: start >> height,
        });
        start += 1 << height;
    }
    nodes
}

/// Returns the ranges of an inclusion proof: the siblings along the path from a leaf to the root of a tree with
/// `size` leaves.
pub fn inclusion_ranges(index: u64, size: u64) -> Vec<Range<u64>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    let mut end = size;
    while end - start > 1 && (start..end).contains(&index) {
        let middle = start + split(end - start);
        if index < middle {
            ranges.push(middle..end);
            end = middle;
        } else {
            ranges.push(start..middle);
            start = middle;
        }
    }
    ranges.reverse();
    ranges
}

/// Returns the ranges of a consistency proof, which leads from the root over `old` leaves to the
/// root over `new` leaves.
pub fn consistency_ranges(old: u64, new: u64) -> Vec<Range<u64>> {
    let mut ranges = Vec::new();
    if old == 0 || old >= new {
        return ranges;
    }
    let mut start = 0;
    let mut end = new;
    while end != old {
        let middle = start + split(end - start);
        if old <= middle {
            ranges.push(middle..end);
            end = middle;
        } else {
            ranges.push(start..middle);
            start = middle;
        }
    }
    // If `start` is 0, the range is the whole old tree, whose root the verifier already has.
    if start > 0 {
        ranges.push(start..end);
    }
    ranges.reverse();
    ranges
}

/// Returns the number of leaves in the left subtree: the largest power of two below `leaves`.
fn split(leaves: u64) -> u64 {
    leaves.next_power_of_two() / 2
}

/// Verifies an inclusion proof: returns whether the event is at `index` in the tree with this root.
pub fn verify_inclusion(
    root: &Digest,
    size: u64,
    index: u64,
    event: &Digest,
    proof: &[Digest],
) -> bool {
    let ranges = inclusion_ranges(index, size);
    if index >= size || ranges.len() != proof.len() {
        return false;
    }
    let path = ranges.iter().zip(proof);
    let found = path.fold(leaf(event.bytes()), |hash, (range, other)| {
        if range.start > index {
            parent(&hash, other)
        } else {
            parent(other, &hash)
        }
    });
    found == *root
}

/// Verifies a consistency proof: returns whether every leaf of the old tree is at the same index in the new tree.
pub fn verify_consistency(old: (u64, &Digest), new: (u64, &Digest), proof: &[Digest]) -> bool {
    let (old, old_root) = old;
    let (new, new_root) = new;
    if old == new {
        return old_root == new_root && proof.is_empty();
    }
    if old == 0 {
        return *old_root == Digest::of(&[]) && proof.is_empty();
    }
    let ranges = consistency_ranges(old, new);
    if old > new || ranges.len() != proof.len() {
        return false;
    }
    let mut path = ranges.iter().zip(proof);
    // Start from the old root, unless the proof starts with a subtree of the old tree.
    let starts_at_old_root = ranges.first().is_none_or(|first| first.start >= old);
    let first = if starts_at_old_root {
        Some(old_root)
    } else {
        path.next().map(|(_, hash)| hash)
    };
    let Some(&first) = first else {
        return false;
    };
    let found = path.fold((first, first), |(in_old, in_new), (range, other)| {
        if range.start >= old {
            (in_old, parent(&in_new, other))
        } else {
            (parent(other, &in_old), parent(other, &in_new))
        }
    });
    found == (*old_root, *new_root)
}

/// An incrementally built tree that keeps only the hashes needed to compute its root.
#[derive(Debug, Clone, Default)]
pub struct IncrementalTree {
    size: u64,
    /// The hashes of the complete subtrees that cover all leaves, in the order of [`nodes`].
    nodes: Vec<Digest>,
}

impl IncrementalTree {
    pub fn size(&self) -> u64 {
        self.size
    }

    pub fn add(&mut self, event: &Digest) {
        self.add_leaf(leaf(event.bytes()));
    }

    /// Adds an event of which only the [`leaf`] hash is known.
    pub fn add_leaf(&mut self, mut node: Digest) {
        for _ in 0..self.size.trailing_ones() {
            if let Some(left) = self.nodes.pop() {
                node = parent(&left, &node);
            }
        }
        self.nodes.push(node);
        self.size += 1;
    }

    pub fn root(&self) -> Digest {
        combine_subtrees(&self.nodes)
    }
}
