//! Online erasures are applied in place and leave no bytes, and the erasure search skips what cannot match.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use contracts::{
    canonical::Digest,
    erasure::{ErasedSummary, HistoryDigest, Tombstone},
    event::{Event, EventName, Service},
    events::RULES_VERSION,
    ids::{ExecutionId, WorkspaceId},
    plan::{Mode, Start},
    position::Positions,
    record::RecordedEvent,
    subject::AggregateId,
    time::Timestamp,
};
use host::{clock::System, process::Host};
use journal::{
    Streams as _,
    erased::{PendingErasure, Stub},
    stored::Raw,
};
use projector::{
    database::{
        Database,
        read::{Reader, events::EventFilter},
        write,
    },
    projection::Projection,
};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, SqliteConnection};
use testkit::{fixtures::seal_all, time::poll};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    in_process::{AUDITOR, Caller, PRIVACY_OFFICER, World},
    incidents,
    queries::{column, connect},
    story::{actor, echo, submission, workspace},
};

const PERSONAL: &str = "zq7personal";
const TASK: &str = "0198f3b1-0000-7000-8000-000000000001";

/// Observes and stops a projection that the test itself polls.
struct Control {
    positions: watch::Receiver<Positions>,
    scrubbed: watch::Receiver<u64>,
    shutdown: CancellationToken,
    reader: Reader,
}

impl Control {
    async fn until_scrubbed(&mut self, world: &World) {
        let end = world.story.end().await;
        let record = world.story.catalogue_end().await;
        self.positions.wait_for(|it| it.covers(&end)).await.unwrap();
        self.scrubbed.wait_for(|it| *it >= record).await.unwrap();
    }
}

async fn open(path: &Path) -> Database {
    Database::open(&format!("sqlite://{}", path.display()))
        .await
        .unwrap()
}

async fn start(world: &World, path: &Path) -> (Projection, Control) {
    let Database { writer, readers } = open(path).await;
    let shutdown = CancellationToken::new();
    let journal = Arc::new(world.journal.clone());
    let reader = Reader::new(readers, journal.clone());
    let host = Host::new(
        Service::Projector,
        journal,
        Arc::new(System),
        Duration::from_secs(2),
        shutdown.clone(),
    );
    let started = Projection::start(Arc::new(host), writer, Arc::default(), Arc::default());
    let (projection, positions) = started.await.unwrap();
    let scrubbed = projection.scrubbed();
    (
        projection,
        Control {
            positions,
            scrubbed,
            shutdown,
            reader,
        },
    )
}

async fn catch_up(world: &World, path: &Path) {
    let (projection, mut control) = start(world, path).await;
    let running = tokio::spawn(projection.run());
    control.until_scrubbed(world).await;
    control.shutdown.cancel();
    running.await.unwrap().unwrap();
}

fn now() -> Timestamp {
    Timestamp::from_millis(1_760_000_900_000)
}

fn event(name: EventName, mut fields: Value) -> Event {
    fields["rules"] = RULES_VERSION.into();
    Event::from_json(name, fields).unwrap()
}

/// Returns an execution that waits for an approval.
async fn personal_execution(world: &World) -> ExecutionId {
    let mut steps = echo();
    steps[0]["with"]["message"] = PERSONAL.into();
    let mut personal = submission(Start::Auto, Mode::Assist, &steps);
    personal.text = format!("write to {PERSONAL}");
    world.story.submitted_as(&personal).await
}

/// Returns one history of each erasable kind.
async fn personal_histories(world: &World) -> Vec<AggregateId> {
    let story = &world.story;
    let id = personal_execution(world).await;
    story.approve(id, "say").await;
    story.finish(id).await;
    incidents::store(story, &id.to_string(), PERSONAL, false, 1000).await;
    let task = AggregateId::task(workspace(), TASK.parse().unwrap());
    let opened = json!({
        "taskId": TASK, "by": actor("host", &[]), "agentId": "agent", "request": PERSONAL, "endUser": "42",
        "tokenHash": Digest::of(b"token"), "openedAt": now(), "expiresAt": now(),
    });
    story
        .append(&task, None, vec![event(EventName::TaskOpened, opened)])
        .await;
    let schedule = AggregateId::schedule(workspace(), &"daily".parse().unwrap());
    let created = json!({
        "scheduleId": "daily", "cron": "0 3 * * *", "timeZone": "UTC", "text": PERSONAL, "start": Start::Auto,
        "mode": Mode::Assist, "overlap": "skip", "catchUpMs": 0, "by": actor("host", &[]), "createdAt": now(),
    });
    story
        .append(
            &schedule,
            None,
            vec![event(EventName::ScheduleCreated, created)],
        )
        .await;
    vec![
        story.aggregate(id),
        AggregateId::incident(workspace(), &id.to_string()),
        task,
        schedule,
    ]
}

