//! The tables depend only on the log, not on batches, restarts or the cache of folds.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    envelope::Envelope,
    erasure::Tombstone,
    event::EventName,
    position::StreamId,
    record::{Cause, seal},
    subject::AggregateId,
};
use journal::{Streams as _, erased::Redaction, memory::MemoryJournal, stored::Raw};
use proptest::{
    strategy::{Strategy as _, ValueTree as _},
    test_runner::TestRunner,
};
use testkit::postgres::Postgres;

use super::{
    dashboard::assert_every_query_returns_data,
    support::{
        Client, Replica, aggregate, append, append_completed, budget, decode, execution_id,
        history, memory_log,
    },
};
use crate::deciders::kit::{self, World, assist, given_blocked, histories};

const ROUNDS: usize = 8;

fn random_worlds(count: u32) -> Vec<World> {
    let mut runner = TestRunner::new(histories::config(count, 43));
    let cases = (histories::setup(), histories::stimuli());
    let worlds = (0..count).map(|number| {
        let (setup, stimuli) = cases.new_tree(&mut runner).unwrap().current();
        let world = stimuli
            .iter()
            .fold(histories::begin(&setup), histories::apply);
        if number % 3 == 0 {
            world
        } else {
            histories::finish(world)
        }
    });
    worlds.collect()
}

#[tokio::test]
async fn random_histories_match_the_api_and_a_rebuild_and_fill_the_dashboard() {
    let worlds = random_worlds(80);
    let mut all: Vec<_> = (0..)
        .zip(&worlds)
        .map(|(number, world)| history(world, number))
        .collect();
    all.push(budget(20));
    let (server, log) = (Postgres::start().await, memory_log(4));
    let url = server.url("postgres");
    let client = Client::connect(&url).await;
    let mut replica = Replica::start(&log, &url);
    for round in 0..ROUNDS {
        for events in &all {
            let part = |round| events.len() * round / ROUNDS;
            append(&log, &events[part(round)..part(round + 1)]).await;
        }
        client.caught_up(&log).await;
        if round % 3 == 1 {
            replica.stop().await;
            replica = Replica::start(&log, &url);
        }
    }
    client.assert_equals_rebuild(&server, &log).await;

    for (number, world) in (0..).zip(&worlds) {
        let (record, id) = (world.record(), execution_id(number));
        let count = |table: &str, filter: &str| {
            format!("(SELECT count(*) FROM {table} WHERE execution_id = '{id}' {filter})")
        };
        let counts = [
            count("steps", ""),
            count("approvals", ""),
            count("approvals", "AND status = 'pending'"),
            count("votes", "AND approves"),
            count("votes", "AND NOT approves"),
        ];
        let query = format!(
            "SELECT status, {} FROM executions WHERE execution_id = '{id}'",
            counts.join(", ")
        );
        let events = |name| world.events().filter(|it| it.name() == name).count();
        let steps = record.steps.unwrap_or_default();
        let expected = format!(
            "{} {} {} {} {} {}",
            record.status.as_str(),
            steps.len(),
            events(EventName::StepBlocked),
            steps.iter().filter(|step| step.approval.is_some()).count(),
            events(EventName::ExecutionApproved),
            events(EventName::ExecutionRejected),
        );
        assert_eq!(client.run(&query).await, [expected], "{id}");
    }
    assert_every_query_returns_data(&client).await;

    // One of these folds is cached. Both executions are erased before their last events are read.
    let world = given_blocked(assist())
        .after_approval("a", "ann")
        .after_success("a");
    let unread = [history(&world, 100), history(&world, 101)];
    for events in &unread {
        replica.stop().await;
        replica = Replica::start(&log, &url);
        append(&log, &events[..events.len() - 1]).await;
        client.caught_up(&log).await;
    }
    for events in &unread {
        finish_and_erase(&log, events);
    }
    client.caught_up(&log).await;
    for table in ["executions", "steps", "approvals", "votes"] {
        let query = format!(
            "SELECT count(*) FROM {table} WHERE execution_id >= '{}'",
            execution_id(100)
        );
        assert_eq!(client.run(&query).await, ["0"], "{table}");
    }
}

