//! Teams and chat links refer to a person. They neither keep one nor bring one back.

use std::collections::BTreeSet;

use contracts::{operations::principal::PrincipalSummary, registry::Role, time::Timestamp};
use project::{restrictions, workspace::Location};
use serde_json::json;

use crate::office::{Compiled, Office};

const LINK: &str =
    "channels: { chat: { kind: telegram, secret: '${S}', token: '${T}', users: { '1': ann } } }";
const ASK: &str = "[{ ask: office/send, approvers: finance }]";

impl Office {
    fn add_user(&mut self, id: &str, source: &str, roles: &BTreeSet<Role>) {
        let user = json!({ "id": id, "type": "user", "source": source, "roles": roles, "grants": [], "tokens": [] });
        let all = self.workspace.principals.as_mut().unwrap();
        all.retain(|it| it.id.as_str() != id);
        all.push(serde_json::from_value(user).unwrap());
    }

    fn user(&mut self, id: &str) -> &mut PrincipalSummary {
        let mut all = self.workspace.principals.iter_mut().flatten();
        all.find(|it| it.id.as_str() == id).unwrap()
    }

    /// Applies a file that adds `ann`.
    fn with_ann(rules: &str) -> Self {
        let mut office = Self::new();
        let plan = office.compile(rules).plan;
        office.add_user("ann", "api", &plan.people.managed["ann"].roles);
        office.workspace.bundle = plan.bundle;
        office
    }
}

impl Compiled {
    fn has_change(&self, text: &str) -> bool {
        self.plan.changes.iter().any(|it| it.text == text)
    }

    fn has_warning(&self, text: &str) -> bool {
        self.plan.warnings.iter().any(|it| it.contains(text))
    }
}

#[test]
fn removing_a_person_ends_their_teams_and_links() {
    let team = "teams: { finance: [ann] }";
    for (before, after) in [
        (
            format!("[]\npeople: {{ ann: agent }}\n{LINK}"),
            format!("[]\n{LINK}"),
        ),
        (format!("[]\n{team}\n{LINK}"), format!("[]\n{LINK}")),
        (
            format!("{ASK}\npeople: {{ ann: agent }}\n{team}"),
            format!("{ASK}\n{team}"),
        ),
    ] {
        let mut office = Office::with_ann(&before);
        assert!(
            office
                .compile(&before)
                .plan
                .people
                .managed
                .contains_key("ann")
        );
        let removed = office.compile(&after);
        assert!(removed.has_change("! ann loses all access"), "{after}");
        assert!(
            removed.has_warning("`ann` is removed, so this entry has no effect"),
            "{after}"
        );

        office.workspace.bundle = removed.plan.bundle;
        office.user("ann").revoked_at = Some(Timestamp::from_millis(1));
        assert!(
            !office
                .compile(&after)
                .plan
                .people
                .managed
                .contains_key("ann"),
            "{after}"
        );
        let listed = office
            .compile(&format!("{after}\npeople: {{ ann: agent }}"))
            .plan
            .people;
        assert!(listed.managed.contains_key("ann") && listed.roster.revoked.is_empty());
    }
}

#[test]
fn a_link_does_not_bring_back_a_revoked_user() {
    let mut office = Office::new();
    office.add_user("ann", "file", &[Role::Submitter].into());
    office.user("ann").revoked_at = Some(Timestamp::from_millis(1));
    assert!(
        !office
            .compile(&format!("[]\n{LINK}"))
            .plan
            .people
            .managed
            .contains_key("ann")
    );
}

#[test]
fn a_role_is_withdrawn_before_the_edit_is_confirmed() {
    let office = Office::with_ann("[]\npeople: { ann: [agent, approver] }");
    let kept = |rules| {
        let demotions = restrictions::demotions(&office.load(rules), &office.workspace);
        demotions.into_iter().map(|it| it.1).collect::<Vec<_>>()
    };
    assert_eq!(kept("[]\nteams: { leads: [ann] }"), [BTreeSet::new()]);
    assert_eq!(
        kept("[]\npeople: { ann: [agent, admin] }"),
        [BTreeSet::from([Role::Agent])]
    );
    assert_eq!(kept("[]\npeople: { ann: [agent, approver, admin] }"), []);
}

