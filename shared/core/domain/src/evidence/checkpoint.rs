//! Checkpoints: the event count and Merkle root of each stream. A checkpoint is human-readable text, signed with
//! Ed25519 in the C2SP `signed-note` format.
//!
//! ```text
//! control-plane.example
//! control plane checkpoint v1
//! 2025-10-09T08:53:20.000Z
//! CONTROL_PLANE_00 1500 zSZiFU5tdrKyuS5wwMrDzPU0+bdOtbiYGexQkIPQClA=
//! CONTROL_PLANE_CATALOGUE 2 zQSkdUSY4G21oTxfNx8fBP9tJHDySqm9iGVA5dznf3A=
//!
//! — control-plane.example 0yN6a3RLkCDbdfmaPmehocL1FdHwnqfLpe15tjZF8yNzR8QoLos/v8xi7NFL7jqoYy8fuHPxuX7Tjw5f3he5wcwcHwc=
//! ```

use std::{collections::BTreeMap, fmt, str::FromStr};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    position::{Position, Positions, StreamId},
    subject::SHARDS,
    time::Timestamp,
};
use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use sha2::{Digest as _, Sha256};

use super::completeness::CompletenessClaim;

/// The second line of a signed checkpoint. It prevents other text signed with the same key from being accepted as a
/// checkpoint.
const KIND: &str = "control plane checkpoint v1";

/// The algorithm identifier for Ed25519 in the note format.
const ED25519: u8 = 1;

/// Maximum length of a signed checkpoint. Real ones are shorter, even with all streams and several cosignatures.
const CHARS_MAX: usize = 64 * 1024;

/// Maximum size of a stream, in events.
const SIZE_MAX: u64 = 1 << 53;

/// The first word of the checkpoint line that contains the `CompletenessClaim`. The other lines after the header
/// start with a stream name.
const CLAIM_PREFIX: &str = "shown";

/// Maximum length of a signer name.
const NAME_CHARS_MAX: usize = 128;

/// The size and root of every stream of a log at a point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    pub at: Timestamp,
    /// Every stream of the log.
    pub trees: BTreeMap<StreamId, Tree>,
    /// Set if the checkpoint was signed for the evidence of one execution.
    pub claim: Option<CompletenessClaim>,
}

/// The event count and Merkle root of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tree {
    pub size: u64,
    pub root: Digest,
}

/// The name of a checkpoint signer, such as a hostname.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name(String);

/// A signer name and its private key.
pub struct CheckpointSigner {
    name: Name,
    key: SigningKey,
}

/// A signer name and its public key, written as `name+id+key`. An auditor obtains this string from the party whose
/// checkpoints are being verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verifier {
    name: Name,
    key: VerifyingKey,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "a signer name must be 1 to {NAME_CHARS_MAX} visible ASCII characters and must not contain `+`"
)]
pub struct InvalidName;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid checkpoint verification key: expected `<name>+<8 digits>+<key in base64>`")]
pub struct InvalidVerifier;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCheckpoint {
    #[error("not a valid control plane checkpoint")]
    Malformed,
    #[error(
        "the checkpoint is not signed by `{name}` with this key: it was modified, or signed with another key, such \
         as the one in use before a restore"
    )]
    Unsigned { name: String },
}

impl FromStr for Name {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let is_valid = (1..=NAME_CHARS_MAX).contains(&text.len())
            && text.chars().all(|c| c.is_ascii_graphic() && c != '+');
        is_valid.then(|| Self(text.to_owned())).ok_or(InvalidName)
    }
}

impl CheckpointSigner {
    pub fn new(name: Name, key: SigningKey) -> Self {
        Self { name, key }
    }

    pub fn verifier(&self) -> Verifier {
        Verifier {
            name: self.name.clone(),
            key: self.key.verifying_key(),
        }
    }

    /// Returns the checkpoint as a signed note.
    pub fn sign(&self, checkpoint: &Checkpoint) -> String {
        self.sign_note(&checkpoint.to_string())
    }

    /// Returns a signed note whose lines after the signer's name are `body`.
    pub fn sign_note(&self, body: &str) -> String {
        let text = format!("{}\n{body}", self.name.0);
        let mut signature = self.verifier().id().to_vec();
        signature.extend(self.key.sign(text.as_bytes()).to_bytes());
        let signature = STANDARD.encode(signature);
        format!("{text}\n\u{2014} {} {signature}\n", self.name.0)
    }
}

impl Verifier {
    /// Returns the note format's key ID, which is derived from the name and the key.
    fn id(&self) -> [u8; 4] {
        let mut hasher = Sha256::new();
        hasher.update(&self.name.0);
        hasher.update([b'\n', ED25519]);
        hasher.update(self.key.as_bytes());
        let [a, b, c, d, ..] = <[u8; 32]>::from(hasher.finalize());
        [a, b, c, d]
    }

    /// Verifies a note's signature and returns its checkpoint. Signatures by other signers are ignored.
    pub fn open(&self, note: &str) -> Result<Checkpoint, InvalidCheckpoint> {
        if note.len() > CHARS_MAX {
            return Err(InvalidCheckpoint::Malformed);
        }
        self.open_note(note)?.parse()
    }