async fn hide(world: &World, histories: &[AggregateId]) {
    let records = AggregateId::erasures(workspace());
    let head = world
        .story
        .history(&records)
        .await
        .last()
        .map(RecordedEvent::head);
    let fields = json!({
        "erasedBy": "root", "reason": "request", "executions": 0, "tasks": 0, "tombstones": histories.len(),
        "signer": "", "erasedAt": now(), "deleteBy": now(),
    });
    let sealed = seal_all(
        &records,
        head,
        [(event(EventName::ErasureRecorded, fields), now())],
    );
    let (envelope, record) = sealed.into_iter().next().unwrap();
    let mut tombstones = BTreeMap::new();
    for history in histories {
        let blank = ErasedSummary {
            created_at: now(),
            updated_at: now(),
            requester: None,
            execution: None,
        };
        let assessed = domain::erasure::assess(&world.story.history(history).await, true, now());
        let tombstone = Tombstone {
            record: record.hash,
            history: HistoryDigest::default(),
            summary: assessed.map_or(blank, |it| it.summary),
        };
        let note = format!("signer\n{}", tombstone.to_note_body().unwrap());
        tombstones.insert(history.prefix().to_owned(), note.into());
    }
    let erasure = PendingErasure {
        record: record.hash,
        subject: record.subject.text(),
        at: now(),
        tombstones,
        rejected_messages: BTreeSet::new(),
    };
    world.journal.hide(erasure, Raw::from(&envelope));
}

/// Appends padding to the stream of a history.
fn pad(world: &World, history: &AggregateId, count: usize) {
    let task = AggregateId::task(WorkspaceId::global(), TASK.parse().unwrap());
    let subject = format!("{}.2.task.declared", task.prefix());
    let padding = Raw::new_stub(subject, Stub::padding_hash(), &Bytes::new());
    assert!(padding.stub().unwrap().is_padding());
    let stream = world.journal.stream_count().stream_of(history);
    for _ in 0..count {
        world.journal.store_raw(stream, padding.clone());
    }
}

fn files_contain(database: &Path, text: &str) -> bool {
    ["db", "db-wal"].iter().any(|extension| {
        let bytes = std::fs::read(database.with_extension(extension)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).contains(text)
    })
}

async fn sql(connection: &mut SqliteConnection, query: &str) -> Vec<String> {
    let rows = sqlx::query_scalar(AssertSqlSafe(query.to_owned()))
        .fetch_all(connection)
        .await;
    rows.unwrap_or_else(|error| panic!("{query}: {error}"))
}

async fn assert_intact(connection: &mut SqliteConnection) {
    assert_eq!(sql(connection, "PRAGMA integrity_check").await, ["ok"]);
    for index in ["texts", "search_terms"] {
        sql(
            connection,
            &format!("INSERT INTO {index} ({index}, rank) VALUES ('integrity-check', 1)"),
        )
        .await;
    }
}

/// Returns the rows of all tables, without what depends on the order and the size of batches.
async fn dump(database: &Path) -> BTreeMap<String, Vec<String>> {
    let connection = &mut connect(database).await;
    assert_intact(connection).await;
    let tables =
        "SELECT name FROM pragma_table_list WHERE type <> 'shadow' AND name NOT LIKE '%sql%'";
    let mut rows = BTreeMap::new();
    for table in sql(connection, tables).await {
        let columns = format!(
            "SELECT 'quote(' || name || ')' FROM pragma_table_info('{table}') WHERE name NOT IN ('ordinal', 'place')"
        );
        let columns = sql(connection, &columns).await.join(" || ' ' || ");
        let condition = if table == "statistics" {
            "high OR low"
        } else {
            "TRUE"
        };
        let query = format!("SELECT {columns} FROM {table} WHERE {condition} ORDER BY 1");
        rows.insert(table, sql(connection, &query).await);
    }
    rows
}

