//! Where a data subject's values remain after an erasure.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::IntoDeserializer as _};

use crate::wording::count;

/// The prefix of a search result's ID.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum RemainderKind {
    Execution,
    Task,
    Schedule,
    Message,
    Incident,
    Tombstone,
    Principal,
    Policy,
    Skill,
    Hold,
    Budget,
    Access,
}

/// The number of search results of one kind that a request does not erase. Their IDs can contain the values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Remainder {
    pub kind: RemainderKind,
    pub count: u32,
}

impl RemainderKind {
    pub fn of_result(id: &str) -> Option<Self> {
        let prefix = id.split_once(':')?.0;
        let parsed: Result<_, serde::de::value::Error> =
            Self::deserialize(prefix.into_deserializer());
        parsed.ok()
    }
}

impl Remainder {
    /// Counts search results by the prefixes of their IDs.
    pub fn of_results<'a>(ids: impl IntoIterator<Item = &'a str>) -> Vec<Self> {
        let mut counts = BTreeMap::new();
        for kind in ids.into_iter().filter_map(RemainderKind::of_result) {
            *counts.entry(kind).or_default() += 1;
        }
        counts
            .into_iter()
            .map(|(kind, count)| Self { kind, count })
            .collect()
    }
}

impl fmt::Display for Remainder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = match self.kind {
            RemainderKind::Access => {
                return f.write_str("the access log, until its records expire");
            }
            RemainderKind::Execution => "other execution",
            RemainderKind::Task => "task record",
            RemainderKind::Schedule => "other schedule",
            RemainderKind::Message => "rejected inbox message",
            RemainderKind::Incident => "incident record",
            RemainderKind::Tombstone => "earlier tombstone",
            RemainderKind::Principal => "user record",
            RemainderKind::Policy => "policy or retention record",
            RemainderKind::Skill => "skill record",
            RemainderKind::Hold => "hold record",
            RemainderKind::Budget => "budget record",
        };
        f.write_str(&count(u64::from(self.count), noun))
    }
}
