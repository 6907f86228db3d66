//! Runs a replay, optionally with a progress line.

use std::{
    io::{self, IsTerminal as _, Write as _},
    time::Duration,
};

use client::failure::Failure;
use replay::{Options, Progress, Report, Selection, Source};
use terminal::screen::Screen;
use tokio::time::Instant;

/// The progress update interval: frequent enough to show movement, but slow enough to read.
pub const EVERY: Duration = Duration::from_millis(500);

/// Replays the selection and shows progress.
pub async fn shown(
    source: Source,
    selection: &Selection,
    options: &Options,
    screen: Screen,
) -> Result<Report, Failure> {
    let mut meter = Meter::new(screen);
    let report = replayed(source, selection, options, &mut |it| meter.show(it)).await;
    meter.clear();
    report
}

/// Replays the selection without showing progress.
pub async fn again(source: Source, selection: &Selection) -> Result<Report, Failure> {
    replayed(source, selection, &Options::default(), &mut |_| {}).await
}

pub async fn replayed(
    source: Source,
    selection: &Selection,
    options: &Options,
    progress: &mut (dyn FnMut(Progress) + Send),
) -> Result<Report, Failure> {
    let report = replay::run_as(source, selection, options, progress).await;
    report.map_err(|error| {
        if error.is_unreachable() {
            Failure::unreachable("cannot read the log", error)
        } else {
            Failure::Undecided(Box::new(error))
        }
    })
}

/// A progress indicator on standard error, shown only if that is a terminal.
pub struct Meter {
    screen: Screen,
    begun: Instant,
    /// The time of the next update. `None` if progress is disabled.
    due: Option<Instant>,
    is_shown: bool,
}

impl Meter {
    fn new(screen: Screen) -> Self {
        let begun = Instant::now();
        Self {
            screen,
            begun,
            due: io::stderr().is_terminal().then(|| begun + EVERY),
            is_shown: false,
        }
    }

    fn show(&mut self, progress: Progress) {
        let now = Instant::now();
        if self.due.is_none_or(|due| now < due) {
            return;
        }
        self.due = Some(now + EVERY);
        self.is_shown = true;
        let text = progress.after(now - self.begun);
        if self.screen.is_json() {
            self.screen.aside().note("replay", &text);
        } else {
            let _ = write!(io::stderr().lock(), "\r\u{1b}[K{text}");
        }
    }

    /// Clears the progress line.
    fn clear(&self) {
        if self.is_shown && !self.screen.is_json() {
            let _ = write!(io::stderr().lock(), "\r\u{1b}[K");
        }
    }
}
