//! Who joins or leaves a team when a policy is activated.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{bundle::Bundle, facts::Eligible, subject::AggregateId};

type Teams = BTreeMap<String, BTreeSet<Eligible>>;

/// A workspace's policy, and the hash of one version.
type Version = (AggregateId, String);

#[derive(Default)]
pub struct TeamHistory {
    requested: BTreeMap<Version, Teams>,
    active: BTreeMap<AggregateId, Teams>,
}

impl TeamHistory {
    pub fn request(&mut self, version: Version, bundle: &Bundle) {
        let voting = |name: &String| Some((name.clone(), bundle.voting_members(name)?));
        let teams = bundle.teams.keys().filter_map(voting).collect();
        self.requested.insert(version, teams);
    }

    /// Describes how this version changes the teams.
    pub fn activate(&mut self, version: &Version) -> String {
        let new = self.requested.get(version).cloned().unwrap_or_default();
        let old = self.active.insert(version.0.clone(), new.clone());
        let old = old.unwrap_or_default();
        let mut moves = members_only_in(&old, &new, "left");
        moves.extend(members_only_in(&new, &old, "joined"));
        moves.join("; ")
    }
}

/// Describes each membership that `teams` has and `others` lacks.
fn members_only_in(teams: &Teams, others: &Teams, verb: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for (team, members) in teams {
        let is_own = |it: &&Eligible| others.get(team).is_none_or(|all| !all.contains(it));
        let own = members.iter().filter(is_own);
        lines.extend(own.map(|it| format!("{it} {verb} team {team}")));
    }
    lines
}
