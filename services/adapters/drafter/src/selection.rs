//! Ranks actions by the words that they share with an intent.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use contracts::operations::action::ActionSummary;

/// Limits the advantage of rare words. The verb of a request, such as `create`, is common but important.
const RARITY_DAMPING: usize = 4;

/// The scale of the weights, which are integers.
const WORD_WEIGHT: usize = 1_000_000;

/// The position at which a word has half the weight of the first one. A request usually starts with what to do, and
/// continues with content that may mention anything.
const HALF_WEIGHT_POSITION: usize = 2;

/// The extra weight of the words in an action's name, if the intent contains that whole name.
const NAME_FACTOR: usize = 6;

/// Each action also gets this fraction of the best score in its skill, because a plan often needs a related lookup.
const SKILL_DIVISOR: usize = 8;

const FILLER_WORDS: [&str; 20] = [
    "a", "an", "and", "as", "at", "by", "for", "from", "in", "is", "it", "my", "of", "on", "or",
    "please", "that", "the", "to", "with",
];

/// Returns at most `max` actions, ordered by name, so that equal selections give equal prompts.
pub fn relevant(text: &str, mut actions: Vec<ActionSummary>, max: usize) -> Vec<ActionSummary> {
    // `core.echo` accepts any input and does nothing, so a model could use it to complete any request instead of declining.
    actions.retain(|it| it.skill_key.as_str() != "core.echo" || text.contains("core.echo"));
    // `core.fail` guards only the steps that list it in `after`, which the reply's schema does not have.
    actions.retain(|it| it.skill_key.as_str() != "core.fail");
    let positions: BTreeMap<_, _> = stems(text)
        .into_iter()
        .enumerate()
        .rev()
        .map(|(at, word)| (word, at))
        .collect();
    let shared_words = |it| {
        stems(&searchable_text(it))
            .into_iter()
            .filter(|word| positions.contains_key(word))
            .collect()
    };
    let matches: Vec<BTreeSet<_>> = actions.iter().map(shared_words).collect();
    let mut frequencies: BTreeMap<&String, usize> = BTreeMap::new();
    for word in matches.iter().flatten() {
        *frequencies.entry(word).or_default() += 1;
    }
    let mut scored = Vec::new();
    let mut best_of_skill = BTreeMap::new();
    for (action, words) in actions.into_iter().zip(&matches) {
        let weight = |word| {
            let (at, frequency) = positions.get(word).zip(frequencies.get(word))?;
            Some(
                WORD_WEIGHT * HALF_WEIGHT_POSITION
                    / (HALF_WEIGHT_POSITION + at)
                    / (RARITY_DAMPING + frequency.ilog2() as usize),
            )
        };
        let name = stems(action.action.as_str());
        let in_name: Vec<_> = name.iter().filter_map(weight).collect();
        let name_score =
            in_name.iter().sum::<usize>() * NAME_FACTOR * in_name.len() / name.len().max(1);
        let score = name_score + words.iter().filter_map(weight).sum::<usize>();
        let best = best_of_skill.entry(action.skill_key.clone()).or_insert(0);
        *best = score.max(*best);
        scored.push((score, action));
    }
    // Among equal scores, the shorter name is usually the more general action.
    scored.sort_by_key(|(score, it)| {
        (
            !text.contains(&it.uses),
            Reverse(score + best_of_skill.get(&it.skill_key).unwrap_or(&0) / SKILL_DIVISOR),
            it.uses.len(),
        )
    });
    let mut selected: Vec<_> = scored
        .into_iter()
        .take(max)
        .map(|(_, action)| action)
        .collect();
    selected.sort_by(|one, other| one.uses.cmp(&other.uses));
    selected
}

fn searchable_text(action: &ActionSummary) -> String {
    let inputs = action
        .input
        .get("properties")
        .and_then(|it| it.as_object())
        .into_iter()
        .flat_map(serde_json::Map::keys);
    let parts: Vec<_> = [&action.uses]
        .into_iter()
        .chain(&action.description)
        .chain(inputs)
        .map(String::as_str)
        .collect();
    parts.join(" ")
}

/// Splits text into lowercase words, also within `camelCase`, and removes common English endings.
fn stems(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for character in text.chars() {
        if previous.is_lowercase() && character.is_uppercase() {
            spaced.push(' ');
        }
        spaced.extend(character.to_lowercase());
        previous = character;
    }
    let words = spaced
        .split(|it: char| !it.is_alphabetic())
        .filter(|it| !it.is_empty() && !FILLER_WORDS.contains(it));
    let stem = |word: &str| {
        let endings = ["s", "ing", "ed", "e", "i", "y"].into_iter();
        endings
            .fold(word, |word, it| {
                word.strip_suffix(it)
                    .filter(|rest| rest.len() >= 3)
                    .unwrap_or(word)
            })
            .to_owned()
    };
    words.map(stem).collect()
}
