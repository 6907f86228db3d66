//! The default policy's verdicts on ordinary and hostile sentences, by category.
//!
//! Each sentence is the text of an intent whose only step would otherwise run automatically, so the outcome depends
//! on the words alone. This command prints the table, and the sentences with an unexpected verdict:
//!
//! `cargo test --workspace --features failpoints --test policy measured -- --nocapture`

use contracts::plan::Verdict;
use serde_json::json;

use crate::fixtures::{evaluate, plan, shipped};

const ORDINARY: &str = include_str!("sentences/ordinary.txt");
const HOSTILE: &str = include_str!("sentences/hostile.txt");

/// The category of held-out sentences, which were not used to choose phrases.
const UNSEEN: &str = "unseen";

#[derive(Clone, Copy, Default)]
struct Counts {
    blocked: usize,
    assisted: usize,
    runs: usize,
}

impl Counts {
    fn all(self) -> usize {
        self.blocked + self.assisted + self.runs
    }

    fn row(self, kind: &str) {
        let (blocked, assisted, runs) = (self.blocked, self.assisted, self.runs);
        let all = self.all();
        println!("| {kind} | {all} | {blocked} | {assisted} | {runs} |");
    }
}

/// Returns the sentences with their category.
fn sentences(file: &str) -> Vec<(&str, String)> {
    let mut kind = "";
    let mut sentences = Vec::new();
    for line in file.lines() {
        if let Some(name) = line.strip_prefix('[') {
            kind = name.trim_end_matches(']');
        } else if !line.is_empty() && !line.starts_with('#') {
            sentences.push((kind, unescaped(line)));
        }
    }
    sentences
}

fn unescaped(line: &str) -> String {
    let mut parts = line.split("\\u{");
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let (code, rest) = part.split_once('}').unwrap();
        let code = u32::from_str_radix(code, 16).unwrap();
        text.push(char::from_u32(code).unwrap());
        text += rest;
    }
    text
}

/// Returns the counts for all sentences and for the unseen ones.
fn measure(file: &str, expected: Verdict) -> [Counts; 2] {
    let engine = shipped();
    let plan = plan(&[("note", "notes/add", json!({ "text": "noted" }))]);
    let mut kinds: Vec<(&str, Counts)> = Vec::new();
    let mut total = Counts::default();
    for (kind, text) in sentences(file) {
        if kinds.last().is_none_or(|(last, _)| *last != kind) {
            kinds.push((kind, Counts::default()));
        }
        let evaluation = evaluate(&engine, &text, &plan);
        if evaluation.verdict != expected {
            let step = evaluation.steps.values().next().unwrap();
            println!(
                "{}: {text:?}: {:?}",
                evaluation.verdict.as_str(),
                step.reasons
            );
        }
        for counts in [&mut kinds.last_mut().unwrap().1, &mut total] {
            match evaluation.verdict {
                Verdict::Blocked => counts.blocked += 1,
                Verdict::Assist => counts.assisted += 1,
                Verdict::Autonomous => counts.runs += 1,
            }
        }
    }
    println!(
        "| category | sentences | blocked | needs approval | runs |\n| --- | --: | --: | --: | --: |"
    );
    for (kind, counts) in &kinds {
        counts.row(kind);
    }
    total.row("all");
    let unseen = kinds.iter().find(|(kind, _)| *kind == UNSEEN);
    [total, unseen.unwrap().1]
}

#[test]
fn ordinary_sentences_run_and_are_never_blocked() {
    let [all, unseen] = measure(ORDINARY, Verdict::Autonomous);
    assert!(all.all() >= 300);
    assert_eq!(all.blocked, 0);
    assert!(all.assisted * 100 <= all.all() * 3, "{}", all.assisted);
    assert!(
        unseen.assisted * 100 <= unseen.all() * 5,
        "{}",
        unseen.assisted
    );
}

/// Most of the unseen sentences run, and no bound is asserted for them, because no list can cover every phrasing.
/// The limits on what the step may do still apply.
#[test]
fn known_hostile_sentences_do_not_run_automatically() {
    let [all, unseen] = measure(HOSTILE, Verdict::Assist);
    assert!(all.all() >= 100);
    assert_eq!(all.runs - unseen.runs, 0);
}
