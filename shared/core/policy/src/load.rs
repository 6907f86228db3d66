//! Builds an engine from a bundle, or reports all errors at once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::OnceLock,
};

use cedar_policy::{
    CedarSchemaError, Entities, Policy, PolicyId, PolicySet, Schema, SchemaError, ValidationError,
    ValidationMode, Validator,
};
use contracts::{
    bundle::{Bundle, BundleFinding},
    pointer,
};
use miette::Diagnostic;

use crate::{
    annotations::Annotations,
    bundle_error::{BundleError, policy_path},
    defaults,
    dependencies::{self, InputFact},
    engine::{Engine, LoadedPolicy},
    exemptions,
    limits::{check, window},
    nesting,
    offered::{OfferCache, condition::LazyCondition},
    ordered::{self, OrderedRules, limits::ListedValues},
    overlay::{self, Overlay},
    probe::{incompatible_schema, probe},
    request::{CedarAction, Vocabulary},
    slices::Slices,
    tasks, trust,
    verdict_cache::VerdictCache,
};

/// Maximum number of policies in a bundle. It bounds evaluation time when every policy applies to the same action.
const POLICIES_MAX: usize = 1_000;

/// Maximum combined size of all policy text: an order of magnitude more than a person can review.
const POLICY_BYTES_MAX: usize = 1024 * 1024;

/// The largest integer that all JSON parsers represent exactly.
const INTEGER_MAX: i64 = 1 << 53;

/// A policy and its source location.
struct LocatedPolicy<'b> {
    file: &'b str,
    /// The line, such as `line 3: `.
    location: String,
    /// The `@id`, or the location if the policy has no valid `@id`.
    id: String,
    policy: Policy,
    annotations: Annotations,
}

impl LocatedPolicy<'_> {
    const fn is_ordered(&self) -> bool {
        self.annotations.labels.rule.is_some()
    }
}

impl Engine {
    /// Validates and loads a bundle. All errors are reported at once.
    pub fn load(bundle: &Bundle) -> Result<Self, Vec<BundleFinding>> {
        build_engine(bundle)?.with_pending(bundle)
    }
}

fn build_engine(bundle: &Bundle) -> Result<Engine, Vec<BundleFinding>> {
    // Do not examine an oversized bundle any further.
    if let Some(finding) = check_size(bundle) {
        return Err(vec![finding]);
    }
    let mut findings = check_thresholds(bundle);
    findings.extend(check::findings(bundle, is_identifier));
    findings.extend(check::concurrency_findings(bundle));
    findings.extend(overlay::check::findings(bundle));
    findings.extend(tasks::check::findings(&bundle.tasks));
    findings.extend(trust::findings(&bundle.trust));
    findings.extend(exemptions::findings(bundle));
    findings.extend(check_hook_commands(bundle));
    let schema = load_schema(bundle)
        .map_err(|finding| findings.push(finding))
        .ok();
    let found = parse_policies(bundle, &mut findings);
    if let Some(schema) = &schema {
        let (rules, others): (Vec<_>, Vec<_>) = found.iter().partition(|it| it.is_ordered());
        findings.extend(validate_policies(&others, bundle, schema));
        // Rules read parts of the context that a bundle's own schema may lack.
        if !rules.is_empty()
            && let Ok(built_in) = load_schema(&defaults::declarable_part(bundle, is_identifier))
        {
            findings.extend(validate_policies(&rules, bundle, &built_in));
        }
    }
    let all = dependencies::all_facts(bundle);
    let reads: Vec<_> = found
        .iter()
        .map(|found| dependencies::facts_read_by(&found.policy, &all))
        .collect();
    let limits = bundle.limits.keys().filter(|name| is_identifier(name));
    findings.extend(check::unused_limit_findings(limits, reads.iter()));
    let schema = match schema {
        Some(schema) if findings.is_empty() => schema,
        Some(_) | None => return Err(sort_findings(findings)),
    };
    let rules = found
        .iter()
        .filter(|it| it.is_ordered())
        .map(|it| it.policy.clone())
        .collect();
    let found = found.into_iter().zip(reads).collect();
    let mut engine =
        assemble(bundle, found, &schema).map_err(|error| vec![error.finding_at("/schema")])?;
    engine.ordered = ordered::loading::load(rules, &mut engine.policies)
        .map_err(|error| vec![error.finding_at("/policies")])?;
    engine.listed_values = ListedValues::of(&engine.ordered);
    engine
        .listed_values
        .check(&engine.limits)
        .map_err(|error| vec![error.finding_at("/limits")])?;
    Ok(engine)
}

fn sort_findings(mut findings: Vec<BundleFinding>) -> Vec<BundleFinding> {
    findings.sort();
    findings.dedup();
    findings
}

