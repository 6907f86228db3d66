//! Splits names and descriptions into English words, which the heuristics of an import compare with word lists.

/// The words of a description that are considered its summary, if its first sentence is longer.
const SUMMARY_WORDS_MAX: usize = 12;

/// Returns whether any of the words, singular or plural, is in a space-separated list.
pub fn has_any(words: &[String], list: &str) -> bool {
    words.iter().any(|word| is_listed(word, list))
}

/// Returns whether a word, singular or plural, is in a space-separated list.
pub fn is_listed(word: &str, list: &str) -> bool {
    let singular = word.strip_suffix('s').unwrap_or(word);
    list.split(' ')
        .any(|listed| listed == singular || listed == word)
}

/// Splits a camel-case name, snake-case name or path into lowercase words, without digits.
pub fn words(name: &str) -> Vec<String> {
    contracts::wording::words(&name.replace(char::is_numeric, " "))
}

/// Returns the words of a description's first sentence, without HTML tags and articles.
pub fn summary(description: &str) -> Vec<String> {
    let parts = description.split('<');
    let text: String = parts
        .map(|it| it.split_once('>').map_or(it, |(_, text)| text))
        .collect();
    let sentence = text
        .trim_start()
        .split(['.', '\n'])
        .next()
        .unwrap_or_default();
    let mut found = words(sentence);
    found.retain(|word| !matches!(word.as_str(), "a" | "an" | "the"));
    found.truncate(SUMMARY_WORDS_MAX);
    found
}
