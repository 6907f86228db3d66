//! Databases from earlier versions are rebuilt, and never serve incorrect data.

use contracts::{ids::ExecutionId, plan::Mode};
use sqlx::{
    Connection as _, SqlSafeStr as _,
    migrate::{Migration, MigrationType, Migrator},
};

use super::{
    in_process::{READER, World},
    queries::connect,
    story::echo,
};

/// The database has the first version's schema and is fully caught up. It contains a row that no event produced.
#[tokio::test]
async fn database_from_the_first_version_is_rebuilt_from_the_log() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let path = world.database();
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let mut first = connect(&path).await;
    let read_model = Migration::new(
        1,
        "read model".into(),
        MigrationType::Simple,
        include_str!("../../migrations/0001_read_model.sql").into_sql_str(),
        false,
    );
    let migrator = Migrator::with_migrations(vec![read_model]);
    migrator.run(&mut first).await.unwrap();
    sqlx::query(
        "INSERT INTO executions (workspace, id, version, status, waiting, created_at, updated_at) \
         VALUES ('acme', '018f0000-0000-7000-8000-000000000000', 1, 'completed', 0, 1, 1)",
    )
    .execute(&mut first)
    .await
    .unwrap();
    for position in world.story.end().await.iter() {
        sqlx::query("INSERT INTO positions (stream, sequence) VALUES (?, ?)")
            .bind(position.stream.name())
            .bind(i64::try_from(position.sequence).unwrap())
            .execute(&mut first)
            .await
            .unwrap();
    }
    first.close().await.unwrap();
    assert_matches_log(&world, id).await;
}

async fn assert_matches_log(world: &World, id: ExecutionId) {
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list(&world.story).await;
    assert_eq!(list["total"], 1, "{list}");
    assert_eq!(list["items"][0]["executionId"], id.to_string());
    let waiting = caller
        .ok("/v1/executions?waitingFor=approval&skillKey=core.echo")
        .await;
    assert_eq!(waiting["total"], 1);
    projector.stop().await;
}

#[tokio::test]
async fn rows_from_another_projection_version_are_rebuilt() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    assert_matches_log(&world, id).await;
    let mut database = connect(&world.database()).await;
    for change in [
        "UPDATE executions SET waits = 0, status = 'completed'",
        "DELETE FROM execution_skills",
        "UPDATE projection SET version = version - 1",
    ] {
        sqlx::query(change).execute(&mut database).await.unwrap();
    }
    database.close().await.unwrap();
    assert_matches_log(&world, id).await;
}

#[tokio::test]
async fn the_error_for_a_damaged_database_says_how_to_rebuild_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    std::fs::write(&path, "garbage".repeat(1000)).unwrap();
    let opened = projector::database::Database::open(&format!("sqlite://{}", path.display())).await;
    let error = opened.err().unwrap().to_string();
    assert!(error.contains("delete it to rebuild it"), "{error}");
}
