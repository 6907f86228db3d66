//! Suspends the schedules that were removed or changed while `up` was stopped. Intake starts their missed runs at once, so
//! applying the edit after the start would be too late.

use std::sync::Arc;

use client::failure::Failure;
use contracts::event::Service;
use journal::{Journal, jetstream::JetStreamJournal};
use project::{loaded::Project, restrictions::SUSPENSION_REASON};

use super::{TOPIC, applied::Applied, selected_file};
use crate::up::{Broker, LocalSetup, options};

/// The actor that the log names.
const ACTOR: &str = "up";

pub(in crate::up) async fn suspend_outdated(
    setup: &LocalSetup<'_>,
    broker: &Broker,
) -> Result<(), Failure> {
    let Some(applied) = Applied::read(setup.directory.root()) else {
        return Ok(());
    };
    // The error is reported when the file is applied.
    let Ok(project) = Project::load(&selected_file(setup.args)) else {
        return Ok(());
    };
    let mut outdated = applied.record.outdated_schedules(&project.file).peekable();
    if outdated.peek().is_none() {
        return Ok(());
    }
    let streams = setup.settings.stream_count()?;
    let intake = options(
        &broker.url,
        Service::Intake.as_str(),
        streams,
        broker.passwords.as_ref(),
    )?;
    let journal = JetStreamJournal::connect(&intake.tls(setup.nats_tls.options()?))
        .await
        .map_err(anyhow::Error::new)?;
    let journal: Arc<dyn Journal> = Arc::new(journal);
    for id in outdated {
        let by = ACTOR.parse().map_err(anyhow::Error::new)?;
        let schedule = (&setup.settings.workspace, id);
        if ops::schedules::disable(&journal, schedule, by, SUSPENSION_REASON).await? {
            let text = format!(
                "the schedule `{id}` was removed or changed, so its missed runs are skipped"
            );
            setup.screen.note(TOPIC, &text);
        }
    }
    journal.close().await;
    Ok(())
}
