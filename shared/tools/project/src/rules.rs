//! The generated policies of a project.
//!
//! * `coding`: the skill of the hook
//! * `paths`: resolves the paths in its rules
//! * `protection`: the policies that protect the project's own files

pub(crate) mod coding;
pub(crate) mod paths;
mod protection;

use std::collections::BTreeSet;

use contracts::bundle::ALL_TOOLS;
use domain::policy::NO_POLICY;
use rules::{
    compile::{Compiled, Compiler, Context},
    ownership::PROJECT_FILE,
    people::Roster,
    scope::{Scope, Skill},
};

use self::protection::Protections;
use crate::{
    FILE_NAME,
    file::{ProjectFile, Trial},
    loaded::Project,
    record::Record,
    source::Problem,
    workspace::Workspace,
};

/// Also returns the errors. The rules and budgets that have one are omitted.
pub(crate) fn compile(
    project: &Project,
    skills: &[Skill],
    people: &Roster,
    (workspace, earlier): (&Workspace, &Record),
) -> (Compiled, Vec<Problem>) {
    let context = Context {
        skills,
        people,
        location: workspace.location,
        paths: project,
    };
    let heading = format!("Generated from {FILE_NAME}. Edit that file instead.");
    let mut compiler = Compiler::new(context, &heading);
    compiler.keep_totals(
        &workspace.bundle,
        &earlier.declared.rules,
        &project.file.rules,
    );
    let mut problems = compiler.add_rules(&project.file.rules);
    for (name, budget) in &project.file.budgets {
        problems.extend(compiler.add_budget(name, budget).err());
    }
    Protections {
        project,
        active: &workspace.bundle,
        compiler: &mut compiler,
    }
    .add_all();
    let mut output = compiler.finish(PROJECT_FILE);
    let awaiting = coding::awaiting_rules(&project.file, workspace);
    // Without a control plane, it is unknown whether the hook is installed.
    if let Some(index) = awaiting
        .first()
        .filter(|_index| workspace.version != NO_POLICY)
    {
        let message = format!(
            "rule {}: it has no effect on coding agents until you run `controlplane hook install` and `controlplane hook enroll`",
            index + 1
        );
        output
            .warnings
            .push(Problem::new(format!("/rules/{index}"), message));
    }
    output.awaiting_tools.extend(awaiting);
    match trial(&project.file, skills) {
        Ok(trial) => output.bundle.trial = trial,
        Err(message) => problems.push(Problem::new("/trial", message)),
    }
    (output, problems)
}

fn trial(file: &ProjectFile, skills: &[Skill]) -> Result<BTreeSet<String>, String> {
    match &file.trial {
        None | Some(Trial::All(false)) => Ok(BTreeSet::new()),
        Some(Trial::All(true)) => Ok([ALL_TOOLS.to_owned()].into()),
        Some(Trial::Tools(patterns)) if patterns.iter().any(|it| it == ALL_TOOLS) => {
            Ok([ALL_TOOLS.to_owned()].into())
        }
        Some(Trial::Tools(patterns)) => {
            let scopes = Scope::resolve_all(patterns, skills)?;
            Ok(scopes
                .iter()
                .flat_map(|it| it.bundle_entries(skills))
                .collect())
        }
    }
}
