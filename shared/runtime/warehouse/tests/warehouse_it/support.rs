//! A log, an in-process projection, and a client of the database.

use std::{fmt::Write as _, sync::Arc, time::Duration};

use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::{Event, Service},
    events::{RULES_VERSION, verifier::BudgetUpdated},
    facts::Amount,
    ids::ExecutionId,
    limit::{BudgetChange, Reservation, Tally},
    position::Positions,
    record::RecordedEvent,
    subject::AggregateId,
};
use host::{clock::System, observe, process::Host};
use journal::{Journal, layout::StreamCount, memory::MemoryJournal};
use sqlx::{AssertSqlSafe, Connection as _, Executor as _, PgConnection, Row as _};
use testkit::{fixtures::seal_all, postgres::Postgres, time::poll};
use tokio::{sync::watch, task::JoinHandle};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;
use warehouse::Projection;

use crate::deciders::kit::{self, World};

pub const TABLES: [&str; 6] = [
    "executions",
    "steps",
    "approvals",
    "votes",
    "budget_usage",
    "positions",
];

pub const MANUAL: &str = include_str!("../../../../docs/operations/postgresql.md");

pub fn memory_log(streams: u8) -> Arc<MemoryJournal> {
    Arc::new(MemoryJournal::new(
        StreamCount::try_new(streams).unwrap(),
        kit::at(0),
    ))
}

pub fn execution_id(number: u32) -> ExecutionId {
    ExecutionId::of(Uuid::from_u128(u128::from(number)))
}

pub fn aggregate(number: u32) -> AggregateId {
    AggregateId::execution(kit::workspace(), execution_id(number))
}

/// Returns a world's history as that of the execution with this number. The kit uses one ID for all worlds.
pub fn history(world: &World, number: u32) -> Vec<Envelope> {
    let (old, new) = (
        kit::execution_id().to_string(),
        execution_id(number).to_string(),
    );
    let events = world.log.iter().map(|recorded| {
        let mut payload = recorded.event.encode().unwrap();
        while let Some(at) = payload
            .windows(old.len())
            .position(|it| it == old.as_bytes())
        {
            payload[at..at + old.len()].copy_from_slice(new.as_bytes());
        }
        let event = Event::decode(recorded.event.name(), &payload).unwrap();
        (event, kit::elapsed_ms(recorded.time()))
    });
    chain(&aggregate(number), events)
}

/// Seals events, each with its time, as the history of an aggregate.
pub fn chain(
    aggregate: &AggregateId,
    events: impl IntoIterator<Item = (Event, i64)>,
) -> Vec<Envelope> {
    let events = events.into_iter().map(|(event, ms)| (event, kit::at(ms)));
    let sealed = seal_all(aggregate, None, events);
    sealed.into_iter().map(|(envelope, _)| envelope).collect()
}

pub fn decode(envelope: &Envelope) -> RecordedEvent {
    RecordedEvent::decode(envelope).unwrap()
}

/// Returns the history of a budget in which each of `count` steps reserves 5.00 USD, after an imported step.
pub fn budget(count: u32) -> Vec<Envelope> {
    let tally = |count: u32| Tally {
        count,
        amount: Some(Amount {
            minor: 500 * i64::from(count),
            currency: "USD".to_owned(),
        }),
        unsummed: false,
    };
    let updates = (1..=count).map(|number| {
        let event = BudgetUpdated {
            name: "refunds".to_owned(),
            window: "2023-11-14".to_owned(),
            change: BudgetChange::Reserved(Reservation {
                execution_id: execution_id(number),
                step_id: "a".parse().unwrap(),
                number: 0,
                share: tally(1),
            }),
            reserved: tally(number),
            imported: [(Digest::of(b"earlier"), tally(1))].into(),
            updated_at: kit::at(0),
            rules: RULES_VERSION,
        };
        (event.into(), 0)
    });
    chain(
        &AggregateId::budget(kit::workspace(), &Digest::of(b"refunds")),
        updates,
    )
}

pub async fn append(log: &Arc<impl Journal>, envelopes: &[Envelope]) {
    for envelope in envelopes {
        log.append(envelope).await.unwrap();
    }
}

/// Appends an execution that has completed after one approval.
pub async fn append_completed(log: &Arc<impl Journal>, number: u32) {
    let world = kit::given_blocked(kit::assist()).after_approval("a", "ann");
    append(log, &history(&world.after_success("a"), number)).await;
}

