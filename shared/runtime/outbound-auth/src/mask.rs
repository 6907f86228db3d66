//! Masks secrets that a server echoes in its responses.

use std::{
    borrow::Cow,
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use outbound::secret::{SecretError, Setting};
use serde_json::Value;

const MASK: &str = "[REDACTED]";

/// The minimum length of a secret that is masked, in bytes. Shorter values occur in ordinary data by chance, so
/// masking them would corrupt results and reveal the value.
const SECRET_BYTES_MIN: usize = 6;

/// The maximum number of secrets tracked. The least recently used is evicted first, which is typically a token that
/// was replaced long ago.
const SECRETS_MAX: usize = 64;

/// The total length of the patterns up to which the fastest automaton is used. It needs about 500 bytes of memory for
/// each byte of a pattern, which is too much for the long tokens of many users.
const FAST_PATTERN_BYTES_MAX: usize = 512;

/// The secrets that were sent to a server. Clones share the same set.
#[derive(Clone, Default)]
pub struct Secrets(Arc<Mutex<Registry>>);

#[derive(Default)]
struct Registry {
    /// The most recently used secret is last.
    secrets: VecDeque<String>,
    /// The compiled search patterns. Rebuilt on first use after `secrets` changes.
    searcher: Option<Searcher>,
}

/// Finds the encodings of all secrets. It is `None` if the automaton exceeded its size limit, in which
/// case everything is masked.
#[derive(Clone)]
struct Searcher(Option<AhoCorasick>);

impl Secrets {
    /// Returns the value of a setting. A value from a file or an environment variable is also registered as a
    /// secret, without the setting's prefix.
    pub fn resolve(&self, setting: &Setting) -> Result<String, SecretError> {
        let (prefix, value) = setting.parts()?;
        if !matches!(setting, Setting::Text(_)) {
            self.register(&value);
        }
        Ok(format!("{prefix}{value}"))
    }

    /// Registers a secret. For a value such as `Bearer abc`, only the token is registered.
    pub fn register(&self, secret: &str) {
        let secret = secret.trim();
        let is_scheme = |word: &str| {
            let schemes = ["bearer", "basic", "token", "bot", "apikey"];
            schemes.iter().any(|it| word.eq_ignore_ascii_case(it))
        };
        let token = secret.split_once(' ').filter(|(word, _)| is_scheme(word));
        let secret = token.map_or(secret, |(_, token)| token.trim_start());
        if secret.len() < SECRET_BYTES_MIN {
            return;
        }
        let mut registry = self.registry();
        match registry.secrets.iter().position(|known| known == secret) {
            Some(index) => drop(registry.secrets.remove(index)),
            None => registry.searcher = None,
        }
        if registry.secrets.len() == SECRETS_MAX {
            registry.secrets.pop_front();
        }
        registry.secrets.push_back(secret.to_owned());
    }

    /// Masks each secret, including its URL, JSON and base64 encodings. Mask a string before truncating it, because
    /// a partial secret is not recognized.
    pub fn mask(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.mask_bytes(text.as_bytes())).into_owned()
    }

    pub fn mask_bytes<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        let masked = self.searcher().and_then(|searcher| searcher.mask(bytes));
        masked.map_or(Cow::Borrowed(bytes), Cow::Owned)
    }

    /// Masks strings, field names and numbers. A number that contains a secret becomes a string.
    pub fn mask_json(&self, value: &mut Value) {
        if let Some(searcher) = self.searcher() {
            searcher.mask_json(value);
        }
    }

    fn searcher(&self) -> Option<Searcher> {
        let Registry { secrets, searcher } = &mut *self.registry();
        if secrets.is_empty() {
            return None;
        }
        let build = || {
            let patterns: BTreeSet<_> = secrets.iter().flat_map(|it| encodings::of(it)).collect();
            let bytes = patterns.iter().fold(0, |sum, it| sum + it.len());
            let kind = (bytes > FAST_PATTERN_BYTES_MAX).then_some(AhoCorasickKind::ContiguousNFA);
            Searcher(AhoCorasick::builder().kind(kind).build(patterns).ok())
        };
        Some(searcher.get_or_insert_with(build).clone())
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Searcher {
    /// Returns the input with all secrets masked, or `None` if it contains no secret.
    fn mask(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let Some(automaton) = &self.0 else {
            return Some(MASK.into());
        };
        // Matches are ordered by end position. Overlapping matches are merged, so that no fragment remains.
        let mut ranges: Vec<(usize, usize)> = Vec::new();
        for found in automaton.find_overlapping_iter(bytes) {
            let mut start = found.start();
            while let Some((earlier, _)) = ranges.pop_if(|(_, end)| *end > start) {
                start = start.min(earlier);
            }
            ranges.push((start, found.end()));
        }
        if ranges.is_empty() {
            return None;
        }
        let mut masked = Vec::with_capacity(bytes.len());
        let mut copied = 0;
        for (start, end) in ranges {
            let Some(between) = bytes.get(copied..start) else {
                unreachable!("merged matches are ordered and do not overlap")
            };
            masked.extend_from_slice(between);
            masked.extend_from_slice(MASK.as_bytes());
            copied = end;
        }
        masked.extend_from_slice(bytes.get(copied..).unwrap_or_default());
        Some(masked)
    }

    fn mask_text(&self, text: &str) -> Option<String> {
        let masked = self.mask(text.as_bytes())?;
        Some(String::from_utf8_lossy(&masked).into_owned())
    }

    fn mask_json(&self, value: &mut Value) {
        let masked = match value {
            Value::Null | Value::Bool(_) => None,
            Value::Number(number) => self.mask_text(&number.to_string()),
            Value::String(text) => self.mask_text(text),
            Value::Array(items) => {
                for item in items {
                    self.mask_json(item);
                }
                None
            }
            Value::Object(fields) => {
                for field in fields.values_mut() {
                    self.mask_json(field);
                }
                if fields.keys().any(|name| self.mask_text(name).is_some()) {
                    let rename =
                        |(name, it): (String, _)| (self.mask_text(&name).unwrap_or(name), it);
                    *fields = std::mem::take(fields).into_iter().map(rename).collect();
                }
                None
            }
        };
        if let Some(masked) = masked {
            *value = Value::String(masked);
        }
    }
}