    /// Verifies a note's signature, and returns its lines after the signer's name.
    pub fn open_note(&self, note: &str) -> Result<String, InvalidCheckpoint> {
        // Editors and email clients append blank lines.
        let note = note.trim_end();
        let (body, signatures) = note
            .rsplit_once("\n\n")
            .ok_or(InvalidCheckpoint::Malformed)?;
        let text = format!("{body}\n");
        let mut signatures = signatures
            .lines()
            .filter_map(|line| self.parse_own_signature(line));
        if !signatures.any(|it| self.key.verify_strict(text.as_bytes(), &it).is_ok()) {
            let name = self.name.0.clone();
            return Err(InvalidCheckpoint::Unsigned { name });
        }
        let body = text
            .strip_prefix(&self.name.0)
            .and_then(|rest| rest.strip_prefix('\n'));
        body.map(str::to_owned).ok_or(InvalidCheckpoint::Malformed)
    }

    fn parse_own_signature(&self, line: &str) -> Option<Signature> {
        let line = line.strip_prefix("\u{2014} ")?;
        let signature = line.strip_prefix(&self.name.0)?.strip_prefix(' ')?;
        let bytes = STANDARD.decode(signature).ok()?;
        let signature = bytes.strip_prefix(&self.id())?;
        Signature::from_slice(signature).ok()
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut key = vec![ED25519];
        key.extend(self.key.as_bytes());
        let id = u32::from_be_bytes(self.id());
        write!(f, "{}+{id:08x}+{}", self.name.0, STANDARD.encode(key))
    }
}

impl FromStr for Verifier {
    type Err = InvalidVerifier;

    fn from_str(text: &str) -> Result<Self, InvalidVerifier> {
        let read = || {
            let mut parts = text.splitn(3, '+');
            let name = parts.next()?;
            let _id = parts.next()?;
            let key = parts.next()?;
            let key = STANDARD.decode(key).ok()?;
            let key: &[u8; 32] = key.strip_prefix(&[ED25519])?.try_into().ok()?;
            Some(Self {
                name: name.parse().ok()?,
                key: VerifyingKey::from_bytes(key).ok()?,
            })
        };
        // Only the canonical text is accepted.
        let verifier = read().filter(|verifier| verifier.to_string() == text);
        verifier.ok_or(InvalidVerifier)
    }
}

impl Checkpoint {
    /// Returns the position of each stream at this checkpoint.
    pub fn positions(&self) -> Positions {
        let mut positions = Positions::start();
        // A stream has no position before its first event.
        for (stream, tree) in self.trees.iter().filter(|(_, tree)| tree.size > 0) {
            positions.advance(Position {
                stream: *stream,
                sequence: tree.size,
            });
        }
        positions
    }
}

/// Writes the part of a note that follows the signer name.
impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{KIND}\n{}", self.at)?;
        for (stream, Tree { size, root }) in &self.trees {
            let root = STANDARD.encode(root.bytes());
            writeln!(f, "{} {size} {root}", stream.name())?;
        }
        let Some(claim) = &self.claim else {
            return Ok(());
        };
        let CompletenessClaim {
            workspace,
            execution,
            events,
            digest,
        } = claim;
        let digest = STANDARD.encode(digest.bytes());
        writeln!(
            f,
            "{CLAIM_PREFIX} {workspace} {execution} {events} {digest}"
        )
    }
}

impl FromStr for Checkpoint {
    type Err = InvalidCheckpoint;

    fn from_str(text: &str) -> Result<Self, InvalidCheckpoint> {
        let read = || {
            let mut lines = text.lines();
            let kind = lines.next()?;
            let at = lines.next()?.parse().ok()?;
            let mut trees = BTreeMap::new();
            let mut shown = None;
            for line in lines {
                match line.strip_prefix(CLAIM_PREFIX) {
                    Some(line) => shown = Some(parse_claim(line)?),
                    None => trees.extend([parse_tree(line)?]),
                }
            }
            (kind == KIND && has_all_streams(&trees)).then_some(Self {
                at,
                trees,
                claim: shown,
            })
        };
        // Only the canonical text is accepted: no duplicate streams, and no alternative number formats.
        let checkpoint = read().filter(|checkpoint| checkpoint.to_string() == text);
        checkpoint.ok_or(InvalidCheckpoint::Malformed)
    }
}

/// Returns whether the list of streams is complete: a power-of-two number of log streams, plus the catalog. Without
/// this check, a missing stream would go unnoticed.
fn has_all_streams(trees: &BTreeMap<StreamId, Tree>) -> bool {
    let logs = trees.len().saturating_sub(1);
    let all = (0..SHARDS).map(StreamId::Log).take(logs);
    logs.is_power_of_two() && trees.keys().copied().eq(all.chain([StreamId::Catalogue]))
}

fn parse_claim(line: &str) -> Option<CompletenessClaim> {
    let mut words = line.trim_start().split(' ');
    Some(CompletenessClaim {
        workspace: words.next()?.parse().ok()?,
        execution: words.next()?.parse().ok()?,
        events: words.next()?.parse().ok()?,
        digest: parse_digest(words.next()?)?,
    })
}

fn parse_digest(text: &str) -> Option<Digest> {
    let bytes = STANDARD.decode(text).ok()?;
    Some(Digest::from_bytes(bytes.try_into().ok()?))
}

fn parse_tree(line: &str) -> Option<(StreamId, Tree)> {
    let mut words = line.split(' ');
    let stream = StreamId::parse_name(words.next()?)?;
    let size = words.next()?.parse().ok();
    let root = parse_digest(words.next()?)?;
    // No real log approaches this limit. It prevents overflow in calculations that double a size.
    let size = size.filter(|size| *size <= SIZE_MAX)?;
    Some((stream, Tree { size, root }))
}