#[test]
fn a_user_has_the_role_of_a_team_only_while_in_it() {
    let file = format!("{ASK}\nteams: {{ finance: [dan] }}");
    let own = BTreeSet::from([Role::Submitter]);
    let joined = BTreeSet::from([Role::Submitter, Role::TeamApprover]);
    for source in ["api", "file"] {
        let mut office = Office::new();
        office.add_user("dan", source, &own);
        let plan = office.compile(&file).plan;
        assert!(plan.people.managed.is_empty());
        assert_eq!(plan.people.changed_roles["dan"], joined);

        office.workspace.bundle = plan.bundle;
        office.add_user("dan", source, &joined);
        assert!(office.compile(&file).plan.people.changed_roles.is_empty());
        let left = office.compile("[]");
        assert_eq!(left.plan.people.changed_roles["dan"], own);
        assert!(!left.has_change("! dan loses all access"));
    }
    let mut office = Office::new();
    office.workspace.location = Location::Remote;
    office.add_user("dan", "file", &own);
    assert!(
        office
            .compile("[]\nteams: { finance: [dan] }")
            .has_warning("`dan` lacks the role `team-approver`")
    );
}

#[test]
fn a_team_of_callers_approves_nothing() {
    let compiled = Office::new().compile(
        "[{ deny: office, user: temps }]\npeople: { gus: agent }\nteams: { temps: [gus, guz] }",
    );
    for id in ["gus", "guz"] {
        assert_eq!(compiled.plan.people.managed[id].roles, [Role::Agent].into());
    }
    assert!(compiled.has_warning("`guz` is not under `people`, so this entry adds a user: list it there, or did you mean `gus`?"));
}

#[test]
fn a_team_can_be_a_group_of_the_identity_provider() {
    let file = "[{ deny: office/read, user: finance }, { ask: office/send, approvers: finance, quorum: 2 }]
teams: { finance: [group:treasury] }";
    let mut office = Office::new();
    office.workspace.groups = Some(BTreeSet::new());
    assert!(
        office
            .compile(file)
            .has_warning("map a group to `team.treasury`")
    );

    office.add_user("dan", "api", &[Role::Agent].into());
    office.user("dan").grants.insert("team.treasury".to_owned());
    office.workspace.groups = Some(["treasury".to_owned()].into());
    let compiled = office.compile(file);
    assert!(compiled.plan.people.managed.is_empty() && compiled.plan.warnings.is_empty());
    compiled.expect(&[("dan:read", "deny rule_denies 1"), ("ann:read", "allow")]);
    assert_eq!(
        compiled
            .outcome(&compiled.evaluator(), "send")
            .approvers
            .unwrap(),
        "2 of finance"
    );
}

#[test]
fn a_misspelled_denial_makes_nobody_an_approver() {
    let people = "people: { gus: agent }\nteams: { temps: [gus] }";
    let roles = |rules: &str| {
        Office::new()
            .compile(&format!("{rules}\n{people}"))
            .plan
            .people
            .managed["gus"]
            .roles
            .clone()
    };
    assert_eq!(
        roles("[{ deny: office, user: temp }]"),
        [Role::Agent].into()
    );
    assert_eq!(roles("[]"), [Role::Agent, Role::TeamApprover].into());
}

#[test]
fn without_people_a_new_team_entry_adds_a_removed_person_again() {
    let mut office = Office::with_ann("[]\nteams: { finance: [ann] }");
    office.user("ann").revoked_at = Some(Timestamp::from_millis(1));
    assert!(
        office
            .compile("[]\nteams: { finance: [ann] }")
            .plan
            .people
            .managed
            .is_empty()
    );
    let office = office.applied("[]");
    assert!(
        office
            .compile("[]\nteams: { finance: [ann] }")
            .has_change("! ann was removed, and is added again with a new token")
    );
    assert!(
        !office
            .compile("[]\npeople: { bob: agent }\nteams: { finance: [ann] }")
            .plan
            .people
            .managed
            .contains_key("ann")
    );
}
