//! The result of re-deriving a recorded event with this binary's deciders.

use compiler::rules::Rules;
use contracts::{event::Event, events::RULES_VERSION, record::RecordedEvent};
use domain::{catalogue::Catalogue, execution::intake::Decision};
use policy::{
    ENGINE_VERSION, can_reproduce,
    verifier::{PolicyEvaluator, TaskCitation},
};

use crate::{
    catalogue_history::{CatalogueHistory, CatalogueLookupError},
    decision_time::DecisionTime,
    report::DifferenceKind,
};

pub enum Derivation {
    /// A decision of the planner, verifier or executor in this state.
    Decision(Event),
    /// The event that records an external input.
    Input(DifferenceKind, Event),
    /// An external input that no decider validates before it is stored.
    Unvalidated,
    /// The deciders would store nothing.
    NoEvent(DifferenceKind, String),
    NotRederived(String),
}

/// The inputs to a decision other than the state.
pub struct DecisionContext<'a> {
    pub evaluator: &'a PolicyEvaluator,
    pub catalogues: &'a mut CatalogueHistory,
    pub decision_time: DecisionTime,
    /// The highest catalog sequence that the execution's events have referenced so far. Later decisions must not
    /// use an older catalog.
    pub min_catalogue: u64,
    /// Receives what a verdict states about its task.
    pub task_citations: Vec<TaskCitation>,
}

/// The possible results of a decision whose inputs are not all recorded.
pub struct Candidates {
    /// The recorded event, if it is one of the possible results.
    pub matching: Option<Event>,
    pub most_likely: Option<Event>,
}

impl DecisionContext<'_> {
    /// Tries the catalog that the decision references, or otherwise the catalogs around its time, until one
    /// produces the recorded event. `possible` returns the possible decisions for a catalog, most likely first.
    pub fn find(
        &mut self,
        catalogue: Option<u64>,
        recorded: &RecordedEvent,
        possible: impl Fn(&PolicyEvaluator, &Catalogue) -> Vec<Event>,
    ) -> Result<Candidates, CatalogueLookupError> {
        let mut found = Candidates {
            matching: None,
            most_likely: None,
        };
        if let Some(sequence) = catalogue {
            let fold = self.catalogues.at(sequence)?;
            self.catalogues
                .check_plausible(sequence, self.decision_time)?;
            let least = self.min_catalogue;
            if sequence < least {
                return Err(CatalogueLookupError::Backwards { sequence, least });
            }
            found.add(possible(self.evaluator, &fold), recorded);
            return Ok(found);
        }
        for count in self.catalogues.candidate_counts(self.decision_time) {
            let fold = self.catalogues.fold_first(count);
            found.add(possible(self.evaluator, &fold), recorded);
            if found.matching.is_some() {
                break;
            }
        }
        Ok(found)
    }

    /// Like [`Self::find`], but returns the decision itself.
    pub fn derive_decision(
        &mut self,
        catalogue: Option<u64>,
        recorded: &RecordedEvent,
        possible: impl Fn(&PolicyEvaluator, &Catalogue) -> Vec<Event>,
    ) -> Derivation {
        match self.find(catalogue, recorded, possible) {
            Ok(found) => found.decision(),
            Err(error) => error.into(),
        }
    }
}

impl Candidates {
    fn add(&mut self, possible: Vec<Event>, recorded: &RecordedEvent) {
        for event in possible {
            let event = crate::explanation_text::with_recorded_wording(event, &recorded.event);
            if event == recorded.event {
                self.matching = Some(event);
                return;
            }
            self.most_likely.get_or_insert(event);
        }
    }

    fn decision(self) -> Derivation {
        match self.matching.or(self.most_likely) {
            Some(event) => Derivation::Decision(event),
            None => Derivation::no_decision(),
        }
    }
}

impl Derivation {
    pub fn no_decision() -> Self {
        Self::NoEvent(
            DifferenceKind::Decision,
            "no decision is expected in this state at this time".to_owned(),
        )
    }

    /// Converts an intake decision on a recorded input. A rejection is reported as a difference, because the input
    /// was originally accepted.
    pub fn accepted_input(kind: DifferenceKind, decision: Decision) -> Self {
        match decision {
            Ok(events) => Self::first(kind, events),
            Err(rejection) => {
                let code = rejection.code();
                Self::NoEvent(
                    kind,
                    format!("the input would be rejected with `{code}`: {rejection}"),
                )
            }
        }
    }

    pub fn first(kind: DifferenceKind, events: Vec<Event>) -> Self {
        match events.into_iter().next() {
            Some(event) => Self::Input(kind, event),
            None => Self::NoEvent(
                kind,
                "the request duplicates one that was already applied".to_owned(),
            ),
        }
    }
}

impl From<CatalogueLookupError> for Derivation {
    fn from(error: CatalogueLookupError) -> Self {
        match error {
            CatalogueLookupError::BeyondEnd { .. }
            | CatalogueLookupError::Outdated { .. }
            | CatalogueLookupError::Backwards { .. }
            | CatalogueLookupError::Later { .. } => {
                Self::NoEvent(DifferenceKind::Catalogue, error.to_string())
            }
            CatalogueLookupError::Unknown(_) => Self::NotRederived(error.to_string()),
        }
    }
}

/// Returns the rules under which this event was decided, or the reason why this binary does not support them.
pub fn rules_of(event: &Event) -> Result<Rules, String> {
    let version = event.rules();
    let rules = Rules::of(version).ok_or_else(|| {
        format!("the event was decided under rules version {version}, but this binary supports 1 to {RULES_VERSION}")
    })?;
    let own = rules.compiler();
    let compiler = compiler_version(event);
    if let Some(version) = compiler.filter(|version| *version != own) {
        return Err(format!(
            "the plan was compiled by compiler version {version}, but rules version {} uses {own}",
            event.rules()
        ));
    }
    match engine_version(event).filter(|version| !can_reproduce(version)) {
        Some(engine) => Err(format!(
            "the event was evaluated by engine `{engine}`, but this binary uses `{ENGINE_VERSION}`"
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

/// Keeps only the first event of a decision. Events are stored one at a time and the decider resumes from the
/// stored state, so only the first can match the next recorded event.
pub fn keep_first(mut events: Vec<Event>) -> Vec<Event> {
    events.truncate(1);
    events
}