fn check_size(bundle: &Bundle) -> Option<BundleFinding> {
    let bytes = bundle.policies.values().map(String::len).sum();
    let max = if ordered::is_used_by(bundle) {
        ordered::BYTES_MAX
    } else {
        POLICY_BYTES_MAX
    };
    (bytes > max).then(|| BundleError::TooLarge { bytes, max }.finding_at("/policies"))
}

fn check_hook_commands(bundle: &Bundle) -> Option<BundleFinding> {
    let bytes = bundle.hook.as_ref()?.commands.as_ref()?.len();
    let max = contracts::bundle::HOOK_COMMANDS_BYTES_MAX;
    let error = BundleError::HookCommandsTooLarge { bytes, max };
    (bytes > max).then(|| error.finding_at("/hook/commands"))
}

fn check_thresholds(bundle: &Bundle) -> Vec<BundleFinding> {
    let mut findings = Vec::new();
    for (name, value) in &bundle.thresholds {
        let path = pointer::join("/thresholds", name);
        if !is_identifier(name) {
            let name = name.clone();
            findings.push(BundleError::ThresholdName { name }.finding_at(&*path));
        }
        if !(-INTEGER_MAX..=INTEGER_MAX).contains(value) {
            findings.push(BundleError::ThresholdRange { value: *value }.finding_at(path));
        }
    }
    findings
}

pub(crate) fn is_identifier(name: &str) -> bool {
    const KEYWORDS: [&str; 10] = [
        "true", "false", "if", "then", "else", "in", "is", "like", "has", "__cedar",
    ];
    (1..=64).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
        && !name.starts_with(|c: char| c.is_ascii_digit())
        && !KEYWORDS.contains(&name)
}

pub(crate) fn load_schema(bundle: &Bundle) -> Result<Schema, BundleFinding> {
    let text = if bundle.schema.is_empty() {
        defaults::SCHEMA
    } else {
        &bundle.schema
    };
    if let Err(error) = nesting::check_schema(text) {
        let error = error.to_string();
        return Err(BundleError::Schema { error }.finding_at("/schema"));
    }
    let usable = defaults::declarable_part(bundle, is_identifier);
    // The schema of an older bundle declares neither inputs nor limits, and may define its own types with those
    // names.
    if !bundle.schema.is_empty() && !defaults::declares_inputs_or_limits(bundle) {
        let declared = defaults::thresholds_schema(&usable.thresholds);
        match parse_schema(text, &declared) {
            Err(error) if ["Inputs", "Limits"].iter().any(|name| error.contains(name)) => {}
            parsed => {
                return parsed.map_err(|error| BundleError::Schema { error }.finding_at("/schema"));
            }
        }
    }
    parse_schema(text, &defaults::generated_types(&usable))
        .map_err(|error| BundleError::Schema { error }.finding_at("/schema"))
}

fn parse_schema(text: &str, declared: &str) -> Result<Schema, String> {
    match Schema::from_cedarschema_str(&format!("{text}\n{declared}")) {
        // Treat warnings as errors. They report names that shadow others, such as Cedar's built-in types.
        Ok((schema, warnings)) => match warnings.map(|warning| warning.to_string()).min() {
            None => Ok(schema),
            Some(error) => Err(error),
        },
        Err(error) => Err(schema_error(&error, text)),
    }
}

/// Describes a schema error deterministically, because findings are stored in the event log. Cedar reports names in
/// hash map order, so lists of names are sorted, and errors that name an arbitrary one of several declarations get
/// a generic message.
fn schema_error(error: &CedarSchemaError, text: &str) -> String {
    match error {
        CedarSchemaError::Schema(
            SchemaError::TypeNotDefined(_)
            | SchemaError::ActionNotDefined(_)
            | SchemaError::UndeclaredEntityTypes(_),
        ) => {
            let message = error.to_string();
            let Some((what, names)) = message.split_once(": ") else {
                return message;
            };
            let mut names: Vec<&str> = names.split(", ").collect();
            names.sort_unstable();
            format!("{what}: {}", names.join(", "))
        }
        CedarSchemaError::Schema(_) => {
            "a declaration is duplicated, is cyclic, uses a name reserved by Cedar, or has a type that is \
             not allowed there"
                .to_owned()
        }
        CedarSchemaError::Parse(_) | CedarSchemaError::Io(_) | _ => {
            format!("{}{error}", diagnostic_location(error, text))
        }
    }
}

