//! The interruptions of each host's calls to a skill.

use std::{cmp::Reverse, collections::BTreeMap};

use contracts::{
    ids::{PrincipalId, SkillKey},
    operations::overview::{HostInterruptions, InterruptionCause, Interruptions},
    time::Timestamp,
};
use policy::causes::Causes;

use crate::{
    database::read::overview::Sums,
    interruption::{HostCall, Interruption},
    measures::Measure,
};

/// The resolution of the stored statistics.
const BUCKET_MS: i64 = 15 * 60 * 1000;

/// Returns the latest time before `since` from which the statistics can be summed.
pub fn start(since: Timestamp) -> Timestamp {
    Timestamp::from_millis(since.as_millis().div_euclid(BUCKET_MS) * BUCKET_MS)
}

pub fn of(skill: &SkillKey, from: Timestamp, sums: &[Sums], causes: &Causes) -> Interruptions {
    let mut by_host: BTreeMap<&PrincipalId, Vec<(&HostCall, u64)>> = BTreeMap::new();
    for (measure, sum) in sums.iter().flatten() {
        if let Measure::HostCalls(call) = measure
            && call.skill == *skill
        {
            let groups = by_host.entry(&call.host).or_default();
            groups.push((call, sum.unsigned_abs()));
        }
    }
    let hosts = by_host.into_iter();
    Interruptions {
        from,
        hosts: hosts
            .map(|(host, groups)| of_host(host, &groups, causes))
            .collect(),
        segment: Measure::Interrupted(skill.clone()).to_string(),
    }
}

fn of_host(host: &PrincipalId, groups: &[(&HostCall, u64)], causes: &Causes) -> HostInterruptions {
    let count = |kind| {
        let matching = groups.iter().filter(|it| it.0.interruption == Some(kind));
        matching.map(|it| it.1).sum()
    };
    let mut by_policy: BTreeMap<Option<&String>, u64> = BTreeMap::new();
    for (call, calls) in groups.iter().filter(|it| it.0.interruption.is_some()) {
        *by_policy
            .entry(causes.deciding(&call.policy_ids))
            .or_default() += calls;
    }
    let describe = |(id, count): (Option<&String>, u64)| InterruptionCause {
        count,
        policy_id: id.cloned(),
        reason: id.and_then(|it| causes.reason(it)).map(str::to_owned),
    };
    let mut causes: Vec<_> = by_policy.into_iter().map(describe).collect();
    causes.sort_by_key(|it| Reverse(it.count));
    HostInterruptions {
        host: host.clone(),
        calls: groups.iter().map(|it| it.1).sum(),
        prompts: count(Interruption::Prompt),
        approvals: count(Interruption::Approval),
        denials: count(Interruption::Denial),
        trial: count(Interruption::Trial),
        causes,
    }
}