async fn assert_equals_rebuild(world: &World) {
    assert!(!files_contain(&world.database(), PERSONAL));
    let rebuilt = world.directory.path().join("rebuilt.db");
    catch_up(world, &rebuilt).await;
    let actual = dump(&world.database()).await;
    assert_eq!(actual["incidents"], [""; 0]);
    for (table, expected) in dump(&rebuilt).await {
        assert_eq!(actual[&table], expected, "{table}");
    }
}

#[tokio::test]
async fn an_erasure_removes_what_is_stored_in_flight_or_read_ahead() {
    let world = World::with_policy().await;
    let story = &world.story;
    story.approved(&echo()).await;
    let mut erased = personal_histories(&world).await;
    erased.push(story.aggregate(story.long(66).await.id));
    let waiting = personal_execution(&world).await;
    erased.push(story.aggregate(waiting));
    catch_up(&world, &world.database()).await;
    assert!(files_contain(&world.database(), PERSONAL));

    // The first batch must load the earlier events of `waiting`, and the second one is read meanwhile.
    story.approve(waiting, "say").await;
    let (projection, mut control) = start(&world, &world.database()).await;
    let mut running = Box::pin(projection.run());
    assert!(futures::poll!(&mut running).is_pending());
    erased.push(story.aggregate(personal_execution(&world).await));
    assert!(futures::poll!(&mut running).is_pending());
    story.finish(waiting).await;
    hide(&world, &erased).await;
    pad(&world, &erased[0], 3);

    let filter = EventFilter {
        workspace: workspace(),
        events: BTreeSet::from([EventName::IntentReceived]),
        aggregate: None,
        statuses: None,
    };
    let cursor = control
        .reader
        .cursor_after(&Positions::start())
        .await
        .unwrap();
    let page = control.reader.events(&filter, cursor).await.unwrap();
    assert_eq!(page.events.len(), 1, "a query skips what is hidden");

    tokio::spawn(running);
    control.until_scrubbed(&world).await;
    assert_equals_rebuild(&world).await;
}

#[tokio::test]
async fn an_interrupted_erasure_resumes_even_if_it_is_no_longer_listed() {
    let world = World::with_policy().await;
    let mut erased = personal_histories(&world).await;
    for _ in 0..40 {
        let (id, _) = world.story.received(Mode::Assist, &echo()).await;
        erased.push(world.story.aggregate(id));
    }
    catch_up(&world, &world.database()).await;
    hide(&world, &erased).await;
    let end = world.story.end().await;
    {
        let (projection, mut control) = start(&world, &world.database()).await;
        let running = pin!(projection.run());
        tokio::select! {
            biased;
            _ = control.positions.wait_for(|it| it.covers(&end)) => {}
            stopped = running => panic!("{stopped:?}"),
        }
        assert!(*control.scrubbed.borrow() < world.story.catalogue_end().await);
    }
    world.journal.sweep();
    catch_up(&world, &world.database()).await;
    assert_equals_rebuild(&world).await;
}

#[tokio::test]
async fn a_read_model_that_missed_an_erasure_stops_without_an_incident_and_is_rebuilt() {
    let world = World::with_policy().await;
    let id = personal_execution(&world).await;
    catch_up(&world, &world.database()).await;
    world.story.cancel(id).await;
    hide(&world, &[world.story.aggregate(id)]).await;
    world.journal.sweep();
    let (projection, _control) = start(&world, &world.database()).await;
    let error = Box::pin(projection.run()).await.unwrap_err();
    assert!(format!("{error:#}").contains("contains erased data"));
    let (projector, caller) = world.projector_for(AUDITOR).await;
    assert_eq!(caller.list(&world.story).await["total"], 0);
    projector.stop().await;
    assert_equals_rebuild(&world).await;
}