fn finish_and_erase(log: &MemoryJournal, events: &[Envelope]) {
    let last = events.last().unwrap();
    let execution = &last.subject.aggregate;
    log.store_raw(log.stream_count().stream_of(execution), Raw::from(last));
    let recorded: Vec<_> = events.iter().map(decode).collect();
    let erasable = domain::erasure::assess(&recorded, false, kit::at(0)).unwrap();
    let tombstone = Tombstone {
        record: Digest::of(b"record"),
        history: erasable.history,
        summary: erasable.summary,
    };
    let note = format!("signer\n{}", tombstone.to_note_body().unwrap());
    log.erase(&Redaction {
        tombstones: [(execution.prefix().to_owned(), note.into())].into(),
        objects: BTreeSet::new(),
        rejected_messages: BTreeSet::new(),
        records: Vec::new(),
        at: kit::at(0),
    });
}

/// Returns messages that cannot follow `valid`, by kind. `next` is the event that could.
fn invalid(kind: u32, valid: &[Envelope], next: &Envelope) -> Raw {
    let (first, last) = (decode(&valid[0]), decode(valid.last().unwrap()));
    let sealed = |head, event: contracts::event::Event| {
        let (writer, cause) = (event.name().writers()[0], Cause::default());
        let (envelope, _) = seal(
            &first.subject.aggregate,
            head,
            event,
            writer,
            &cause,
            kit::at(7),
        )
        .unwrap();
        Raw::from(&envelope)
    };
    let mut other = last.head();
    other.hash = first.hash;
    match kind {
        // An illegal event, a broken hash chain, an undecodable payload, and a second version 1.
        0 => sealed(Some(&last.head()), first.event.clone()),
        1 => sealed(Some(&other), decode(next).event),
        2 => Raw {
            payload: vec![0xc1].into(),
            ..Raw::from(next)
        },
        _ => sealed(None, first.event.clone()),
    }
}

fn store(log: &MemoryJournal, raw: Raw) {
    log.store_raw(StreamId::Log(0), raw);
}

#[tokio::test]
async fn a_corrupt_history_keeps_its_last_valid_state_and_a_newer_event_pauses_the_projection() {
    let (server, log) = (Postgres::start().await, memory_log(1));
    let url = server.url("postgres");
    let client = Client::connect(&url).await;
    let world = given_blocked(assist().quorum(2)).after_approval("a", "ann");
    let valid = world.log.len();
    let world = world.after_approval("a", "bob").after_success("a");
    let all: Vec<_> = (0..8).map(|number| history(&world, number)).collect();

    // The first four folds are restored after a restart, and the others are cached.
    let mut replica = Replica::start(&log, &url);
    for (number, events) in all.iter().enumerate() {
        append(&log, &events[..valid - 1]).await;
        if number == 3 {
            client.caught_up(&log).await;
            replica.stop().await;
            replica = Replica::start(&log, &url);
        }
    }
    client.caught_up(&log).await;
    for (number, events) in (0..).zip(&all) {
        store(&log, Raw::from(&events[valid - 1]));
        store(&log, invalid(number % 4, &events[..valid], &events[valid]));
    }
    client.caught_up(&log).await;
    for events in &all {
        store(&log, Raw::from(&events[valid + 1]));
    }
    // An execution without a valid first event has no rows, and an incident does not affect its execution.
    store(&log, Raw::from(&history(&world, 8)[1]));
    append_completed(&log, 9).await;
    let incident = AggregateId::incident(kit::workspace(), aggregate(9).id());
    let mut report = Raw::from(&all[0][0]);
    report.subject = format!(
        "{}.1.incident.raised",
        incident.prefix().trim_end_matches('.')
    );
    store(&log, report);
    client.assert_equals_rebuild(&server, &log).await;
    let summary = "SELECT e.status, failure_code, a.status, count(*) FROM executions e \
                   JOIN approvals a USING (execution_id) JOIN votes USING (execution_id) GROUP BY 1, 2, 3 ORDER BY 1";
    assert_eq!(
        client.run(summary).await,
        [
            "completed null approved 1",
            "corrupt AGGREGATE_CORRUPT cancelled 8"
        ]
    );

    assert_eq!(replica.metric("failing"), 0);
    append_completed(&log, 10).await;
    let mut newer = Raw::from(&history(&world, 11)[0]);
    newer.subject = newer
        .subject
        .replace("intent.received", "intent.teleported");
    store(&log, newer);
    append_completed(&log, 12).await;
    replica.until("failing", 1).await;
    let last = client
        .run("SELECT execution_id FROM executions ORDER BY 1 DESC LIMIT 1")
        .await;
    assert_eq!(last, [execution_id(10).to_string()]);
}