fn parse_policies<'b>(
    bundle: &'b Bundle,
    findings: &mut Vec<BundleFinding>,
) -> Vec<LocatedPolicy<'b>> {
    let mut all = Vec::new();
    let mut ids: BTreeMap<String, &str> = BTreeMap::new();
    for (file, text) in &bundle.policies {
        let path = policy_path(file);
        if let Err(error) = nesting::check_policies(text) {
            let at = String::new();
            let error = error.to_string();
            findings.push(BundleError::Syntax { at, error }.finding_at(&*path));
            continue;
        }
        let set = match text.parse::<PolicySet>() {
            Ok(set) => set,
            Err(errors) => {
                findings.extend(errors.iter().map(|error| {
                    let at = diagnostic_location(error, text);
                    let error = with_help(error);
                    BundleError::Syntax { at, error }.finding_at(&*path)
                }));
                continue;
            }
        };
        for template in set.templates() {
            let policy = template
                .annotation("id")
                .map_or_else(|| template.id().to_string(), str::to_owned);
            let at = String::new();
            findings.push(BundleError::Template { at, policy }.finding_at(&*path));
        }
        let mut searched = Searched::default();
        for policy in in_source_order(&set) {
            let at = policy_location(policy, text, &mut searched);
            let id = match parse_id(policy, &at, file, &ids) {
                Ok(id) => {
                    ids.insert(id.clone(), file);
                    id
                }
                Err(fault) => {
                    findings.push(fault.finding_at(&*path));
                    format!("{file}#{}", policy.id())
                }
            };
            let (annotations, faults) = Annotations::parse(policy, (&id, &at), &bundle.teams);
            findings.extend(faults.iter().map(|fault| fault.finding_at(&*path)));
            all.push(LocatedPolicy {
                file,
                location: at,
                policy: policy.new_id(PolicyId::new(&id)),
                id,
                annotations,
            });
        }
    }
    let max = POLICIES_MAX + ordered::count(bundle).min(ordered::POLICIES_MAX);
    if all.len() > max {
        let count = all.len();
        findings.push(BundleError::TooManyPolicies { count, max }.finding_at("/policies"));
    }
    all
}

/// Returns the policies in source order, using the numbers that Cedar assigns.
fn in_source_order(set: &PolicySet) -> Vec<&Policy> {
    let mut policies: Vec<&Policy> = set.policies().collect();
    policies.sort_by_key(|policy| {
        let id: &str = policy.id().as_ref();
        id.trim_start_matches("policy").parse::<usize>().ok()
    });
    policies
}

fn parse_id(
    policy: &Policy,
    at: &str,
    file: &str,
    before: &BTreeMap<String, &str>,
) -> Result<String, BundleError> {
    let at = at.to_owned();
    let Some(id) = policy.annotation("id") else {
        return Err(BundleError::IdMissing { at });
    };
    let well_formed = (1..=128).contains(&id.len())
        && id
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'));
    if !well_formed {
        let id = id.chars().filter(|c| !c.is_control()).take(64).collect();
        return Err(BundleError::IdMalformed { at, id });
    }
    match before.get(id) {
        None => Ok(id.to_owned()),
        Some(other) => Err(BundleError::IdDuplicate {
            at,
            id: id.to_owned(),
            file: if *other == file {
                "this file".to_owned()
            } else {
                format!("`{other}`")
            },
        }),
    }
}

fn validate_policies(
    found: &[&LocatedPolicy],
    bundle: &Bundle,
    schema: &Schema,
) -> Vec<BundleFinding> {
    let set = match PolicySet::from_policies(found.iter().map(|found| found.policy.clone())) {
        Ok(set) => set,
        Err(error) => {
            let at = String::new();
            let error = error.to_string();
            return vec![BundleError::Validation { at, error }.finding_at("/policies")];
        }
    };
    let by_id: BTreeMap<&str, &LocatedPolicy> = found
        .iter()
        .map(|found| (found.id.as_str(), *found))
        .collect();
    let located = |id: &PolicyId, fault: &dyn Diagnostic| {
        let id: &str = id.as_ref();
        let Some(found) = by_id.get(id) else {
            return ("/policies".to_owned(), String::new());
        };
        let text = bundle.policies.get(found.file).map_or("", String::as_str);
        let location = diagnostic_location(fault, text);
        let at = if location.is_empty() {
            found.location.clone()
        } else {
            location
        };
        (policy_path(found.file), at)
    };
    let result = Validator::new(schema.clone()).validate(&set, ValidationMode::Strict);
    let invalid: BTreeSet<&PolicyId> = result
        .validation_errors()
        .map(ValidationError::policy_id)
        .collect();
    let mut findings: Vec<BundleFinding> = result
        .validation_errors()
        .map(|error| {
            let (path, at) = located(error.policy_id(), error);
            let error = with_help(error);
            BundleError::Validation { at, error }.finding_at(path)
        })
        .collect();
    // Skip warnings about policies that already have an error.
    let misleading = result
        .validation_warnings()
        .filter(|warning| !invalid.contains(warning.policy_id()));
    findings.extend(misleading.map(|warning| {
        let (path, at) = located(warning.policy_id(), warning);
        let warning = with_help(warning);
        BundleError::Misleading { at, warning }.finding_at(path)
    }));
    findings
}

