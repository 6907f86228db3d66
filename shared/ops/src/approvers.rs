//! Finds approvers that a bundle requires but that do not exist, which would leave a step with nobody to approve
//! it.
//!
//! The check needs the principals file, and its result is not conclusive: users may be added later, and users from
//! an identity provider are not in any file. It therefore only warns and never rejects a bundle.

use std::{collections::BTreeSet, path::Path};

use auth::principals::{
    Document,
    given::GivenGrant,
    voters::{Lack, lacking},
};
use contracts::{bundle::Bundle, facts::Eligible, ids::WorkspaceId, registry::Grant};
use host::clock::{Ambient as _, System};
use policy::{bounds, engine::Engine};
use terminal::{
    screen::{count, plain},
    session::Global,
};

/// Returns a warning for each policy with too few approvers. Returns no warnings if the principals file is not on
/// this machine.
pub fn approvers(bundle: &Bundle, global: &Global) -> Vec<String> {
    let file = global.beside_context("principals.json");
    let is_kept_here = file.exists() && !global.is_logged_in();
    match (is_kept_here, global.context()) {
        (true, Ok(context)) => in_file(bundle, &file, &context.workspace, &global.typed()),
        (true | false, _) => Vec::new(),
    }
}

/// Like [`approvers`], for a given principals file. `typed` is the command prefix for the suggested fix.
pub fn in_file(bundle: &Bundle, file: &Path, workspace: &WorkspaceId, typed: &str) -> Vec<String> {
    // Bundle errors are reported elsewhere.
    if !bounds::findings(bundle).is_empty() {
        return Vec::new();
    }
    let (Ok(document), Ok(engine)) = (Document::read(file), Engine::load(bundle)) else {
        return Vec::new();
    };
    let lacks = lacking(
        engine.approvers(),
        &document.principals,
        workspace,
        System.now(),
    );
    lacks.iter().map(|lack| told(lack, file, typed)).collect()
}

fn told(lack: &Lack, file: &Path, typed: &str) -> String {
    let there = match lack.voters {
        0 => "nobody".to_owned(),
        number => format!("only {}", count(number as u64, "voter")),
    };
    format!(
        "policy `{}` requires {} from {}, but `{}` has {there} who can approve: {}",
        lack.policy,
        count(u64::from(lack.quorum), "vote"),
        named(&lack.eligible),
        file.display(),
        remedy(&lack.eligible, typed),
    )
}

fn named(eligible: &BTreeSet<Eligible>) -> String {
    let names = eligible.iter().map(|eligible| match eligible {
        Eligible::Grant(grant) => format!("anyone with `{}`", plain(grant)),
        Eligible::Principal(id) => format!("`{}`", plain(id.as_str())),
    });
    names.collect::<Vec<_>>().join(" or ")
}

fn remedy(eligible: &BTreeSet<Eligible>, typed: &str) -> String {
    let add = format!("{typed} user add <ID> --role approver");
    let grant = eligible.iter().find_map(|eligible| match eligible {
        Eligible::Grant(grant) => Some(grant.as_str()),
        Eligible::Principal(_) => None,
    });
    match grant {
        Some(grant) if grant != Grant::ExecutionApprove.as_str() => {
            match grant.parse::<GivenGrant>() {
                Ok(grant) => format!("`{add} --grant {grant}`"),
                Err(error) => error.to_string(),
            }
        }
        Some(_) | None => format!("`{add}`"),
    }
}
