//! Users who create and disable a schedule that runs every minute.

use serde_json::json;

use super::{People, object};
use crate::{
    script::{Person, Plan},
    shop::{self, SCHEDULE, THE_SHOP},
};

impl People {
    pub async fn schedule(&self, plan: Plan, skips: bool, via: u8) {
        let mut body = shop::intent(&THE_SHOP.workspace, plan, SCHEDULE);
        body.remove("workspaceId");
        let overlap = if skips { "skip" } else { "allow" };
        let when = json!({ "scheduleId": SCHEDULE, "cron": "* * * * *", "overlap": overlap });
        body.extend(object(when));
        self.command(None, Person::Bob, via, "schedule.create", body)
            .await;
    }

    pub async fn unschedule(&self, via: u8) {
        let body = object(json!({ "scheduleId": SCHEDULE }));
        self.command(None, Person::Bob, via, "schedule.disable", body)
            .await;
    }
}
