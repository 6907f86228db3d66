//! Users who create and disable a schedule that runs every minute.

use serde_json::json;

use super::{SimulatedUsers, object};
use crate::{
    script::{Person, Plan},
    shop::{self, SCHEDULE, SHOP_FIXTURE},
};

impl SimulatedUsers {
    pub async fn schedule(&self, plan: Plan, skips: bool, via: u8) {
        let mut body = shop::intent(&SHOP_FIXTURE.workspace, plan, SCHEDULE);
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
