//! The bugs that are deliberately injected to test the simulation, and the number of seeds within which each must
//! be detected.

use contracts::planted::Bug;

pub struct PlantedBug {
    pub bug: Bug,
    /// The maximum number of seeds to try. It is several times the number needed in practice, so that an unrelated
    /// change to the simulation does not make the test fail by chance.
    pub seeds_max: u64,
}

const fn planted_bug(bug: Bug, within: u64) -> Hunt {
    Hunt { bug, within }
}

pub const PLANTED_BUGS: [Hunt; Bug::ALL.len()] = [
    hunt(Bug::AckBeforeRest, 200),
    hunt(Bug::LostTimer, 1000),
    hunt(Bug::ForeignWakeUp, 500),
    hunt(Bug::OwnById, 200),
    hunt(Bug::StaleNothing, 1500),
    hunt(Bug::VoteWithoutBlock, 1000),
    hunt(Bug::OldBundle, 200),
    hunt(Bug::NoGuard, 2000),
    hunt(Bug::KeyForgetsExecution, 200),
    hunt(Bug::TakeoverIsRetry, 6000),
    hunt(Bug::SiblingStarts, 200),
    hunt(Bug::RequesterVotes, 500),
    hunt(Bug::LateVote, 500),
    hunt(Bug::PutOffForgets, 1500),
    hunt(Bug::EndWithoutAppend, 6000),
    hunt(Bug::SendsAfterPause, 6000),
    hunt(Bug::KeepsWriting, 500),
    hunt(Bug::RepeatsInDoubt, 1000),
    hunt(Bug::EndForgetsReports, 1500),
    hunt(Bug::AbsenceIsTry, 500),
    hunt(Bug::ApprovedUnderHold, 3000),
    hunt(Bug::WordIsNothing, 500),
    hunt(Bug::ForgetsCondition, 200),
    hunt(Bug::SkippedIsDone, 200),
    hunt(Bug::AwaitsSkipped, 200),
    hunt(Bug::UndoneAnyhow, 1000),
    hunt(Bug::UndoneUnasked, 2000),
    hunt(Bug::EarlySignalLost, 1500),
    hunt(Bug::RedoneUnderOldKey, 2500),
    hunt(Bug::ItemDoubled, 200),
    hunt(Bug::ScheduledTwice, 3000),
    hunt(Bug::DeputyAnyTime, 1500),
    hunt(Bug::CorrectorApproves, 1500),
    hunt(Bug::RepetitionIsFree, 1500),
    hunt(Bug::RefundsAsPlanned, 1500),
    hunt(Bug::DividesAsIntegers, 1500),
];
