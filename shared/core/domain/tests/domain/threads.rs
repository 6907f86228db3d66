//! The tasks of a channel's threads.

use contracts::{operations::intent::SourceMessage, task::LIFETIME_MS_MAX};
use domain::task::thread::task_ids;

use super::kit::{actor, at, workspace};

const HOUR_MS: u64 = 60 * 60 * 1000;

#[test]
fn a_message_joins_a_task_for_three_days_but_never_on_its_last_day() {
    let message = SourceMessage {
        thread: "thread".to_owned(),
        sender: "U1".to_owned(),
        url: None,
    };
    let ids = |now| task_ids(&workspace(), &actor("ann"), &message, now);
    for hour in 0..72 {
        let opened_at = at(0).plus_ms(hour * HOUR_MS);
        let task = ids(opened_at)[1][0];
        assert!(task.is_thread() && !task.is_implicit());
        let joins_after = |ms| ids(opened_at.plus_ms(ms)).concat().contains(&task);
        assert!(joins_after(72 * HOUR_MS));
        assert!(!joins_after(LIFETIME_MS_MAX - 24 * HOUR_MS));
    }
}
