//! Which Slack channel gets an approval request. Its members can read the request's inputs.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The key of the channel for the requests that no listed team decides.
pub const OTHERS: &str = "*";

/// The ID of one Slack channel, or an ID for each team. With `"*"`, a channel gets all other requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected the ID of a Slack channel, or an ID for each team"
)]
#[schemars(rename = "SlackChannels")]
pub enum Channels {
    One(String),
    ByTeam(BTreeMap<String, String>),
}

impl Channels {
    /// Returns the channel of the first of a request's teams that has one.
    pub fn of_request(&self, teams: &BTreeSet<String>) -> Option<&str> {
        match self {
            Self::One(channel) => Some(channel),
            Self::ByTeam(channels) => {
                let own = teams.iter().find_map(|it| channels.get(it));
                own.or_else(|| channels.get(OTHERS)).map(String::as_str)
            }
        }
    }

    /// Returns the channel for messages without inputs, such as a test.
    pub fn general(&self) -> Option<&str> {
        match self {
            Self::One(channel) => Some(channel),
            Self::ByTeam(channels) => {
                let others = channels.get(OTHERS);
                others.or(channels.values().next()).map(String::as_str)
            }
        }
    }

    pub fn teams(&self) -> Vec<&str> {
        match self {
            Self::One(_) => Vec::new(),
            Self::ByTeam(channels) => {
                let keys = channels.keys().map(String::as_str);
                keys.filter(|it| *it != OTHERS).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_request_reaches_only_the_channel_of_its_team() {
        let of = |channels, teams: &[&str]| {
            let channels: Channels = serde_json::from_value(channels).unwrap();
            let teams = teams.iter().map(ToString::to_string).collect();
            channels.of_request(&teams).map(str::to_owned)
        };
        let by_team = json!({ "finance": "C1", "legal": "C2" });
        assert_eq!(of(by_team.clone(), &["desk", "legal"]).unwrap(), "C2");
        assert_eq!(of(by_team.clone(), &["desk"]), None);
        assert_eq!(of(by_team, &[]), None);
        assert_eq!(of(json!({ "legal": "C2", "*": "C3" }), &[]).unwrap(), "C3");
        assert_eq!(of(json!("C4"), &["legal"]).unwrap(), "C4");
    }
}
