//! The event that this binary's deciders derive for comparison with a recorded one.

use compiler::rules::Rules;
use contracts::{event::Event, events::RULES, record::Recorded};
use domain::{catalogue::Catalogue, execution::intake::Decision};
use policy::{ENGINE_VERSION, judges_as, verifier::Judge};

use crate::{
    moment::Moment,
    past::{NoCatalogue, Past},
    report::What,
};

pub enum Derived {
    /// A decision of the planner, verifier or executor in this state.
    Decision(Event),
    /// The event that records an external input.
    Input(What, Event),
    /// An external input that no decider validates before it is stored.
    Taken,
    /// The deciders would store nothing.
    Nothing(What, String),
    NotRederived(String),
}

/// The inputs to a decision other than the state.
pub struct Memory<'a> {
    pub judge: &'a Judge,
    pub past: &'a mut Past,
    pub moment: Moment,
    /// The latest catalog position that the history has referenced. Later decisions must not be based on an older
    /// one.
    pub least: u64,
}

/// The possible results of a decision whose inputs are not all recorded.
pub struct Candidates {
    /// The recorded event, if it is one of the possible results.
    pub same: Option<Event>,
    pub likeliest: Option<Event>,
}

impl Memory<'_> {
    /// Tries the catalog that the decision references, or otherwise the catalogs around its time, until one
    /// produces the recorded event. `possible` returns the possible decisions for a catalog, most likely first.
    pub fn find(
        &mut self,
        catalogue: Option<u64>,
        recorded: &Recorded,
        possible: impl Fn(&Judge, &Catalogue) -> Vec<Event>,
    ) -> Result<Candidates, NoCatalogue> {
        let mut found = Candidates {
            same: None,
            likeliest: None,
        };
        if let Some(sequence) = catalogue {
            let fold = self.past.at(sequence)?;
            self.past.fits(sequence, self.moment)?;
            let least = self.least;
            if sequence < least {
                return Err(NoCatalogue::Backwards { sequence, least });
            }
            found.add(possible(self.judge, &fold), recorded);
            return Ok(found);
        }
        for count in self.past.around(self.moment) {
            let fold = self.past.of(count);
            found.add(possible(self.judge, &fold), recorded);
            if found.same.is_some() {
                break;
            }
        }
        Ok(found)
    }

    /// Like [`Self::find`], but returns the decision itself.
    pub fn decided(
        &mut self,
        catalogue: Option<u64>,
        recorded: &Recorded,
        possible: impl Fn(&Judge, &Catalogue) -> Vec<Event>,
    ) -> Derived {
        match self.find(catalogue, recorded, possible) {
            Ok(found) => found.decision(),
            Err(error) => error.into(),
        }
    }
}

impl Candidates {
    fn add(&mut self, possible: Vec<Event>, recorded: &Recorded) {
        for event in possible {
            let event = crate::prose::worded_as(event, &recorded.event);
            if event == recorded.event {
                self.same = Some(event);
                return;
            }
            self.likeliest.get_or_insert(event);
        }
    }

    fn decision(self) -> Derived {
        match self.same.or(self.likeliest) {
            Some(event) => Derived::Decision(event),
            None => Derived::nothing_decided(),
        }
    }
}

impl Derived {
    pub fn nothing_decided() -> Self {
        Self::Nothing(
            What::Decision,
            "no decision is expected in this state at this time".to_owned(),
        )
    }

    /// Converts the result of intake's decider for an input that it must accept.
    pub fn admitted(what: What, decision: Decision) -> Self {
        match decision {
            Ok(events) => Self::first(what, events),
            Err(rejection) => {
                let code = rejection.code();
                Self::Nothing(
                    what,
                    format!("the input would be rejected with `{code}`: {rejection}"),
                )
            }
        }
    }

    pub fn first(what: What, events: Vec<Event>) -> Self {
        match events.into_iter().next() {
            Some(event) => Self::Input(what, event),
            None => Self::Nothing(
                what,
                "the request duplicates one that was already applied".to_owned(),
            ),
        }
    }
}

impl From<NoCatalogue> for Derived {
    fn from(error: NoCatalogue) -> Self {
        match error {
            NoCatalogue::BeyondEnd { .. }
            | NoCatalogue::Outdated { .. }
            | NoCatalogue::Backwards { .. }
            | NoCatalogue::Later { .. } => Self::Nothing(What::Catalogue, error.to_string()),
            NoCatalogue::Unknown(_) => Self::NotRederived(error.to_string()),
        }
    }
}

/// Returns the rules under which this event was decided, or the reason why this binary does not support them.
pub fn rules_of(event: &Event) -> Result<Rules, String> {
    let version = event.rules();
    let rules = Rules::of(version).ok_or_else(|| {
        format!("the event was decided under rules version {version}, but this binary supports 1 to {RULES}")
    })?;
    let (own, compiler) = (rules.compiler(), compiler_version(event));
    if let Some(version) = compiler.filter(|version| *version != own) {
        return Err(format!(
            "the plan was compiled by compiler version {version}, but rules version {} uses {own}",
            event.rules()
        ));
    }
    match engine_version(event).filter(|version| !judges_as(version)) {
        Some(engine) => Err(format!(
            "the event was evaluated by engine `{engine}`, but this binary has `{ENGINE_VERSION}`"
        )),
        None => Ok(rules),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only a compiled plan records the compiler version"
)]
fn compiler_version(event: &Event) -> Option<u32> {
    match event {
        Event::PlanCompiled(event) => Some(event.compiler_version),
        _ => None,
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only verdicts record the engine version"
)]
fn engine_version(event: &Event) -> Option<&str> {
    match event {
        Event::PlanVerified(event) => Some(&event.engine_version),
        Event::StepJudged(event) => Some(&event.engine_version),
        Event::PolicyActivated(event) => Some(&event.engine_version),
        Event::PolicyRefused(event) => Some(&event.engine_version),
        _ => None,
    }
}

/// Keeps only the first event of a decision. Events are stored one at a time and the decider continues from the
/// stored state, so the next event is always the first.
pub fn first(mut events: Vec<Event>) -> Vec<Event> {
    events.truncate(1);
    events
}
