//! Samples: one call for each combination of the values that policies distinguish.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::DEVELOPMENT,
    canonical::Digest,
    facts::{ActorType, Amount, Facts, StepFacts},
    ids::{TaskId, uuid_v5},
    limit::{LimitStanding, LocalTime, Tally},
    pointer,
    principal::TEAM_GRANT,
    task::{FieldKinds, InputOrigin, Origin, TargetFacts, TaskFacts},
    visible::ValueType,
    wording::format_money,
};
use serde_json::{Map, Value, json};
use skills::entry_point::is_reserved;
use uuid::Uuid;

use super::{
    Tool,
    literals::{Literals, OTHER},
};
use crate::{
    engine::{BUILT_IN, Engine},
    overlay::{entries_for, number::from_micros, read_scalars},
    probe,
};

/// The maximum number of samples for one list of policies.
const SAMPLES_MAX: usize = 1024;

/// A currency that no policy mentions: the ISO code for none.
const OTHER_CURRENCY: &str = "XXX";

/// One call by an agent, at noon on a Monday. Whatever it does not specify has a value that no policy mentions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sample {
    /// The arguments, by JSON pointer.
    pub arguments: BTreeMap<String, Value>,
    pub principal: Option<(ActorType, String)>,
    pub end_user: Option<String>,
    /// A team whose grant the caller has.
    pub team: Option<String>,
    /// The host or channel that acts for the caller.
    pub via: Option<String>,
    pub amount: Option<Amount>,
    /// The number of calls in each budget, including this one.
    pub counts: BTreeMap<String, u32>,
    /// The amount in each budget, in minor units, including this call.
    pub sums: BTreeMap<String, i64>,
    /// Whether the sensitive arguments come from the user's request.
    pub is_trusted: bool,
}

/// One thing in which calls can differ.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Dimension {
    Argument(String),
    /// Its values are pairs of a pointer and an argument.
    OtherTarget,
    EndUser,
    Team,
    Via,
    Count(String),
    Sum(String),
}

/// A policy whose values divide calls into kinds.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub id: &'a str,
    pub engine: &'a Engine,
    pub literals: &'a Literals,
    pub is_ordered: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    /// Only calls with the arguments that the policies mention.
    MatchingCalls,
    AllCalls,
    /// Also calls with a further target of the same kind.
    OtherTargets,
}

