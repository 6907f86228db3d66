//! Pagination of lists with many ties in the sort key. The pages contain each row exactly once, even while rows are
//! added.

use std::fmt::Write as _;

use contracts::{canonical::Digest, ids::EventId};
use serde_json::Value;
use sqlx::{AssertSqlSafe, SqliteConnection};
use uuid::Uuid;

use super::{
    in_process::{Caller, READER, World},
    queries::{connect, items},
};

/// The number of worlds, and the number of rows in each.
const SEEDS: u64 = 6;
const ROWS: usize = 40;

/// The number of rows added while a list is read. All rows still fit in one response.
const ADDED_ROWS: usize = 30;

/// A xorshift random number generator. A failure can be reproduced from its seed.
struct Numbers(u64);

impl Numbers {
    fn of(seed: u64) -> Self {
        Self(0x9e37_79b9_7f4a_7c15 ^ (seed + 1))
    }

    fn below(&mut self, end: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % end
    }

    fn one_of<'a>(&mut self, all: &[&'a str]) -> &'a str {
        all[usize::try_from(self.below(all.len() as u64)).unwrap()]
    }

    fn uuid(&mut self) -> String {
        let (high, low) = (self.below(u64::MAX), self.below(u64::MAX));
        EventId::of(Uuid::from_u64_pair(high, low)).to_string()
    }
}

/// A list, with a function that creates a row and one that returns its identity.
struct List {
    path: &'static str,
    row: fn(&mut Numbers) -> String,
    identity: fn(&Value) -> String,
}

const LISTS: [List; 3] = [
    List {
        path: "/v1/executions?",
        row: execution,
        identity: |item| item["executionId"].to_string(),
    },
    List {
        path: "/v1/approvals?all=true&",
        row: approval,
        identity: |item| format!("{} {}", item["executionId"], item["stepId"]),
    },
    List {
        path: "/v1/skills?includeDisabled=true&",
        row: skill,
        identity: |item| {
            format!(
                "{} {} {}",
                item["skillKey"], item["version"], item["publisher"]
            )
        },
    },
];

fn execution(numbers: &mut Numbers) -> String {
    let (id, created) = (numbers.uuid(), 1_000 + numbers.below(4));
    format!(
        "INSERT INTO executions (workspace, id, version, status, waiting, waits, created_at, \
         updated_at) VALUES ('acme', '{id}', 1, 'received', 0, 0, {created}, {created})"
    )
}

fn approval(numbers: &mut Numbers) -> String {
    // There are few executions, each with many steps.
    let execution = Uuid::from_u128(u128::from(numbers.below(3) + 1));
    let step = format!("s{}", numbers.below(1_000));
    let (block, digest) = (numbers.uuid(), Digest::of(b"any"));
    // The blocks expire long after this test.
    let expires = 4_000_000_000_000 + numbers.below(3);
    format!(
        "INSERT OR IGNORE INTO approvals (workspace, execution, step, block, risk_tier, plan_hash, \
         inputs_digest, plan_hash_required, quorum, votes, eligible, reason, opened_at, \
         expires_at) VALUES ('acme', '{execution}', '{step}', '{block}', 'low', '{digest}', \
         '{digest}', 0, 1, '[]', '[]', '', 1, {expires})"
    )
}

/// A workspace skill and a global skill may differ only in their workspace.
fn skill(numbers: &mut Numbers) -> String {
    let workspace = numbers.one_of(&["acme", "global"]);
    let key = numbers.one_of(&["acme.a", "acme.b", "acme.c"]);
    let version = numbers.one_of(&[
        "1.0.0",
        "1.0.0-rc.1",
        "1.0.0+one",
        "1.0.0+two",
        "1.9.0",
        "1.10.0",
        "2.0.0",
    ]);
    let status = numbers.one_of(&["installed", "disabled", "requested"]);
    let digest = Digest::of(b"any");
    format!(
        "INSERT OR IGNORE INTO skills (workspace, key, skill_version, version, status, publisher, \
         manifest_digest) VALUES ('{workspace}', '{key}', '{version}', 1, '{status}', \
         '{workspace}', '{digest}')"
    )
}

async fn insert(database: &mut SqliteConnection, list: &List, numbers: &mut Numbers, rows: usize) {
    let mut statements = String::new();
    for _ in 0..rows {
        write!(statements, "{}; ", (list.row)(numbers)).unwrap();
    }
    sqlx::raw_sql(AssertSqlSafe(statements))
        .execute(&mut *database)
        .await
        .unwrap();
}

/// Returns the rows of a page and the cursor for the next one.
async fn part(caller: &Caller, list: &List, query: &str) -> (Vec<String>, Option<String>) {
    let page = caller.ok(&format!("{}{query}", list.path)).await;
    let next = page["nextCursor"].as_str().map(str::to_owned);
    (items(&page).iter().map(list.identity).collect(), next)
}

#[tokio::test]
async fn pages_contain_each_row_once_despite_ties() {
    let world = World::new();
    let (projector, caller) = world.projector_for(READER).await;
    let mut database = connect(&world.database()).await;
    for (seed, list) in (0..SEEDS).flat_map(|seed| LISTS.iter().map(move |list| (seed, list))) {
        let about = format!("seed {seed} of {}", list.path);
        let mut numbers = Numbers::of(seed);
        insert(&mut database, list, &mut numbers, ROWS).await;
        let (whole, none) = part(&caller, list, "limit=500").await;
        assert_eq!(none, None, "{about}: the list needs more than one page");
        let limit = 1 + numbers.below(5);

        // While nothing is added, the pages add up to the full list.
        let mut listed = Vec::new();
        let mut query = format!("limit={limit}");
        loop {
            let (rows, next) = part(&caller, list, &query).await;
            listed.extend(rows);
            let Some(next) = next else { break };
            query = format!("limit={limit}&cursor={next}");
        }
        assert_eq!(listed, whole, "{about}");

        // New rows may or may not be listed. Existing rows must all be listed in order, and no row may appear
        // twice.
        let (mut listed, mut added) = (Vec::new(), 0);
        let mut query = format!("limit={limit}");
        loop {
            let (rows, next) = part(&caller, list, &query).await;
            listed.extend(rows);
            let Some(next) = next else { break };
            if added < ADDED_ROWS {
                insert(&mut database, list, &mut numbers, 2).await;
                added += 2;
            }
            query = format!("limit={limit}&cursor={next}");
        }
        let mut once = listed.clone();
        once.sort();
        once.dedup();
        assert_eq!(once.len(), listed.len(), "{about}: a row is listed twice");
        listed.retain(|row| whole.contains(row));
        assert_eq!(listed, whole, "{about}");
    }
    projector.stop().await;
}
