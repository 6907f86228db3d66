//! The proofs from `evidence.checkpoint` and `evidence.get`, verified as a third party would verify them.

use std::{collections::BTreeMap, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    operations::evidence::{CheckpointOutput, GetOutput},
    plan::Mode,
    position::{Position, Positions, StreamId},
    time::Timestamp,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Verifier},
    tree::{self, IncrementalTree},
};
use journal::stored::Raw;
use projector::database::{Database, read::Reader, write};

use super::{
    in_process::{AUDITOR, Caller, READER, World},
    story::{Story, chained, echo},
};

/// Computes the tree roots directly from the log, up to the position of a checkpoint.
async fn of_the_log(story: &Story, checkpoint: &Checkpoint) -> BTreeMap<StreamId, Digest> {
    let mut roots = BTreeMap::new();
    for (stream, tree) in &checkpoint.trees {
        let mut growing = IncrementalTree::default();
        let size = usize::try_from(tree.size).unwrap();
        for entry in story.journal.read(*stream, 0, size).await.unwrap() {
            growing.add(&entry.recorded.unwrap().hash);
        }
        assert_eq!(growing.size(), tree.size);
        roots.insert(*stream, growing.root());
    }
    roots
}

async fn checkpoint(caller: &Caller, query: &str) -> (Checkpoint, CheckpointOutput) {
    let response = caller.ok(&format!("/v1/checkpoint?{query}")).await;
    let response: CheckpointOutput = serde_json::from_value(response).unwrap();
    let verifier: Verifier = response.verifier.parse().unwrap();
    (verifier.open(&response.checkpoint).unwrap(), response)
}

#[tokio::test]
async fn checkpoints_match_the_log_and_stay_consistent_as_it_grows() {
    let world = World::with_policy().await;
    let (projector, caller) = world.projector_for(READER).await;
    let (mut last, _) = checkpoint(&caller, "").await;
    let mut long = world.story.long(240).await;
    // The log grows beyond the first stored subtree.
    for _ in 0..4 {
        for _ in 0..8 {
            long.goes_on().await;
        }
        world.story.submitted(Mode::Autonomous, &chained()).await;
        let (end, since) = (world.story.end().await, last.positions());
        let query = format!("atLeast={end}&since={since}");
        let (next, response) = checkpoint(&caller, &query).await;
        assert_eq!(next.positions(), end);
        let roots = next.trees.iter().map(|(stream, tree)| (*stream, tree.root));
        assert_eq!(of_the_log(&world.story, &next).await, roots.collect());
        let proofs = response.consistency.unwrap();
        for (stream, old) in &last.trees {
            let (new, none) = (&next.trees[stream], Vec::new());
            let proof = proofs.get(&stream.name()).unwrap_or(&none);
            let (old, new) = ((old.size, &old.root), (new.size, &new.root));
            assert!(
                tree::verify_consistency(old, new, proof),
                "{stream:?}: {old:?} {new:?}"
            );
        }
        last = next;
    }
    let largest = last.trees.values().map(|tree| tree.size).max();
    assert!(largest > Some(256), "{last:#?}");
    // A request with a position beyond the end of the log returns without waiting for it.
    let beyond = last.positions().to_string().replace("c-", "c-f");
    let (now, response) = checkpoint(&caller, &format!("since={beyond}")).await;
    assert_eq!(now.trees, last.trees);
    let proofs = response.consistency.unwrap();
    assert!(
        !proofs.contains_key("CONTROL_PLANE_CATALOGUE"),
        "{proofs:?}"
    );
    projector.stop().await;
}