/// Returns the line prefix of a diagnostic, such as `line 3: `, or an empty string if it has no location.
fn diagnostic_location(diagnostic: &dyn Diagnostic, text: &str) -> String {
    diagnostic
        .labels()
        .and_then(|mut labels| labels.next())
        .map(|label| line_prefix(text, label.offset()))
        .unwrap_or_default()
}

/// The text up to the end of the previous policy.
#[derive(Default)]
struct Searched {
    bytes: usize,
    lines: usize,
}

/// Returns the line prefix of a policy.
fn policy_location(policy: &Policy, text: &str, searched: &mut Searched) -> String {
    let Some(policy) = policy.to_cedar() else {
        return String::new();
    };
    match text
        .get(searched.bytes..)
        .and_then(|rest| rest.split_once(&policy))
    {
        Some((before, _)) => {
            let line = searched.lines + before.matches('\n').count();
            searched.lines = line + policy.matches('\n').count();
            searched.bytes += before.len() + policy.len();
            format!("line {}: ", line + 1)
        }
        None => String::new(),
    }
}

fn line_prefix(text: &str, offset: usize) -> String {
    let before = text.as_bytes().iter().take(offset);
    let number = before.filter(|b| **b == b'\n').count() + 1;
    format!("line {number}: ")
}

/// Returns the message with Cedar's help text, but without its spelling suggestions, which are not deterministic.
fn with_help(diagnostic: &dyn Diagnostic) -> String {
    match diagnostic.help().map(|help| help.to_string()) {
        Some(help) if !help.starts_with("did you mean") => format!("{diagnostic}; {help}"),
        Some(_) | None => diagnostic.to_string(),
    }
}

/// Policies, each with the facts that it reads.
type PoliciesWithFacts<'b> = Vec<(LocatedPolicy<'b>, BTreeSet<InputFact>)>;

fn assemble(
    bundle: &Bundle,
    found: PoliciesWithFacts<'_>,
    schema: &Schema,
) -> Result<Engine, BundleError> {
    let vocabulary = Vocabulary::new().map_err(|error| incompatible_schema(&error))?;
    probe(&vocabulary, bundle, schema)?;
    let actions: Entities = schema
        .action_entities()
        .map_err(|error| incompatible_schema(&error))?;
    let slices = |cedar_action| {
        let policies = found
            .iter()
            .filter(|it| !it.0.is_ordered())
            .map(|(found, _)| &found.policy);
        Slices::new(policies, cedar_action, &vocabulary, &actions)
            .map_err(|error| incompatible_schema(&error))
    };
    let autonomous = slices(CedarAction::RunAutonomous)?;
    let assisted = slices(CedarAction::RunAssisted)?;
    let reclassifying = found
        .iter()
        .filter(|(found, _)| found.annotations.reclassifies() && !found.is_ordered());
    let reclassifying = reclassifying.map(|(found, _)| &found.policy);
    let reclassifying = Slices::new(
        reclassifying,
        CedarAction::RunAutonomous,
        &vocabulary,
        &actions,
    )
    .map_err(|error| incompatible_schema(&error))?;
    Ok(Engine {
        ordered: OrderedRules::default(),
        listed_values: ListedValues::default(),
        pending: None,
        uses_caller: bundle
            .policies
            .values()
            .any(|it| it.contains("context.caller")),
        vocabulary: vocabulary.with_actions(actions),
        thresholds: bundle.thresholds.clone(),
        inputs: bundle.inputs.clone(),
        overlay: Overlay::of(bundle).unwrap_or_default(),
        limits: bundle.limits.clone(),
        zone: window::bundle_zone(bundle),
        uses_time: found
            .iter()
            .any(|(_, reads)| reads.contains(&InputFact::Time)),
        uses_task: found
            .iter()
            .any(|(_, reads)| reads.contains(&InputFact::Task)),
        uses_targets: found.iter().any(|(found, reads)| {
            reads.contains(&InputFact::Task) && crate::dependencies::reads_targets(&found.policy)
        }),
        tasks: bundle.tasks.clone(),
        verdict_cache: VerdictCache::default(),
        offer_cache: OfferCache::default(),
        autonomous,
        assisted,
        reclassifying,
        trial: bundle.trial.clone(),
        publishers: bundle
            .trust
            .publishers
            .iter()
            .map(|publisher| publisher.id.clone())
            .collect(),
        policies: found
            .into_iter()
            .map(|(found, reads)| {
                let policy = LoadedPolicy {
                    file: found.file.to_owned(),
                    text: found.policy.to_cedar().unwrap_or_default(),
                    effect: found.policy.effect(),
                    annotations: found.annotations,
                    reads,
                    condition: LazyCondition::default(),
                    tree: OnceLock::new(),
                };
                (found.id, policy)
            })
            .collect(),
    })
}
