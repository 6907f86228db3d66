//! Replay reports each modification of an export at the modified line or event, and nowhere else.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::subject::AggregateId;
use replay::{
    ReplayError,
    export::{Line, file::FileError},
    report::{Difference, DifferenceKind},
};

use crate::{
    cases,
    copies::{Copy, header, replay_file, subject},
    deciders::World,
};

type Change = fn(&mut Line);

async fn refund() -> Copy {
    let mut world = World::new(1).await;
    cases::refund(&mut world, "a").await;
    world.export().await
}

/// Returns the differences that replay finds, or the number of the line that it cannot read.
async fn found(text: &str) -> Result<Vec<Difference>, u64> {
    match replay_file(text).await {
        Ok(report) => Ok(report.differences),
        Err(ReplayError::File(FileError::Line { line, .. })) => Err(line),
        Err(error) => panic!("{error:?}"),
    }
}

/// Returns the locations of the differences that report an event as modified or missing.
fn blamed(differences: &[Difference]) -> Vec<(String, u64)> {
    use DifferenceKind::{Chain, Id, Missing, Unreadable, Version};
    let blaming = differences
        .iter()
        .filter(|it| matches!(it.what, Unreadable | Missing | Version | Chain | Id));
    blaming
        .map(|it| (it.place.stream.clone(), it.place.sequence))
        .collect()
}

/// Changes one character of a header, if the line has it.
fn flip(line: &mut Line, name: &str) {
    if let Some(value) = header(line, name) {
        let at = value.len() - 2;
        let other = if &value[at..=at] == "0" { "1" } else { "0" };
        value.replace_range(at..=at, other);
    }
}

const WITHIN: [Change; 5] = [
    |line| {
        let mut payload = STANDARD.decode(&line.payload).unwrap();
        *payload.last_mut().unwrap() ^= 1;
        line.payload = STANDARD.encode(payload);
    },
    |line| flip(line, "ce-prevhash"),
    |line| flip(line, "ce-id"),
    |line| flip(line, "traceparent"),
    |line| flip(line, "ce-time"),
];

#[tokio::test]
async fn a_modified_event_is_reported_instead_of_its_successor() {
    let copy = refund().await;
    let aggregate = |line: &Line| -> AggregateId { subject(line).aggregate };
    for (old, copy) in [(false, copy.clone()), (true, copy.without_checks())] {
        for (index, line) in copy.lines.iter().enumerate() {
            let follow = copy.lines[index + 1..].iter();
            let follow = follow.filter(|it| aggregate(it) == aggregate(line)).count();
            for (number, change) in WITHIN.iter().enumerate() {
                let mut changed = copy.clone();
                change(&mut changed.lines[index]);
                // The last event of a history is protected only by its line's `check`, which old exports lack.
                if changed.lines[index] == *line || old && follow == 0 {
                    continue;
                }
                let place = (line.stream.clone(), line.sequence);
                let differences = found(&changed.text()).await.unwrap();
                let blamed = blamed(&differences);
                let context = format!("{number} of {place:?}, old {old}: {differences:#?}");
                assert!(!blamed.is_empty(), "{context}");
                assert!(blamed.iter().all(|it| *it == place), "{context}");
            }
        }
    }
}

#[tokio::test]
async fn a_line_with_a_wrong_stream_or_sequence_is_reported() {
    let copy = refund().await;
    let changes: [Change; 5] = [
        |line| line.sequence += 1,
        |line| line.sequence += 100,
        |line| line.sequence = line.sequence.saturating_sub(2),
        |line| {
            let is_catalogue = line.stream.ends_with("CATALOGUE");
            let other = if is_catalogue { "00" } else { "CATALOGUE" };
            line.stream = format!("CONTROL_PLANE_{other}");
        },
        |line| line.stream = "CONTROL_PLANE_0x".to_owned(),
    ];
    for (index, original) in copy.lines.iter().enumerate() {
        for (number, change) in changes.iter().enumerate() {
            let mut other = copy.clone();
            change(&mut other.lines[index]);
            let line = found(&other.text()).await;
            assert_eq!(line, Err(index as u64 + 2), "{number}: {original:?}");
        }
    }
}