#[tokio::test]
async fn evidence_proves_an_execution_and_the_policy_it_was_decided_on() {
    let world = World::with_policy().await;
    let others = world.other_workspace_with_policy().await;
    others.submitted(Mode::Autonomous, &echo()).await;
    let id = world.story.submitted(Mode::Autonomous, &chained()).await;
    world.story.submitted(Mode::Autonomous, &echo()).await;
    let end = world.story.end().await;
    let projector = world.projector().await;
    let path = format!("/v1/executions/{id}/evidence?atLeast={end}");
    let caller = projector.caller(AUDITOR);
    let evidence: GetOutput = serde_json::from_value(caller.ok(&path).await).unwrap();
    let verifier: Verifier = evidence.verifier.parse().unwrap();
    let checkpoint = verifier.open(&evidence.checkpoint).unwrap();
    assert_eq!(checkpoint.positions(), end);
    let mut events = Vec::new();
    for entry in evidence.entries {
        let tree = checkpoint.trees[&StreamId::parse_name(&entry.stream).unwrap()];
        let raw = Raw {
            subject: entry.subject,
            headers: entry.headers,
            payload: STANDARD.decode(entry.payload).unwrap().into(),
        };
        let (hash, index) = (raw.hash(), entry.sequence - 1);
        assert!(tree::verify_inclusion(
            &tree.root,
            tree.size,
            index,
            &hash,
            &entry.proof
        ));
        let recorded = raw.decode().unwrap();
        assert_eq!(recorded.hash, hash);
        assert_eq!(
            recorded.subject.aggregate.workspace(),
            &world.story.workspace
        );
        events.push(recorded);
    }
    let history = world.story.events(id).await;
    assert_eq!(
        events.len(),
        history.len() + 2,
        "the history plus the bundle's request and activation events"
    );
    assert_eq!(events[2..], history);

    let nobody = "0198f3b1-0000-7000-8000-000000000000";
    let target = format!("/v1/executions/{nobody}/evidence");
    caller.get_fails(&target, 404, "EXECUTION_NOT_FOUND").await;
    let reader = projector.caller(READER).get(&path).await;
    Caller::refused(&reader, 403, "FORBIDDEN");
    projector.stop().await;
}

#[tokio::test]
async fn evidence_is_unavailable_without_a_signing_key() {
    let world = World::unsigned();
    let id = world.story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(AUDITOR).await;
    for path in ["/v1/checkpoint", &format!("/v1/executions/{id}/evidence")] {
        caller.get_fails(path, 501, "NOT_SIGNED").await;
    }
    projector.stop().await;
}

/// Returns the hash of an event in this test, which is its number as text.
fn numbered(sequence: u64) -> Digest {
    Digest::from_bytes(format!("{sequence:032}").into_bytes().try_into().unwrap())
}

async fn with_events(database: &Path, count: u64) -> Reader {
    let url = format!("sqlite://{}", database.display());
    let Database {
        mut writer,
        readers,
    } = Database::open(&url).await.unwrap();
    let (stream, mut reached) = (StreamId::Log(0), Positions::start());
    for size in [1, 255, 256, 300, 65_536, 65_537, count] {
        let insert = "WITH RECURSIVE numbers (n) AS (SELECT ? UNION ALL SELECT n + 1 FROM numbers \
                      WHERE n < ?) INSERT INTO events (ordinal, stream, sequence, hash, bytes) \
                      SELECT n, ?, n, CAST(printf('%032d', n) AS BLOB), 0 FROM numbers";
        sqlx::query(insert)
            .bind(i64::try_from(reached.get(stream) + 1).unwrap())
            .bind(i64::try_from(size).unwrap())
            .bind(stream.name())
            .execute(&mut writer.connection)
            .await
            .unwrap();
        let to = Positions::from(Position {
            stream,
            sequence: size,
        });
        let mut write = write::begin(&mut writer.connection).await.unwrap();
        write.advance(&reached, &to).await.unwrap();
        write.trees(&reached, &to).await.unwrap();
        write.commit().await.unwrap();
        reached = to;
    }
    Reader::new(readers, std::sync::Arc::new(World::new().journal.clone()))
}

/// The log is long enough to have nested subtrees. Writing this many real events would take too long.
#[tokio::test]
async fn proofs_are_valid_in_a_long_log() {
    let (directory, stream) = (tempfile::tempdir().unwrap(), StreamId::Log(0));
    let count = 70_001;
    let reader = with_events(&directory.path().join("read.db"), count).await;
    let mut growing = IncrementalTree::default();
    let mut roots = BTreeMap::new();
    for sequence in 1..=count {
        growing.add(&numbered(sequence));
        if [1, 256, 257, 65_535, 65_536, 69_999].contains(&sequence) {
            roots.insert(sequence, growing.root());
        }
    }
    let mut snapshot = reader.log_snapshot().await.unwrap();
    let checkpoint = snapshot
        .checkpoint(Timestamp::from_millis(0))
        .await
        .unwrap();
    let root = growing.root();
    assert_eq!(checkpoint.trees[&stream].root, root);
    for sequence in [1, 2, 256, 257, 40_000, 65_536, 65_537, count] {
        let proof = snapshot
            .inclusion_proof(Position { stream, sequence })
            .await
            .unwrap();
        let event = numbered(sequence);
        assert!(
            tree::verify_inclusion(&root, count, sequence - 1, &event, &proof),
            "{sequence}"
        );
    }
    for (sequence, old) in roots {
        let proof = snapshot
            .consistency_proof(Position { stream, sequence })
            .await
            .unwrap();
        assert!(
            tree::verify_consistency((sequence, &old), (count, &root), &proof),
            "{sequence}"
        );
    }
}
