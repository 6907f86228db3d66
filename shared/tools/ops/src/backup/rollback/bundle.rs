//! Combines the policy of an earlier time with the prohibitions that were added since.

use std::collections::BTreeMap;

use anyhow::anyhow;
use cedar_policy::{Effect, Policy, PolicySet};
use contracts::bundle::{Bundle, Trust};
use policy::{engine::Engine, exemptions::is_on_trial};
use serde_json::Value;

/// The length to which a name is shortened, so that it is valid with a suffix.
const NAME_CHARS_MAX: usize = 40;

/// Returns `then` with the restrictions of `latest`, including those of its pending edit. The new `forbid` policies go into
/// `file`, and `suffix` makes their names unique.
pub(super) fn with_later_prohibitions(
    then: &Bundle,
    latest: &Bundle,
    file: &str,
    suffix: u64,
) -> anyhow::Result<Bundle> {
    // An edit that was pending then is part of `latest`, unless it was reverted.
    let then = Bundle {
        pending: None,
        ..then.clone()
    };
    let bundle = restrict(&then, latest, file, &suffix.to_string())?;
    match latest.edited() {
        Some(edited) => restrict(&bundle, &edited, file, &format!("{suffix}p")),
        None => Ok(bundle),
    }
}

fn restrict(then: &Bundle, latest: &Bundle, file: &str, suffix: &str) -> anyhow::Result<Bundle> {
    let mut bundle = then.clone();
    let known = prohibitions(then)?;
    let known = known.values().map(meaning).collect::<Result<Vec<_>, _>>()?;
    let mut kept = Vec::new();
    let mut ids = BTreeMap::new();
    for (id, policy) in prohibitions(latest)? {
        let mut text = policy.to_string();
        let mut is_new = !known.contains(&meaning(&policy)?);
        // Either value of a changed threshold can be the stricter one, so both apply.
        for (index, (name, value)) in latest.thresholds.iter().enumerate() {
            if then.thresholds.get(name).is_some_and(|it| it != value) {
                let renamed = format!("{name:.NAME_CHARS_MAX$}_{suffix}_{index}");
                let changed = rename_threshold(&text, name, &renamed);
                if changed != text {
                    bundle.thresholds.insert(renamed, *value);
                    text = changed;
                    is_new = true;
                }
            }
        }
        if is_new {
            let renamed = format!("restored-{suffix}-{}.{id:.NAME_CHARS_MAX$}", kept.len() + 1);
            kept.push(text.replacen(&format!("@id(\"{id}\")"), &format!("@id(\"{renamed}\")"), 1));
            ids.insert(id, renamed);
        }
    }
    if !kept.is_empty() {
        let text = kept.join("\n\n") + "\n";
        add_declarations(&mut bundle, latest, &text, &ids);
        bundle
            .policies
            .entry(file.to_owned())
            .or_default()
            .push_str(&text);
    }
    restrict_settings(&mut bundle, latest);
    Ok(bundle)
}

/// Returns the `forbid` policies by ID.
fn prohibitions(bundle: &Bundle) -> anyhow::Result<BTreeMap<String, Policy>> {
    let mut all = BTreeMap::new();
    let rules = Engine::load(bundle)
        .map(|it| it.standalone_prohibitions().join("\n"))
        .unwrap_or_default();
    let files = bundle
        .policies
        .iter()
        .map(|(file, text)| (file.as_str(), text));
    for (file, text) in files.chain([("rules", &rules)]) {
        let set: PolicySet = text
            .parse()
            .map_err(|error| anyhow!("cannot parse `{file}`: {error}"))?;
        for policy in set
            .policies()
            .filter(|it| it.effect() == Effect::Forbid && it.annotation("rule").is_none())
        {
            let id = policy.annotation("id").unwrap_or_default();
            all.insert(id.to_owned(), policy.clone());
        }
    }
    Ok(all)
}

/// Returns a policy without its layout and ID, which changes when rules are reordered.
fn meaning(policy: &Policy) -> anyhow::Result<Value> {
    let mut json = policy
        .to_json()
        .map_err(|error| anyhow!("cannot read a policy: {error}"))?;
    if let Some(Value::Object(annotations)) = json.get_mut("annotations") {
        annotations.remove("id");
    }
    Ok(json)
}

fn is_separator(character: char) -> bool {
    !character.is_ascii_alphanumeric() && character != '_'
}

