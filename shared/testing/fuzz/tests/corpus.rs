//! Tests the properties of every parser on the committed inputs and on seeded mutations of them.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

use std::{
    collections::BTreeSet,
    fs,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::PathBuf,
    thread,
};

use fuzz::{
    Reached, TARGETS, Target,
    mutation::{Seed, mutated},
};

/// An arbitrary value.
const SEED: u64 = 11;

/// The size limit for the whole corpus. People read the inputs, and the repository keeps them permanently.
const CORPUS_BYTES_MAX: usize = 1_000_000;

fn corpus() -> PathBuf {
    PathBuf::from("corpus")
}

/// Returns a target's inputs, sorted by name.
fn inputs(target: &Target) -> Vec<(String, Vec<u8>)> {
    let folder = corpus().join(target.name);
    let files = fs::read_dir(&folder)
        .unwrap_or_else(|error| panic!("`{}` has no inputs: {error}", target.name));
    let mut inputs: Vec<_> = files
        .map(|file| {
            let path = file.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            (name, fs::read(&path).unwrap())
        })
        .collect();
    inputs.sort();
    inputs
}

/// Returns the path of the file that holds the input under test. If an input crashes the process or hangs, you can
/// find it there. Each test has its own file, because the tests run concurrently.
fn last_input(test: &str, target: &Target) -> PathBuf {
    std::env::current_exe()
        .unwrap()
        .with_file_name(format!("fuzz-{test}-{}", target.name))
}

fn holds(test: &str, target: &Target, what: &str, input: &[u8]) -> Reached {
    let kept = last_input(test, target);
    fs::write(&kept, input).unwrap();
    let held = catch_unwind(AssertUnwindSafe(|| (target.holds)(input)));
    held.unwrap_or_else(|panic| {
        eprintln!(
            "target `{}` failed on {what}; the input is in {}: copy it to {} to keep it, and run cargo test -p fuzz",
            target.name,
            kept.display(),
            corpus().join(target.name).display()
        );
        resume_unwind(panic)
    })
}

/// Runs all targets concurrently, because most are fast and one is slow.
fn each(tried: impl Fn(&Target) + Sync) {
    thread::scope(|scope| {
        for target in &TARGETS {
            let tried = &tried;
            let name = target.name.to_owned();
            thread::Builder::new()
                .name(name)
                .spawn_scoped(scope, move || tried(target))
                .unwrap();
        }
    });
}

fn mutations(test: &str, target: &Target, count: usize) {
    let inputs = inputs(target);
    let mut seed = Seed::new(SEED);
    for number in 0..count {
        let (name, input) = &inputs[number % inputs.len()];
        let (_, other) = &inputs[seed.below(inputs.len())];
        let what = format!("mutation {number} (of {name}, seed {SEED})");
        holds(test, target, &what, &mutated(input, other, &mut seed));
    }
}

/// Each property needs at least one input that exercises it. Otherwise the property would also hold for a parser
/// that rejects everything.
#[test]
fn the_corpus_satisfies_and_exercises_every_property() {
    each(|target| {
        let mut reached = Reached::new();
        for (name, input) in inputs(target) {
            reached.extend(holds("committed", target, &name, &input));
        }
        let properties: Reached = target.properties.iter().copied().collect();
        assert_eq!(reached, properties, "target `{}`", target.name);
    });
}

#[test]
fn seeded_mutations_satisfy_every_property() {
    each(|target| mutations("mutated", target, target.mutations));
}

/// Run with `cargo test -p fuzz -- --ignored`; `--release` makes it faster.
#[test]
#[ignore = "takes minutes"]
fn a_hundred_times_as_many_mutations_satisfy_every_property() {
    each(|target| mutations("long", target, target.mutations * 100));
}

#[test]
fn every_target_has_a_corpus_directory_and_the_corpus_stays_small() {
    let folders: BTreeSet<_> = fs::read_dir(corpus())
        .unwrap()
        .map(|folder| folder.unwrap().file_name().into_string().unwrap())
        .collect();
    let names = TARGETS.map(|target| target.name.to_owned());
    assert_eq!(folders, names.into());
    let bytes = |target: &Target| inputs(target).iter().map(|(_, it)| it.len()).sum::<usize>();
    let total: usize = TARGETS.iter().map(bytes).sum();
    assert!(total < CORPUS_BYTES_MAX, "{total} bytes");
}
