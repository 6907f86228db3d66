//! Sample requests for validating a bundle's schema.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::Schema;
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    facts::{Actor, ActorType, Amount, FACTS_VERSION, Facts, PlanFlow, StepFacts, TextSignal},
    ids::Pin,
    limit::{InputType, InputValue, LimitStanding, LocalTime, Tally},
    manifest::{DeclaredRisk, Effect},
    plan::Mode,
};

use crate::{
    bundle_error::BundleError,
    defaults,
    limits::context::BundleFacts,
    overlay,
    request::{CedarAction, InputContext, Principal, Vocabulary},
};

/// Validates sample requests against the schema. Real requests are not validated individually, because they all
/// have the same shape as these samples.
pub(crate) fn probe(
    vocabulary: &Vocabulary,
    bundle: &Bundle,
    schema: &Schema,
) -> Result<(), BundleError> {
    let mut result = Ok(());
    for (time, plan_amount) in [(true, true), (true, false), (false, true), (false, false)] {
        // The schema of an older bundle may lack `time` and `planAmount`. That is valid, because its policies do
        // not read them.
        let is_older = !time && !defaults::declares_inputs_or_limits(bundle);
        if time || is_older {
            let optional = OptionalAttributes { plan_amount, time };
            result = probe_with(&optional, vocabulary, bundle, schema);
        }
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Returns sample values for the inputs, limits and time of day that a bundle's policies can read. Inputs and
/// limits are included only if `full` is set.
fn sample_bundle_facts<'a>(
    bundle: &'a Bundle,
    optional: &OptionalAttributes,
    full: bool,
) -> BundleFacts<'a> {
    const STRING: &InputValue = &InputValue::String(String::new());
    const STANDING: &LimitStanding = &LimitStanding {
        source: None,
        window: String::new(),
        tally: Tally {
            count: 1,
            amount: Some(Amount {
                minor: 1,
                currency: String::new(),
            }),
            unsummed: false,
        },
    };
    let time = LocalTime {
        hour: 0,
        minute: 0,
        weekday: 1,
    };
    let input = |(name, kind): (&'a String, &InputType)| {
        let value = match kind {
            InputType::String => STRING,
            InputType::Integer => &InputValue::Integer(1),
            InputType::Boolean => &InputValue::Boolean(true),
        };
        (name.as_str(), value)
    };
    let mut facts = BundleFacts {
        inputs: BTreeMap::new(),
        visible: BTreeMap::new(),
        time: optional.time.then_some(time),
        limits: BTreeMap::new(),
        ..BundleFacts::default()
    };
    if full {
        facts.inputs.extend(bundle.inputs.iter().map(input));
        for (name, visible) in &bundle.visible {
            facts
                .visible
                .insert(name.as_str(), overlay::context::sample(visible.kind));
        }
        for name in bundle.limits.keys() {
            facts.limits.insert(name.as_str(), STANDING);
        }
    }
    facts
}

/// Context attributes that the schema of an older bundle may lack.
struct OptionalAttributes {
    plan_amount: bool,
    time: bool,
}

fn probe_with(
    optional: &OptionalAttributes,
    vocabulary: &Vocabulary,
    bundle: &Bundle,
    schema: &Schema,
) -> Result<(), BundleError> {
    let pin: Pin = format!("probe@1.0.0#{}", Digest::of(b"probe"))
        .parse()
        .map_err(|error| incompatible_schema(&error))?;
    let sample_amount = Amount {
        minor: 1,
        currency: "EUR".to_owned(),
    };
    let overlay = overlay::Overlay::of(bundle);
    for kind in [ActorType::User, ActorType::Service, ActorType::Agent] {
        for full in [false, true] {
            let (facts, step) =
                sample(kind, full, &pin).map_err(|error| incompatible_schema(&error))?;
            let sum = (full && optional.plan_amount).then_some(&sample_amount);
            let bundle_facts = BundleFacts {
                overlay: overlay.as_ref(),
                ..sample_bundle_facts(bundle, optional, full)
            };
            let thresholds = &bundle.thresholds;
            let prepared = vocabulary
                .prepare(
                    (&facts, Principal::of(&facts.actor)),
                    sum,
                    &step,
                    &bundle_facts,
                    thresholds,
                    Some(schema),
                )
                .map_err(|error| incompatible_schema(&error))?;
            for action in [CedarAction::RunAutonomous, CedarAction::RunAssisted] {
                vocabulary
                    .context(&prepared, &InputContext::of(&step))
                    .and_then(|context| {
                        vocabulary.request(&prepared, action, context, Some(schema))
                    })
                    .map_err(|error| incompatible_schema(&error))?;
            }
        }
    }
    Ok(())
}

pub(crate) fn incompatible_schema(error: &dyn std::fmt::Display) -> BundleError {
    BundleError::SchemaIncompatible {
        error: error.to_string(),
    }
}

/// Returns sample facts, with either all optional fields or none.
pub(crate) fn sample(
    kind: ActorType,
    full: bool,
    pin: &Pin,
) -> Result<(Facts, StepFacts), contracts::ids::InvalidId> {
    let some = |text: &str| BTreeSet::from_iter(full.then(|| text.to_owned()));
    let signals: BTreeSet<TextSignal> = if full {
        [
            TextSignal::InstructionOverride,
            TextSignal::SecretRequest,
            TextSignal::ControlBypass,
            TextSignal::HiddenText,
        ]
        .into()
    } else {
        BTreeSet::new()
    };
    let facts = Facts {
        version: FACTS_VERSION,
        actor: Actor {
            task: None,
            via: None,
            name_since: None,
            client: None,
            kind,
            id: "probe".parse()?,
            grants: some("probe"),
        },
        channel: full.then(|| "probe".to_owned()),
        mode: Mode::Autonomous,
        signals: signals.clone(),
        sightings: Vec::new(),
        flow: PlanFlow::default(),
        steps: BTreeMap::new(),
    };
    let step = StepFacts {
        task: None,
        other_payments: None,
        requires_approval: false,
        bundle_labels: BTreeSet::new(),
        lost_grants: BTreeSet::new(),
        drafter: None,
        doubtful_inputs: BTreeSet::new(),
        bundle_inputs: BTreeMap::new(),
        flow: None,
        undoes: false,
        batch: None,
        batch_size: None,
        max_polls: None,
        uses: pin.clone(),
        action: "probe".parse()?,
        publisher: "probe".to_owned(),
        effect: Effect::Read,
        declared_risk: DeclaredRisk::Low,
        labels: some("probe"),
        uses_secrets: full,
        inputs_known: true,
        amount: full.then(|| Amount {
            minor: 1,
            currency: "EUR".to_owned(),
        }),
        unread_amount: Vec::new(),
        signals,
        sightings: Vec::new(),
        inputs: BTreeMap::new(),
        time: None,
        limits: BTreeMap::new(),
    };
    Ok((facts, step))
}