fn rename_threshold(text: &str, name: &str, renamed: &str) -> String {
    let mut result = String::new();
    for word in text.split_inclusive(is_separator) {
        let is_threshold = result
            .trim_end_matches(is_separator)
            .ends_with("thresholds");
        if is_threshold && word.trim_end_matches(is_separator) == name {
            result.push_str(&word.replacen(name, renamed, 1));
        } else {
            result.push_str(word);
        }
    }
    result
}

/// Adds what the policies in `text` depend on and `bundle` lacks. `ids` maps their original IDs to the new ones.
fn add_declarations(
    bundle: &mut Bundle,
    latest: &Bundle,
    text: &str,
    ids: &BTreeMap<String, String>,
) {
    let words: Vec<_> = text
        .split(is_separator)
        .filter(|it| !it.is_empty())
        .collect();
    for (name, limit) in &latest.limits {
        // A budget that no policy reads is an error.
        if words.windows(2).any(|it| it == ["limits", name.as_str()]) {
            let mut limit = limit.clone();
            limit.matching = limit
                .matching
                .iter()
                .map(|id| ids.get(id).unwrap_or(id).clone())
                .collect();
            bundle.limits.entry(name.clone()).or_insert(limit);
        }
    }
    add_missing(&mut bundle.thresholds, &latest.thresholds);
    add_missing(&mut bundle.inputs, &latest.inputs);
    for (name, input) in &latest.visible {
        if words.contains(&name.as_str()) || bundle.limits.values().any(|it| it.by.contains(name)) {
            let declared = bundle
                .visible
                .entry(name.clone())
                .or_insert_with(|| input.clone());
            add_missing(&mut declared.from, &input.from);
            if let Some(later) = &input.later {
                let own = declared.later.get_or_insert_with(|| later.clone());
                own.of.extend(later.of.iter().cloned());
                own.restricted.extend(later.restricted.iter().cloned());
            }
            for (own, later) in [
                (&mut declared.others, &input.others),
                (&mut declared.allowed, &input.allowed),
                (&mut declared.restricted, &input.restricted),
            ] {
                for (tool, entries) in later {
                    own.entry(tool.clone())
                        .or_default()
                        .extend(entries.iter().cloned());
                }
            }
        }
    }
    for (tool, labels) in &latest.labels {
        for label in labels
            .iter()
            .filter(|it| text.contains(&format!("\"{it}\"")))
        {
            bundle
                .labels
                .entry(tool.clone())
                .or_default()
                .insert(label.clone());
        }
    }
}

fn add_missing<T: Clone>(target: &mut BTreeMap<String, T>, source: &BTreeMap<String, T>) {
    for (name, value) in source {
        target.entry(name.clone()).or_insert_with(|| value.clone());
    }
}

fn restrict_settings(bundle: &mut Bundle, latest: &Bundle) {
    let on_trial = bundle.trial.union(&latest.trial);
    bundle.trial = on_trial
        .filter(|it| is_on_trial(&bundle.trial, it) && is_on_trial(&latest.trial, it))
        .cloned()
        .collect();
    if (latest.slack_max_risk.unwrap_or_default() as u8)
        < bundle.slack_max_risk.unwrap_or_default() as u8
    {
        bundle.slack_max_risk = latest.slack_max_risk;
    }
    for (team, members) in &latest.teams {
        let remaining = members & bundle.teams.get(team).unwrap_or(members);
        bundle.teams.insert(team.clone(), remaining);
    }
    bundle.places.clone_from(&latest.places);
    restrict_trust(&mut bundle.trust, &latest.trust);
}

/// A publisher's key or provenance that was withdrawn stays withdrawn.
fn restrict_trust(trust: &mut Trust, latest: &Trust) {
    trust.publishers.retain_mut(|publisher| {
        let Some(current) = latest.publishers.iter().find(|it| it.id == publisher.id) else {
            return false;
        };
        publisher.keys.retain(|it| current.keys.contains(it));
        publisher
            .provenances
            .retain(|it| current.provenances.contains(it));
        publisher
            .provenance_prefixes
            .retain(|it| current.provenance_prefixes.contains(it));
        publisher.allow_expired_signatures &= current.allow_expired_signatures;
        let has_provenance =
            !publisher.provenances.is_empty() || !publisher.provenance_prefixes.is_empty();
        has_provenance && !publisher.keys.is_empty()
    });
}
