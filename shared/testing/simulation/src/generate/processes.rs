//! An execution that uses batches or control flow, while faults and operators interfere with it.

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

use super::{change, delay_by, faults::fault, pick_intake, rare, send, timed};
use crate::{
    rng::SeededRng,
    script::{
        Bundle, CatalogueRequest, Control, CrashSite, ExecutionName, ExecutionRequest, Fault,
        Instance, MessageKind, Person, Plan, PrincipalRequest, Submit, SubmittedResolution,
        TaskRequest, TimedAction, Vote, When,
    },
};

const BUNDLES: &[Bundle] = &[
    Bundle::Strict,
    Bundle::Closed,
    Bundle::Limited,
    Bundle::Deputies,
    Bundle::Serial,
    Bundle::Throttled,
];

struct Generator<'a> {
    of: ExecutionName,
    plan: Plan,
    rng: &'a mut SeededRng,
    actions: Vec<TimedAction>,
}

pub fn process(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    let plan = match rng.below(100) {
        0..20 => Plan::Batch,
        20..34 => Plan::Purge,
        34..52 => Plan::Payroll,
        52..66 => Plan::Lenient,
        66..70 => Plan::Bulk,
        70..86 => Plan::Fallback,
        _ => Plan::Poll,
    };
    let mut generator = Generator {
        of,
        plan,
        rng,
        actions: Vec::new(),
    };
    generator.submit();
    generator.vote();
    for _ in 0..generator.rng.below(4) {
        generator.interfere();
    }
    generator.recover();
    generator.actions
}

impl Generator<'_> {
    fn send(&mut self, when: When, request: ExecutionRequest) {
        let action = send(self.of, request, self.rng);
        self.actions.push(timed(when, action));
    }

    fn change(&mut self, when: When, request: CatalogueRequest) {
        self.actions.push(timed(when, change(request, self.rng)));
    }

    /// Returns a time at which steps or items are likely to be running.
    fn busy_time(&mut self) -> When {
        let event = if self.plan == Plan::Fallback {
            EventName::ExecutionStarted
        } else {
            EventName::BatchStarted
        };
        When::after(self.of, event, self.rng.pick(&[0, 0, 3, 15, 300, 1200]))
    }

    fn submit(&mut self) {
        let early = When::At(self.rng.below(500));
        if self.rng.percent(50) {
            let bundle = self.rng.pick(if self.plan == Plan::Payroll {
                &[Bundle::Budgeted, Bundle::Budgeted, Bundle::BudgetedDeputies]
            } else {
                BUNDLES
            });
            self.change(early, CatalogueRequest::Activate(bundle));
        }
        let is_in_task = self.rng.percent(15);
        if is_in_task {
            self.change(early, CatalogueRequest::Task(TaskRequest::Open));
        }
        let submit = Submit {
            by: if is_in_task { Person::Tod } else { Person::Ada },
            plan: self.plan,
            keyed: !is_in_task,
            manual_start: false,
            mode: if self.rng.percent(10) {
                Mode::Assist
            } else {
                Mode::Autonomous
            },
            deadline_ms: self.rng.percent(6).then_some(self.rng.between(500, 9000)),
        };
        let when = When::At(self.rng.between(1000, 3000));
        self.send(when, ExecutionRequest::Submit(submit));
    }

    /// Generates votes at intervals. The first one is sometimes by an approver whose vote then lapses.
    fn vote(&mut self) {
        use PrincipalRequest::{Add, Demote, Revoke};
        let mut when = When::after(self.of, EventName::StepBlocked, 20);
        if self.rng.percent(30) {
            self.change(When::At(0), CatalogueRequest::Principal(Add, Person::Ivy));
            let vote = ExecutionRequest::Vote(Vote::approval(Person::Ivy));
            self.send(delay_by(when, 50), vote);
            let (at, request) = (self.busy_time(), self.rng.pick(&[Revoke, Demote]));
            self.change(at, CatalogueRequest::Principal(request, Person::Ivy));
        }
        for _ in 0..6 {
            if self.rng.percent(35) {
                use MessageKind::{Correction, DropFirst, DropLast};
                let kind = self.rng.pick(&[DropFirst, DropLast, DropLast, Correction]);
                self.send(when, ExecutionRequest::Message(kind));
            }
            let vote = Vote {
                approves: self.rng.percent(94),
                ..Vote::approval(self.rng.pick(&[Person::Grace, Person::Heidi]))
            };
            when = delay_by(when, self.rng.pick(&[0, 100, 100]));
            self.send(when, ExecutionRequest::Vote(vote));
            when = delay_by(when, self.rng.between(100, 2500));
        }
    }

    fn interfere(&mut self) {
        let when = self.busy_time();
        match self.rng.below(13) {
            0..2 => self.actions.extend(fault(when, self.rng)),
            2..5 => {
                let process = Instance::of(Service::Executor, pick_intake(self.rng));
                let at = self.rng.pick(CrashSite::COMMON);
                self.actions.push(timed(when, Fault::Crash { process, at }));
            }
            5..7 => self.actions.extend(rare::hold(when, self.rng)),
            7..10 => {
                let bundle = self.rng.pick(BUNDLES);
                self.change(when, CatalogueRequest::Activate(bundle));
            }
            10..12 => {
                self.send(when, ExecutionRequest::Control(Control::Pause));
                let later = delay_by(when, self.rng.between(20, 3000));
                self.send(later, ExecutionRequest::Control(Control::Resume));
            }
            _ => self.send(when, ExecutionRequest::Cancel(Person::Ada)),
        }
    }

    /// Generates resolutions and retries. Some follow the first failed attempt, because the run may fail only after the
    /// script has stopped waiting for events.
    fn recover(&mut self) {
        use SubmittedResolution::{Again, Done, NotDone};
        for event in [EventName::StepFailed, EventName::ExecutionFailed] {
            let mut when = When::after(self.of, event, 0);
            for _ in 0..self.rng.below(4) {
                when = delay_by(when, self.rng.between(5, 4000));
                let request = self.rng.pick(&[
                    ExecutionRequest::Control(Control::Retry),
                    ExecutionRequest::Control(Control::Again),
                    ExecutionRequest::Message(MessageKind::CorrectedRetry),
                    ExecutionRequest::Message(MessageKind::DroppingRetry),
                    ExecutionRequest::Message(MessageKind::ReopeningRetry),
                    ExecutionRequest::Resolve(Person::Root, Done),
                    ExecutionRequest::Resolve(Person::Root, NotDone),
                    ExecutionRequest::Resolve(Person::Root, Again),
                ]);
                self.send(when, request);
            }
        }
    }
}