/// Returns samples for the policies, and whether these are all.
pub(super) fn of(policies: &[Source<'_>], tool: &Tool, coverage: Coverage) -> (Vec<Sample>, bool) {
    let mut dimensions: BTreeMap<Dimension, Vec<Value>> = BTreeMap::new();
    let mut principals = BTreeSet::new();
    let mut minors = BTreeSet::from([1]);
    let mut currencies = BTreeSet::new();
    for Source {
        engine, literals, ..
    } in policies
    {
        principals.extend(&literals.principals);
        for (path, literal) in &literals.compared {
            let path: Vec<&str> = path.iter().map(String::as_str).collect();
            match path.as_slice() {
                [.., "amount", "currency"] => currencies.extend(literal.as_str()),
                ["amount", "minor"] => {
                    minors.extend(literal.as_i64().map(|it| it.saturating_add(1)));
                }
                _ => {}
            }
            let Some((dimension, mut values)) = candidates(engine, tool, &path, literal) else {
                continue;
            };
            let mut others = Vec::new();
            match coverage {
                Coverage::MatchingCalls
                    if values.first().is_some_and(Value::is_string) && values.len() == 2 =>
                {
                    values.truncate(1);
                }
                Coverage::MatchingCalls | Coverage::AllCalls => {}
                Coverage::OtherTargets => others = other_targets(engine, tool, &path, &values),
            }
            for (dimension, values) in [(dimension, values), (Dimension::OtherTarget, others)] {
                let known = dimensions.entry(dimension).or_default();
                for value in values {
                    if !known.contains(&value) {
                        known.push(value);
                    }
                }
            }
        }
    }
    for dimension in [Dimension::EndUser, Dimension::Team] {
        if let Some(names) = dimensions.get_mut(&dimension) {
            let mut seen = BTreeSet::new();
            names.retain(|it| seen.insert(mentions(policies, it)));
        }
    }
    let mut product = Product {
        samples: vec![Sample::default()],
        is_complete: true,
    };
    for (dimension, values) in dimensions.iter().filter(|it| !it.1.is_empty()) {
        let unset = product.samples.len();
        product.vary(values, |sample, value| sample.set(dimension, value));
        if coverage == Coverage::MatchingCalls && matches!(dimension, Dimension::Argument(_)) {
            product.samples.drain(..unset);
        }
    }
    let principals: Vec<_> = principals.into_iter().cloned().collect();
    product.vary(&principals, |sample, it| {
        sample.principal = Some(it.clone());
    });
    if tool.moves_money() {
        currencies.insert(OTHER_CURRENCY);
        let amounts = currencies.iter().flat_map(|currency| {
            minors.iter().map(|minor| Amount {
                minor: *minor,
                currency: (*currency).to_owned(),
            })
        });
        product.vary(&amounts.collect::<Vec<_>>(), |sample, it| {
            sample.amount = Some(it.clone());
        });
    }
    if policies
        .iter()
        .any(|it| !sensitive_inputs(it.engine, tool).is_empty())
    {
        product.vary(&[true], |sample, it| sample.is_trusted = *it);
    }
    (product.samples, product.is_complete)
}

/// Returns where the policies name a person or a team. Rules treat two names alike if they are in the same lists, so a large
/// team needs only one sample.
fn mentions<'a>(
    policies: &[Source<'a>],
    name: &Value,
) -> BTreeSet<(usize, &'a [String], Option<String>)> {
    let folded = name.as_str().map(str::to_lowercase);
    let mut found = BTreeSet::new();
    for (index, source) in policies.iter().enumerate() {
        for (path, literal) in &source.literals.compared {
            let ignores_case = path.last().is_some_and(|it| it == "names");
            if literal == name || (ignores_case && literal.as_str() == folded.as_deref()) {
                // Any other policy may treat each name differently.
                found.insert((
                    index,
                    path.as_slice(),
                    (!source.is_ordered).then(|| name.to_string()),
                ));
            }
        }
    }
    found
}

struct Product {
    samples: Vec<Sample>,
    is_complete: bool,
}

impl Product {
    /// Adds a copy of every sample for each value.
    fn vary<T>(&mut self, values: &[T], set: impl Fn(&mut Sample, &T)) {
        let unset = self.samples.clone();
        for value in values {
            for mut sample in unset.iter().cloned() {
                if self.samples.len() == SAMPLES_MAX {
                    self.is_complete = false;
                    return;
                }
                set(&mut sample, value);
                self.samples.push(sample);
            }
        }
    }
}

/// Returns the values on both sides of a comparison.
fn candidates(
    engine: &Engine,
    tool: &Tool,
    path: &[&str],
    literal: &Value,
) -> Option<(Dimension, Vec<Value>)> {
    let exceeded = || Some(vec![literal.as_i64()?.saturating_add(1).into()]);
    let covers = |name: &str| {
        let limit = engine.limits.get(name);
        limit.is_some_and(|it| {
            crate::limits::counts(it, (&tool.skill, &tool.action), tool.moves_money())
        })
    };
    match *path {
        ["caller", "teams"] => Some((Dimension::Team, vec![literal.clone()])),
        ["caller", "principals"] => Some((Dimension::Via, vec![literal.clone()])),
        ["task", "endUser"] | ["caller", "person" | "names"] => {
            Some((Dimension::EndUser, vec![literal.clone()]))
        }
        ["limits", name, "count"] if covers(name) => {
            Some((Dimension::Count(name.to_owned()), exceeded()?))
        }
        ["limits", name, "amount", "minor"] if covers(name) => {
            Some((Dimension::Sum(name.to_owned()), exceeded()?))
        }
        ["inputs", name, ref attribute @ ..] => {
            let input = engine.overlay.input(name)?;
            let mut pointers = [&input.from, &input.others]
                .into_iter()
                .flat_map(|it| entries_for(it, &tool.skill, &tool.action));
            let pointer = pointers.next()?;
            let literal = match engine.overlay.folders_for(name) {
                Some(folders) => paths::folders::absolute(literal.as_str()?, folders.places())
                    .next()?
                    .into(),
                None => literal.clone(),
            };
            let values = argument_values(input.kind, attribute.first().copied(), &literal);
            Some((Dimension::Argument(pointer.clone()), values))
        }
        _ => None,
    }
}

fn other_targets(engine: &Engine, tool: &Tool, path: &[&str], values: &[Value]) -> Vec<Value> {
    let ["inputs", name, ..] = path else {
        return Vec::new();
    };
    let pointers = engine
        .overlay
        .input(name)
        .into_iter()
        .flat_map(|it| entries_for(&it.others, &tool.skill, &tool.action));
    pointers
        .flat_map(|at| values.iter().map(move |it| json!([at, it])))
        .collect()
}

/// Returns arguments that satisfy a comparison of one of their attributes, and arguments that do not.
fn argument_values(kind: ValueType, attribute: Option<&str>, literal: &Value) -> Vec<Value> {
    let text = literal.as_str().unwrap_or_default();
    let number = literal.as_i64().unwrap_or_default();
    let matching = match (kind, attribute) {
        (ValueType::Boolean, _) => return vec![true.into(), false.into()],
        (ValueType::Sql, _) => return vec!["SELECT 1".into(), "COMMIT".into(), OTHER.into()],
        (ValueType::Integer, _) => {
            return [-1, 0, 1].map(|it| number.saturating_add(it).into()).into();
        }
        (ValueType::Number, _) => {
            return [-1, 0, 1]
                .map(|it| from_micros(number.saturating_add(it)))
                .into();
        }
        (ValueType::Path, Some("within" | "under" | "mayBeUnder")) => {
            format!("{}/{OTHER}", text.trim_end_matches('/'))
        }
        (ValueType::Path, Some("parts")) => format!("/{OTHER}/{text}"),
        (ValueType::Path, Some("extension")) => format!("/{OTHER}.{text}"),
        (ValueType::Url, Some("host" | "domains")) => format!("https://{text}/"),
        (ValueType::Email, Some("domain" | "domains")) => format!("someone@{text}"),
        (ValueType::String | ValueType::Account, _)
        | (_, Some("text" | "equals" | "mayEqual"))
        | (ValueType::Command, Some("program")) => text.to_owned(),
        (ValueType::Path | ValueType::Url | ValueType::Email | ValueType::Command, _) => {
            return Vec::new();
        }
    };
    let other = match kind {
        ValueType::Path => format!("/{OTHER}"),
        ValueType::Url => "https://other.invalid/".to_owned(),
        ValueType::Email => "someone@other.invalid".to_owned(),
        ValueType::String
        | ValueType::Account
        | ValueType::Integer
        | ValueType::Number
        | ValueType::Boolean
        | ValueType::Sql
        | ValueType::Command => OTHER.to_owned(),
    };
    vec![matching.into(), other.into()]
}

fn sensitive_inputs(engine: &Engine, tool: &Tool) -> FieldKinds {
    let in_bundle = engine.tasks.sensitive_inputs.get(&tool.name());
    let all = tool
        .sensitive_inputs
        .iter()
        .chain(in_bundle.into_iter().flatten());
    all.map(|(at, kind)| (at.clone(), kind.clone())).collect()
}

impl Sample {
    fn set(&mut self, dimension: &Dimension, value: &Value) {
        let number = value.as_i64().unwrap_or_default();
        match dimension {
            Dimension::Argument(pointer) => {
                self.arguments.insert(pointer.clone(), value.clone());
            }
            Dimension::OtherTarget => {
                if let Some([Value::String(at), value]) = value.as_array().map(Vec::as_slice) {
                    self.arguments.insert(at.clone(), value.clone());
                }
            }
            Dimension::Team => self.team = value.as_str().map(str::to_owned),
            Dimension::Via => self.via = value.as_str().map(str::to_owned),
            Dimension::EndUser => self.end_user = value.as_str().map(str::to_owned),
            Dimension::Count(name) => {
                self.counts
                    .insert(name.clone(), u32::try_from(number).unwrap_or(u32::MAX));
            }
            Dimension::Sum(name) => {
                self.sums.insert(name.clone(), number);
            }
        }
    }

    /// Describes what distinguishes this call. The description is empty for a call that no policy singles out.
    pub fn describe(&self) -> String {
        let arguments = self.arguments.iter();
        let mut parts: Vec<String> = arguments
            .map(|(at, value)| format!("{} is {value}", at.trim_start_matches('/')))
            .collect();
        parts.extend(
            self.amount
                .as_ref()
                .map(|it| format!("the amount is {}", format_money(it))),
        );
        parts.extend(
            self.principal
                .as_ref()
                .map(|(_, id)| format!("{id} calls it")),
        );
        parts.extend(
            self.team
                .iter()
                .map(|it| format!("a member of {it} calls it")),
        );
        parts.extend(self.via.iter().map(|it| format!("it comes through {it}")));
        parts.extend(self.end_user.as_ref().map(|id| format!("it acts for {id}")));
        parts.extend(
            self.counts
                .values()
                .map(|count| format!("it is call {count} of its budget")),
        );
        parts.extend(
            self.sums
                .keys()
                .map(|name| format!("the budget `{name}` is used up")),
        );
        parts.join(" and ")
    }

    pub(super) fn facts(&self, engine: &Engine, tool: &Tool) -> Option<(Facts, StepFacts)> {
        let pin = format!("{}@1.0.0#{}", tool.skill, Digest::of(b"sample"))
            .parse()
            .ok()?;
        let (mut facts, mut step) = probe::sample(ActorType::Agent, false, &pin).ok()?;
        if let Some((kind, id)) = &self.principal {
            facts.actor.kind = *kind;
            facts.actor.id = id.parse().ok()?;
        }
        facts.actor.via = self.via.as_ref().and_then(|it| it.parse().ok());
        facts
            .actor
            .grants
            .extend(self.team.iter().map(|it| format!("{TEAM_GRANT}{it}")));
        let publisher = if is_reserved(tool.skill.as_str()) {
            BUILT_IN
        } else {
            engine
                .publishers
                .first()
                .map_or(DEVELOPMENT, String::as_str)
        };
        publisher.clone_into(&mut step.publisher);
        step.action = tool.action.clone();
        step.effect = tool.effect;
        step.declared_risk = tool.risk;
        step.labels.clone_from(&tool.labels);
        step.amount.clone_from(&self.amount);
        step.time = Some(LocalTime {
            hour: 12,
            minute: 0,
            weekday: 1,
        });
        engine.overlay.relabel(&mut step);
        let mut inputs = Value::Object(Map::new());
        for (at, value) in &self.arguments {
            insert(&mut inputs, &pointer::tokens(at).collect::<Vec<_>>(), value);
        }
        step.bundle_inputs = engine.overlay.read(&step, &inputs, &[]);
        step.task = Some(Box::new(
            self.task(&sensitive_inputs(engine, tool), &inputs),
        ));
        let covering = engine.covering_limits(&step);
        let limits = covering.map(|(name, _)| (name.clone(), self.standing(name, &step)));
        step.limits = limits.collect();
        Some((facts, step))
    }

    fn standing(&self, budget: &str, step: &StepFacts) -> LimitStanding {
        let share = step.share();
        let sum = self.sums.get(budget).copied().unwrap_or(0);
        LimitStanding {
            window: String::new(),
            source: None,
            tally: Tally {
                count: self.counts.get(budget).copied().unwrap_or(1),
                amount: share.amount.map(|it| Amount {
                    minor: it.minor.max(sum),
                    ..it
                }),
                unsummed: share.unsummed,
            },
        }
    }

    fn task(&self, sensitive: &FieldKinds, inputs: &Value) -> TaskFacts {
        let origins = sensitive.iter().map(|(pointer, kind)| {
            let first = read_scalars(pointer, inputs).values.into_iter().next();
            InputOrigin {
                origin: if self.is_trusted {
                    Origin::Request
                } else {
                    Origin::Unknown
                },
                ..InputOrigin::unknown(
                    first.map_or_else(|| pointer.clone(), |it| it.at),
                    kind.clone(),
                )
            }
        });
        // An implicit task, which a plain MCP client has, knows neither an end user nor a request.
        let id = if self.end_user.is_some() || self.is_trusted {
            Uuid::nil()
        } else {
            uuid_v5(&Uuid::nil(), b"sample")
        };
        TaskFacts {
            id: TaskId::of(id),
            version: 0,
            end_user: self.end_user.clone(),
            teams: BTreeSet::new(),
            reads: Vec::new(),
            expires_at: None,
            has_ended: false,
            repeats: None,
            identity: None,
            identical: Vec::new(),
            standing_end: None,
            has_declaration: false,
            declared: None,
            origins: (!sensitive.is_empty()).then(|| origins.collect()),
            targets: Some(TargetFacts {
                trusted: self.is_trusted,
                ..TargetFacts::default()
            }),
            trusted_outputs: FieldKinds::new(),
            standing: None,
            confirmation: None,
            call: None,
        }
    }
}

/// Sets a value in a document. The token `*` selects the only item of a list.
fn insert(document: &mut Value, tokens: &[String], value: &Value) {
    let Some((token, rest)) = tokens.split_first() else {
        return document.clone_from(value);
    };
    if document.is_null() {
        *document = if token == "*" {
            json!([null])
        } else {
            json!({})
        };
    }
    let child = match document {
        Value::Array(items) => items.first_mut(),
        Value::Object(fields) => Some(fields.entry(token.as_str()).or_insert(Value::Null)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    };
    if let Some(child) = child {
        insert(child, rest, value);
    }
}