#[tokio::test]
async fn a_modified_subject_is_reported_at_its_position() {
    let copy = refund().await.without_checks();
    let lines = copy.lines.iter().enumerate();
    let of_execution = lines.filter(|(_, line)| line.stream == "CONTROL_PLANE_00");
    for (index, line) in of_execution {
        let mut changed = copy.clone();
        let version = subject(line).version;
        let (old, new) = (format!(".{version}."), format!(".{}.", version + 40));
        changed.lines[index].subject = line.subject.replace(&old, &new);
        let differences = found(&changed.text()).await.unwrap();
        let first = &differences[0];
        assert_eq!(first.place.sequence, line.sequence, "{differences:#?}");
        assert_eq!(first.what, DifferenceKind::Id, "{differences:#?}");
        // The event is also reported as missing at its original version.
        let lacking = differences
            .iter()
            .filter(|it| it.what == DifferenceKind::Version);
        let lacking: Vec<u64> = lacking.map(|it| it.place.version).collect();
        let is_last = index + 1 == copy.lines.len();
        assert_eq!(lacking, if is_last { vec![] } else { vec![version] });
    }
}

#[tokio::test]
async fn missing_moved_and_inserted_lines_are_reported() {
    let copy = refund().await;
    let last = copy.lines.len() - 1;
    let catalogue = copy.lines.iter();
    let catalogue = catalogue.filter(|line| line.stream.ends_with("CATALOGUE"));
    for index in catalogue.count()..last {
        let mut shorter = copy.clone();
        let gone = shorter.lines.remove(index);
        let differences = found(&shorter.text()).await.unwrap();
        let missing = &differences[0];
        assert_eq!(missing.what, DifferenceKind::Missing);
        assert_eq!(missing.place.sequence, gone.sequence);
        assert_eq!(differences[1].what, DifferenceKind::Version);
        assert_eq!(differences[1].place.version, subject(&gone).version);

        let mut swapped = copy.clone();
        swapped.lines.swap(index, index + 1);
        assert_eq!(found(&swapped.text()).await, Err(index as u64 + 2));

        let mut twice = copy.clone();
        twice.lines.insert(index + 1, copy.lines[index].clone());
        assert_eq!(found(&twice.text()).await, Err(index as u64 + 3));
    }
}

/// Editors and shells save files with different encodings and line endings.
#[tokio::test]
async fn an_export_is_readable_in_common_encodings_and_line_endings() {
    let copy = refund().await;
    let text = copy.text();
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let units: Vec<u16> = marked.encode_utf16().collect();
    let forms: [Vec<u8>; 5] = [
        text.trim_end().into(),
        format!("{text}\n\n").into(),
        marked.clone().into(),
        units.iter().flat_map(|unit| unit.to_le_bytes()).collect(),
        units.iter().flat_map(|unit| unit.to_be_bytes()).collect(),
    ];
    for form in forms {
        let report = replay_file(form).await.unwrap();
        assert_eq!(report.exit_code(), 0, "{report}");
        assert_eq!(report.summary.events, copy.lines.len() as u64);
    }
}

#[tokio::test]
async fn a_truncated_or_corrupt_line_is_reported() {
    let text = refund().await.text();
    let lines: Vec<&str> = text.lines().collect();
    for index in 1..lines.len() {
        let before: usize = lines[..index].iter().map(|line| line.len() + 1).sum();
        let cut = &text[..before + lines[index].len() / 2];
        assert_eq!(found(cut).await, Err(index as u64 + 1));
        let mut renamed: Vec<String> = lines.iter().map(|&line| line.to_owned()).collect();
        renamed[index] = renamed[index].replace("\"subject\"", "\"subjekt\"");
        assert_eq!(found(&renamed.join("\n")).await, Err(index as u64 + 1));
    }
}