/// A running projection.
pub struct Replica {
    host: Arc<Host>,
    task: JoinHandle<()>,
}

impl Replica {
    pub fn start(log: &Arc<impl Journal + 'static>, url: &str) -> Self {
        let host = host(log.clone());
        let projection = Projection::new(Arc::clone(&host), url).unwrap();
        let task = tokio::spawn(projection.run(watch::channel(Positions::start()).1));
        Self { host, task }
    }

    pub async fn stop(self) {
        self.host.shutdown.cancel();
        self.task.await.unwrap();
    }

    pub fn metric(&self, name: &str) -> u64 {
        metric(
            &self
                .host
                .metrics
                .render(true, observe::connection(self.host.journal.as_ref())),
            name,
        )
    }

    pub async fn until(&self, name: &str, value: u64) {
        poll(&format!("`{name}` to be {value}"), async || {
            self.metric(name) == value
        })
        .await;
    }
}

pub fn host(log: Arc<dyn Journal>) -> Arc<Host> {
    let (ack_wait, shutdown) = (Duration::from_secs(2), CancellationToken::new());
    Arc::new(Host::new(
        Service::Projector,
        log,
        Arc::new(System),
        ack_wait,
        shutdown,
    ))
}

/// Returns the value of one of the projection's metrics.
pub fn metric(text: &str, name: &str) -> u64 {
    let prefix = format!("control_plane_postgres_{name}{{");
    let line = text.lines().find(|line| line.starts_with(&prefix)).unwrap();
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}

/// A session whose search path is the projection's schema.
pub struct Client(tokio::sync::Mutex<PgConnection>);

impl Client {
    pub async fn connect(url: &str) -> Self {
        let client = Self(PgConnection::connect(url).await.unwrap().into());
        client
            .run("SET search_path = control_plane; SET timezone = 'UTC'")
            .await;
        client
    }

    /// Runs statements, and returns the rows with their values separated by spaces.
    pub async fn try_run(&self, sql: &str) -> Result<Vec<String>, sqlx::Error> {
        let rows = self.0.lock().await.fetch_all(AssertSqlSafe(sql)).await?;
        let texts = rows.iter().map(|row| {
            let value = |index| {
                row.get_unchecked::<Option<&str>, _>(index)
                    .unwrap_or("null")
            };
            (0..row.len()).map(value).collect::<Vec<_>>().join(" ")
        });
        Ok(texts.collect())
    }

    pub async fn run(&self, sql: &str) -> Vec<String> {
        let rows = self.try_run(sql).await;
        rows.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    pub async fn until(&self, sql: &str, expected: &[&str]) {
        poll(sql, async || {
            self.try_run(sql).await.is_ok_and(|rows| rows == expected)
        })
        .await;
    }

    /// Waits until the tables have reached the end of the log.
    pub async fn caught_up(&self, log: &Arc<impl Journal>) {
        let mut end = 0;
        for stream in log.streams() {
            end += log.last_sequence(stream).await.unwrap();
        }
        self.until("SELECT sum(sequence) FROM positions", &[&end.to_string()])
            .await;
    }

    /// Returns every row of every table.
    pub async fn dump(&self) -> String {
        let mut text = String::new();
        for table in TABLES {
            for row in self
                .run(&format!("SELECT t::text FROM {table} t ORDER BY 1"))
                .await
            {
                writeln!(text, "{table} {row}").unwrap();
            }
        }
        text
    }

    /// Checks that the tables equal those that a new projection builds in an empty database.
    pub async fn assert_equals_rebuild(
        &self,
        server: &Postgres,
        log: &Arc<impl Journal + 'static>,
    ) {
        self.caught_up(log).await;
        self.run("CREATE DATABASE rebuilt").await;
        let replica = Replica::start(log, &server.url("rebuilt"));
        let rebuilt = Self::connect(&server.url("rebuilt")).await;
        rebuilt.caught_up(log).await;
        replica.stop().await;
        let (live, rebuilt) = (self.dump().await, rebuilt.dump().await);
        for (live, rebuilt) in live.lines().zip(rebuilt.lines()) {
            assert_eq!(live, rebuilt);
        }
        assert_eq!(live.len(), rebuilt.len());
    }
}
