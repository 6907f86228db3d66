//! A full backup that an erasure overtakes.

use std::{fs, time::Duration};

use testkit::process::Process;

use super::{
    AT_ONCE, DELETES_SOON, SUBJECT, contains, echo, request, until_completed, up_with_small_windows,
};
use crate::{
    storage::backups::restore,
    support::agent::eventually,
    world::{command, data_in, directory},
};

#[tokio::test]
async fn a_backup_starts_again_after_an_erasure_and_restores_without_its_content() {
    let world = up_with_small_windows(&AT_ONCE, &[DELETES_SOON]).await;
    let id = echo(&world, SUBJECT);
    world.run_hello();
    let full = world.directory.path().join("full");
    let mut backup = command(&["backup", full.to_str().unwrap(), "--context"]);
    backup
        .arg(world.path("context.json"))
        .env("CONTROL_PLANE_FAILPOINT", "backup-snapshots-taken")
        .env("CONTROL_PLANE_FAILPOINT_STOPS", "1")
        .env("CONTROL_PLANE_FAILPOINT_FILE", world.scratch("reached"));
    let backup = Process::spawn("backup", backup, &full.with_extension("log"));
    let state = format!("/proc/{}/status", backup.pid());
    eventually(|| fs::read_to_string(&state).ok()?.find("(stopped)")).await;
    world.ask(&request("privacy-1", &[&id]));
    until_completed(&world, "privacy-1").await;
    backup.resume();
    backup.line("starting again").await;
    assert!(backup.wait(Duration::from_mins(1)).await.success());
    world.stop().await;

    // The live stream is now empty, and the archive ends with padding.
    for source in [full, world.data()] {
        let place = directory();
        restore(&source, &data_in(place.path()), &["--drill"]).exits(0);
        assert!(!contains(place.path(), SUBJECT));
    }
}
