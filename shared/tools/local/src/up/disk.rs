//! Checks that the disk has enough free space to start the broker.

use std::{path::Path, time::Duration};

use ops::doctor::disk::{disk_usage, format_size};
use terminal::screen::Screen;
use tokio::time::sleep;

/// The free space that is required at startup. It holds the services' files and a few blocks of the log, so that
/// the broker does not fail again immediately.
const FREE_BYTES_MIN: u64 = 16 << 20;

/// The interval between checks of a full disk. The OS has no notification for freed space.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Describes the shortage if the disk that contains `directory` is full.
pub fn shortage(directory: &Path) -> Option<String> {
    let usage = disk_usage(directory).filter(|usage| usage.free() < FREE_BYTES_MIN)?;
    let [free, required] = [usage.free(), FREE_BYTES_MIN].map(format_size);
    Some(format!(
        "{} is full ({free} free, {required} required)",
        usage.name
    ))
}

/// Waits until the disk that contains `directory` is not full.
pub async fn wait_for_space(directory: &Path, screen: Screen) {
    let Some(problem) = shortage(directory) else {
        return;
    };
    let text = format!("{problem}: free up space, and the broker will restart automatically");
    screen.note("disk", &text);
    while shortage(directory).is_some() {
        sleep(CHECK_INTERVAL).await;
    }
}
