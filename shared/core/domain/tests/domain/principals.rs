//! Tests for the decisions about principals, and for recording the principals file.

use contracts::{
    canonical::Digest,
    event::Event,
    events::{RULES_VERSION, principal::PrincipalAdded},
    facts::ActorType,
    ids::PrincipalId,
    principal::{Permissions, PrincipalSource, StoredToken, TOKENS_MAX},
    registry::Role,
    subject::AggregateId,
};
use domain::principal::{
    self, PrincipalHistory, Rejection,
    administrators::Administrators,
    directory::Directory,
    file::{self, Declaration},
};

use super::kit::{HOUR, actor, at, sealed, workspace};

fn id() -> PrincipalId {
    "bob".parse().unwrap()
}

fn token(name: &str, expires: Option<i64>) -> StoredToken {
    StoredToken {
        hash: Digest::of(name.as_bytes()),
        not_after: expires.map(at),
    }
}

fn permissions(role: Role) -> Permissions {
    Permissions::new(ActorType::User, &[role].into(), [].into())
}

/// Applies the events, and returns their names.
fn store(history: &mut PrincipalHistory, events: Vec<Event>) -> Vec<&'static str> {
    let names = events.iter().map(|it| it.name().as_str()).collect();
    for event in events {
        let aggregate = AggregateId::principal(workspace(), &id());
        *history = history
            .clone()
            .evolve(&sealed(&aggregate, history.head, event, at(0)));
    }
    names
}

fn added(token: StoredToken) -> PrincipalAdded {
    PrincipalAdded {
        declared_at: None,
        principal_id: id(),
        kind: ActorType::User,
        source: PrincipalSource::Api,
        permissions: permissions(Role::Viewer),
        tokens: vec![token],
        by: Some(actor("ann")),
        added_at: at(0),
        rules: RULES_VERSION,
    }
}

fn from_api(token: StoredToken) -> PrincipalHistory {
    let mut history = PrincipalHistory::default();
    store(&mut history, vec![added(token).into()]);
    history
}

fn declared(role: Role, token_name: &str) -> Declaration {
    Declaration {
        declared_at: None,
        kind: ActorType::User,
        permissions: permissions(role),
        tokens: vec![token(token_name, None)],
    }
}

/// Records a version of the file, and checks that recording it again appends nothing.
fn record(history: &mut PrincipalHistory, declared: Option<&Declaration>) -> Vec<&'static str> {
    let names = store(history, file::record(history, &id(), declared, at(0)));
    assert_eq!(file::record(history, &id(), declared, at(0)), []);
    names
}

fn rotate(
    history: &mut PrincipalHistory,
    new: StoredToken,
    overlap: i64,
    now: i64,
) -> Result<(), Rejection> {
    let overlap = overlap.try_into().unwrap();
    let events = principal::rotate(history, &id(), new, overlap, &actor("ann"), at(now))?;
    store(history, events);
    Ok(())
}

fn expiries(history: &PrincipalHistory) -> Vec<Option<contracts::time::Timestamp>> {
    history
        .summary(&id())
        .tokens
        .iter()
        .map(|it| it.not_after)
        .collect()
}

#[test]
fn adding_is_idempotent_only_for_the_same_token() {
    let history = from_api(token("one", None));
    assert_eq!(
        principal::add(&history, added(token("one", None))),
        Ok(Vec::new())
    );
    assert_eq!(
        principal::add(&history, added(token("two", None))),
        Err(Rejection::Exists(id()))
    );
}

#[test]
fn a_rotation_shortens_earlier_tokens_and_never_extends_access() {
    let mut permanent = from_api(token("one", None));
    rotate(&mut permanent, token("two", None), HOUR, 0).unwrap();
    assert_eq!(expiries(&permanent), [Some(at(HOUR)), None]);
    rotate(&mut permanent, token("three", None), 0, 0).unwrap();
    assert_eq!(expiries(&permanent), [None]);

    let mut temporary = from_api(token("one", Some(HOUR)));
    rotate(&mut temporary, token("two", None), 2 * HOUR, 0).unwrap();
    assert_eq!(expiries(&temporary), [Some(at(HOUR)); 2]);
    let late = rotate(&mut temporary, token("three", None), HOUR, HOUR);
    assert_eq!(late, Err(Rejection::Expired(id())));
    rotate(&mut temporary, token("three", Some(3 * HOUR)), HOUR, HOUR).unwrap();
    assert_eq!(expiries(&temporary), [Some(at(3 * HOUR))]);
}

#[test]
fn the_number_of_valid_tokens_is_limited() {
    let mut history = from_api(token("first", None));
    for number in 1..TOKENS_MAX {
        rotate(&mut history, token(&number.to_string(), None), HOUR, 0).unwrap();
    }
    let rejected = rotate(&mut history, token("more", None), HOUR, 0);
    assert_eq!(rejected, Err(Rejection::TooManyTokens(id())));
    rotate(&mut history, token("more", None), 0, 0).unwrap();
}

#[test]
fn nobody_changes_their_own_permissions() {
    let history = from_api(token("one", None));
    let change =
        |by| principal::change(&history, &id(), permissions(Role::Admin), &actor(by), at(0));
    assert_eq!(change("bob"), Err(Rejection::OwnPermissions(id())));
    assert_eq!(change("ann").unwrap().len(), 1);
}

