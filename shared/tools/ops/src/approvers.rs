//! Finds principals that a bundle refers to but that do not exist. A missing approver leaves a step with nobody to
//! approve it, and a rule for a misspelled requester never matches.
//!
//! The check needs the principals file, and its result is not conclusive: users may be added later, and users from
//! an identity provider are not in any file. It therefore only warns and never rejects a bundle.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use auth::principals::{
    Credential, Document,
    assignable::AssignableGrant,
    roster::Roster,
    voters::{ApproverShortage, find_shortages},
};
use contracts::{
    bundle::Bundle,
    facts::Eligible,
    ids::WorkspaceId,
    registry::Grant,
    wording::{count, edit_distance, sanitize_text},
};
use domain::principal::directory::Directory;
use host::clock::{Ambient as _, System};
use policy::{bounds, engine::Engine};

/// Returns a warning for each policy with too few approvers in a principals file and in the log. `command_prefix`
/// starts the command in the suggested fix.
pub fn warnings_for_file(
    bundle: &Bundle,
    file: &Path,
    recorded: Arc<Directory>,
    workspace: &WorkspaceId,
    command_prefix: &str,
) -> Vec<String> {
    // Bundle errors are reported elsewhere.
    if !bounds::findings(bundle).is_empty() {
        return Vec::new();
    }
    let Ok(document) = Document::read(file) else {
        return Vec::new();
    };
    let Ok(engine) = Engine::load(bundle) else {
        return Vec::new();
    };
    let known = Roster::new(document.principals, recorded).in_workspace(workspace);
    // These confirm the edits of a project under `up`, and have no calls anywhere else.
    let policies = engine
        .approvers()
        .filter(|it| !rules::report::is_protection(it.0));
    let shortages = find_shortages(policies, &known, workspace, System.now());
    let members: BTreeSet<_> = bundle.teams.values().flatten().collect();
    // Only an identity provider knows the members of a team's group.
    let is_group = |it: &Eligible| matches!(it, Eligible::Grant(_)) && members.contains(it);
    shortages
        .iter()
        .filter(|shortage| !shortage.eligible.iter().any(is_group))
        .map(|shortage| {
            if shortage.eligible.iter().any(|it| members.contains(it)) {
                return describe_small_team(shortage);
            }
            describe_shortage(shortage, file, command_prefix)
        })
        .chain(misspelled_principals(&engine, &known))
        .collect()
}

/// Returns a warning for each principal in a policy that does not exist, but resembles one that does: it has another
/// type, or nearly the same ID.
fn misspelled_principals(engine: &Engine, known: &[Credential]) -> Vec<String> {
    let warning = |(policy, kind, id): (&str, String, String)| {
        let candidates = known.iter().map(|it| {
            let known_kind = format!("{:?}", it.kind);
            (
                edit_distance(it.id.as_str(), &id),
                known_kind != kind,
                known_kind,
                it.id.as_str(),
            )
        });
        let (distance, is_other_kind, known_kind, known_id) = candidates.min()?;
        (distance <= 1 && (distance > 0 || is_other_kind)).then(|| {
            format!("policy `{policy}` refers to `{kind}::{id:?}`, which is not a known principal: did you mean `{known_kind}::{known_id:?}`?")
        })
    };
    engine
        .literals(&["User", "Service", "Agent"])
        .filter_map(warning)
        .collect()
}

fn describe_small_team(shortage: &ApproverShortage) -> String {
    format!(
        "policy `{}` requires {} from {}, but {} can vote: add a member to the team in the project file",
        shortage.policy,
        count(u64::from(shortage.quorum), "vote"),
        describe_eligible(&shortage.eligible),
        shortage.voters,
    )
}

fn describe_shortage(shortage: &ApproverShortage, file: &Path, command_prefix: &str) -> String {
    let available = match shortage.voters {
        0 => "nobody".to_owned(),
        number => format!("only {}", count(number as u64, "voter")),
    };
    format!(
        "policy `{}` requires {} from {}, but `{}` has {available} who can approve: {}",
        shortage.policy,
        count(u64::from(shortage.quorum), "vote"),
        describe_eligible(&shortage.eligible),
        file.display(),
        suggest_fix(&shortage.eligible, command_prefix),
    )
}

fn describe_eligible(eligible: &BTreeSet<Eligible>) -> String {
    let names = eligible.iter().map(|eligible| match eligible {
        Eligible::Grant(grant) => format!("anyone with `{}`", sanitize_text(grant)),
        Eligible::Principal(id) => format!("`{}`", sanitize_text(id.as_str())),
    });
    names.collect::<Vec<_>>().join(" or ")
}

fn suggest_fix(eligible: &BTreeSet<Eligible>, command_prefix: &str) -> String {
    let add = format!("{command_prefix} user add <ID> --role approver");
    let grant = eligible.iter().find_map(|eligible| match eligible {
        Eligible::Grant(grant) => Some(grant.as_str()),
        Eligible::Principal(_) => None,
    });
    match grant {
        Some(grant) if grant != Grant::ExecutionApprove.as_str() => {
            match grant.parse::<AssignableGrant>() {
                Ok(grant) => format!("`{add} --grant {grant}`"),
                Err(error) => error.to_string(),
            }
        }
        Some(_) | None => format!("`{add}`"),
    }
}
