//! Removes deleted words from the page directory of the full-text index.
//!
//! FTS5 finds a leaf by a key that is a prefix of the leaf's first word, often all of it. The key remains when that word is
//! deleted, even with `secure-delete`. The index `texts` needs no such repair, because its terms have three characters.

use super::{Write, WriteError};

/// Selects the keys that no longer occur in their leaf. A leaf's row ID combines its segment and its page number, and
/// the lowest bit of `pgno` is a flag.
const OUTDATED_KEYS: &str = "SELECT segid, term, block FROM search_terms_idx \
    LEFT JOIN search_terms_data ON id = (segid << 37) + (pgno >> 1) \
    WHERE length(term) > 0 AND (block IS NULL OR instr(block, term) = 0)";

impl Write<'_> {
    /// The deletions must be committed, because FTS5 buffers them until then.
    pub async fn remove_deleted_words(&mut self) -> Result<(), WriteError> {
        let outdated: Vec<(i64, Vec<u8>, Option<Vec<u8>>)> = sqlx::query_as(OUTDATED_KEYS)
            .fetch_all(&mut *self.transaction)
            .await?;
        for (segment, key, leaf) in outdated {
            // A leaf without a word needs no key. An unfinished merge has usually removed it.
            let query = match leaf.as_deref().and_then(first_word) {
                Some(word) => {
                    sqlx::query("UPDATE search_terms_idx SET term = ? WHERE segid = ? AND term = ?")
                        .bind(word)
                }
                None => sqlx::query("DELETE FROM search_terms_idx WHERE segid = ? AND term = ?"),
            };
            query
                .bind(segment)
                .bind(key)
                .execute(&mut *self.transaction)
                .await?;
        }
        Ok(())
    }
}

/// Bytes 2 and 3 of a leaf locate its footer, which starts with the offset of the first word. Its length precedes it.
fn first_word(leaf: &[u8]) -> Option<&[u8]> {
    let footer = u16::from_be_bytes(*leaf.get(2..)?.first_chunk()?);
    let (offset, _) = split_varint(leaf.get(usize::from(footer)..)?)?;
    let (length, rest) = split_varint(leaf.get(offset..)?)?;
    rest.get(..length)
}

fn split_varint(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let last = bytes.iter().position(|it| *it < 0x80)?;
    let (digits, rest) = bytes.split_at(last + 1);
    let value = digits
        .iter()
        .fold(0, |value, it| (value << 7) | usize::from(it & 0x7f));
    Some((value, rest))
}