#[test]
fn every_change_to_the_file_is_recorded_once() {
    let history = &mut PrincipalHistory::default();
    assert_eq!(
        record(history, Some(&declared(Role::Viewer, "one"))),
        ["principal.added"]
    );
    assert_eq!(
        record(history, Some(&declared(Role::Approver, "two"))),
        ["principal.changed", "principal.tokens.changed"]
    );
    let as_agent = Declaration {
        kind: ActorType::Agent,
        ..declared(Role::Approver, "two")
    };
    assert_eq!(
        record(history, Some(&as_agent)),
        ["principal.revoked", "principal.added"]
    );
    assert_eq!(record(history, None), ["principal.revoked"]);
    // Reverting the file restores the token.
    assert_eq!(record(history, Some(&as_agent)), ["principal.added"]);
    assert_eq!(
        history.changeable(&id()),
        Err(Rejection::DeclaredInFile(id()))
    );
}

#[test]
fn the_file_does_not_override_the_api() {
    let history = &mut from_api(token("one", None));
    assert!(record(history, Some(&declared(Role::Admin, "two"))).is_empty());
    assert!(record(history, None).is_empty());

    let history = &mut PrincipalHistory::default();
    let stolen = declared(Role::Approver, "stolen");
    record(history, Some(&stolen));
    store(
        history,
        principal::revoke(history, &id(), None, Some(&actor("ann")), at(0)),
    );
    assert!(record(history, Some(&stolen)).is_empty());
    assert_eq!(
        record(history, Some(&declared(Role::Approver, "new"))),
        ["principal.added"]
    );
    assert_eq!(record(history, Some(&stolen)), ["principal.revoked"]);
}

#[test]
fn a_version_identifies_the_permissions_of_one_principal() {
    let history = &mut from_api(token("one", None));
    let version = history.summary(&id()).version;
    let check =
        |history: &PrincipalHistory| history.check_replacement(version, &permissions(Role::Admin));
    rotate(history, token("two", None), 0, 0).unwrap();
    assert_eq!(check(history), Ok(()));
    store(
        history,
        principal::revoke(history, &id(), None, None, at(0)),
    );
    store(history, vec![added(token("three", None)).into()]);
    assert!(check(history).is_err());
}

fn administrators(tokens: &[(&str, Option<i64>)], now: i64) -> Administrators {
    let tokens = tokens
        .iter()
        .map(|(id, expires)| (id.parse().unwrap(), expires.map(at)));
    Administrators::new(tokens, at(now))
}

#[test]
fn an_administrator_whose_tokens_have_expired_does_not_count() {
    let history = &from_api(token("one", None));
    let by = actor("ann");
    let revocation = principal::revoke(history, &id(), None, Some(&by), at(0));
    let demotion = principal::change(history, &id(), permissions(Role::Admin), &by, at(0));
    for events in [revocation, demotion.unwrap()] {
        let check = |now| {
            administrators(&[("bob", None), ("ann", Some(HOUR))], now)
                .check(history, &events, &by.id)
        };
        assert_eq!(check(HOUR - 1), Ok(()));
        assert_eq!(check(HOUR), Err(Rejection::LastAdministrator(id())));
    }
}

#[test]
fn access_ends_with_the_longest_lived_token() {
    let end = |tokens| administrators(tokens, 0).access_end(&id());
    assert_eq!(
        end(&[("bob", Some(2 * HOUR)), ("bob", Some(HOUR))]),
        Some(at(2 * HOUR))
    );
    assert_eq!(end(&[("bob", Some(HOUR)), ("bob", None)]), None);
    assert_eq!(end(&[("bob", None), ("bob", Some(HOUR))]), None);
}

#[test]
fn each_clone_of_the_directory_keeps_its_own_indexes() {
    let mut directory = Directory::default();
    let mut clones = Vec::new();
    let roles = [
        Some(Role::Viewer),
        Some(Role::UserAdmin),
        Some(Role::Viewer),
        Some(Role::UserAdmin),
        None,
    ];
    for (sequence, role) in (1..).zip(roles) {
        let history = directory
            .get(&workspace(), &id())
            .cloned()
            .unwrap_or_default()
            .history;
        let declaration = role.map(|it| declared(it, "one"));
        let [event] = file::record(&history, &id(), declaration.as_ref(), at(0))
            .try_into()
            .unwrap();
        let aggregate = AggregateId::principal(workspace(), &id());
        directory.apply(sequence, &sealed(&aggregate, history.head, event, at(0)));
        clones.push(directory.clone());
    }
    for (clone, role) in clones.iter().zip(roles) {
        assert_eq!(
            clone.count_active(&workspace()),
            usize::from(role.is_some())
        );
        assert_eq!(
            clone.user_managers(&workspace()).count(),
            usize::from(role == Some(Role::UserAdmin))
        );
        let similar = |name: &str| {
            clone
                .similar_name(&workspace(), &name.parse().unwrap())
                .cloned()
        };
        assert_eq!(similar("BOB"), role.map(|_| id()));
        assert_eq!(["bob", "Bo", "Bobby"].map(similar), [None, None, None]);
    }
}