/// `secure_delete` alone leaves some of these rows, because they move as their neighbors grow.
#[tokio::test]
async fn scrubbing_removes_moved_rows_and_index_keys_once_readers_finish() {
    let world = World::new();
    let Database {
        mut writer,
        readers,
    } = open(&world.database()).await;
    for statement in [
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) \
         INSERT INTO executions (workspace, id, version, status, waiting, waits, created_at, updated_at, text_folded, text) \
         SELECT 'acme', i, 1, 'completed', 0, 0, 0, 0, '', (i / 8) || iif(i % 8, 'zq7personal', 'zzkept') || i FROM n",
        "INSERT INTO search_terms (rowid, inputs) SELECT place, text FROM executions",
        "UPDATE executions SET plan_hash = hex(zeroblob(place * place % 97)) WHERE place % 3 = 0",
        "UPDATE executions SET mode = hex(zeroblob(place * place % 211)) WHERE place % 8 = 0",
        "DELETE FROM executions WHERE place % 8",
    ] {
        sql(&mut writer.connection, statement).await;
    }
    let mut snapshot = readers.begin().await.unwrap();
    let keys = "SELECT hex(term) FROM search_terms_idx WHERE instr(term, 'zq7personal')";
    assert_ne!(sql(&mut snapshot, keys).await, [""; 0]);
    let mut write = write::begin(&mut writer.connection).await.unwrap();
    write.remove_deleted_words().await.unwrap();
    write.commit().await.unwrap();
    assert!(!writer.scrub().await.unwrap());
    snapshot.rollback().await.unwrap();
    assert!(writer.scrub().await.unwrap());
    assert!(!files_contain(&world.database(), PERSONAL));

    assert_intact(&mut writer.connection).await;
    let found = "SELECT id FROM executions CROSS JOIN search_terms WHERE search_terms MATCH executions.text";
    assert_eq!(sql(&mut writer.connection, found).await.len(), 375);
    sql(
        &mut writer.connection,
        "UPDATE executions SET updated_at = 1, version = 0",
    )
    .await;
    assert!(!files_contain(&world.database(), PERSONAL));
}

async fn search(caller: &Caller, value: &str) -> Vec<String> {
    let input = &mut json!({ "containing": [value] });
    let pages = caller.pages("controlPlane.erasure.preview", input).await;
    pages.iter().flat_map(|it| column(it, "id")).collect()
}

#[tokio::test]
async fn a_search_keeps_filters_until_their_events_are_erased() {
    let world = World::with_policy().await;
    let erased = personal_histories(&world).await;
    let execution = format!("execution:{}", erased[0].id());
    let task = format!("task:{TASK}");
    pad(&world, &erased[0], 1024);
    let (projector, caller) = world.projector_for(PRIVACY_OFFICER).await;
    caller.list(&world.story).await;
    let all = [execution.as_str(), &task, "schedule:daily"];
    assert_eq!(search(&caller, PERSONAL).await, all);
    let database = &mut connect(&world.database()).await;
    let filters = "SELECT stream FROM search_filters";
    poll("the filter", async || {
        sql(&mut connect(&world.database()).await, filters)
            .await
            .len()
            == 1
    })
    .await;
    assert_eq!(search(&caller, PERSONAL).await, all);
    assert_eq!(search(&caller, "42").await, [task.as_str()]);
    assert_eq!(search(&caller, "Sam").await, [execution.as_str()]);

    // An empty filter shows that its range is not read, unless it has another key.
    sql(database, "UPDATE search_filters SET bits = zeroblob(8)").await;
    assert_eq!(search(&caller, "Sam").await, [""; 0]);
    sql(database, "UPDATE search_filters SET key_id = 0").await;
    assert_eq!(search(&caller, "Sam").await, [execution.as_str()]);

    let waiting = personal_execution(&world).await;
    let mut feed = projector.caller(AUDITOR).events(waiting).await;
    feed.some(world.story.events(waiting).await.len()).await;
    hide(&world, &erased).await;
    hide(&world, &[world.story.aggregate(waiting)]).await;
    assert_eq!(feed.next().await, None);
    assert_eq!(caller.list(&world.story).await["total"], 0);
    assert_eq!(sql(database, filters).await, [""; 0]);
    assert_eq!(search(&caller, PERSONAL).await, [""; 0]);
    projector.stop().await;
}
