//! The principals of all workspaces, as part of the catalog.
//!
//! An actor in an event is revoked if one of its names was revoked at a later catalog sequence than the actor's
//! `name_since`. The rule uses no clock, and stays correct when the name is given to someone else.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use contracts::{
    canonical::Digest,
    event::Event,
    events::principal::PrincipalRevoked,
    facts::Actor,
    hold::{Hold, HoldScope},
    ids::{PrincipalId, WorkspaceId},
    principal::PrincipalSource,
    record::RecordedEvent,
    registry::Grant,
};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::{Account, PrincipalHistory};

/// The name shown as the author of a hold that a change to the principals file caused.
const FILE_AUTHOR: &str = "principals-file";

/// Every process clones the directory for each change. Clones share their trees, so that cost does not grow with the
/// number of principals.
#[derive(Debug, Clone, Default)]
pub struct Directory {
    workspaces: BTreeMap<WorkspaceId, Members>,
    /// The owner of each token that the API issued.
    api_tokens: RedBlackTreeMapSync<Digest, (WorkspaceId, PrincipalId)>,
}

/// The principals of one workspace.
#[derive(Debug, Clone, Default)]
struct Members {
    entries: RedBlackTreeMapSync<PrincipalId, Entry>,
    /// The ID of each active principal, in lowercase and as it is written.
    active: RedBlackTreeSetSync<(String, String)>,
    /// See [`Directory::user_managers`].
    user_managers: RedBlackTreeSetSync<PrincipalId>,
}

impl Members {
    fn insert(&mut self, id: PrincipalId, entry: Entry) {
        let name = (id.as_str().to_ascii_lowercase(), id.as_str().to_owned());
        if entry.history.active().is_some() {
            self.active.insert_mut(name);
        } else {
            self.active.remove_mut(&name);
        }
        if entry.history.active().is_some_and(is_user_manager) {
            self.user_managers.insert_mut(id.clone());
        } else {
            self.user_managers.remove_mut(&id);
        }
        self.entries.insert_mut(id, entry);
    }
}

/// Expands the roles as this release defines them, because authentication does.
fn is_user_manager(account: &Account) -> bool {
    let Account {
        permissions, kind, ..
    } = account;
    let mut from_roles = permissions
        .known_roles()
        .into_iter()
        .flat_map(|role| role.grants_for(*kind));
    from_roles.any(|grant| grant == Grant::PrincipalManage)
        || permissions.grants.contains(Grant::PrincipalManage.as_str())
}

/// What the catalog knows about one principal ID.
#[derive(Debug, Clone, Default)]
pub struct Entry {
    pub history: PrincipalHistory,
    /// See [`Actor::name_since`].
    pub name_since: Option<u64>,
    /// The revocations of this ID, oldest first.
    revocations: Vec<Revocation>,
    /// The catalog sequence of the last change to the permissions.
    changed_at: Option<u64>,
    /// The catalog sequence of the last change that removed a grant.
    last_loss: Option<u64>,
}

#[derive(Debug, Clone)]
struct Revocation {
    sequence: u64,
    /// The hold on the revoked principal's work, until an operator lifts it.
    hold: Option<Arc<Hold>>,
    /// The catalog sequence at which the ID was added again.
    reassigned_at: Option<u64>,
}

impl Entry {
    /// Returns the revocation that ended the actor's use of this ID.
    fn revocation_of(&self, actor: &Actor) -> Option<&Revocation> {
        let is_earlier = |it: &Revocation| Some(it.sequence) <= actor.name_since;
        self.revocations
            .get(self.revocations.partition_point(is_earlier))
    }

    /// Returns the holds that revocations of this ID placed and that have not been lifted, oldest first.
    pub fn holds(&self) -> impl Iterator<Item = &Arc<Hold>> {
        self.revocations.iter().filter_map(|it| it.hold.as_ref())
    }

    pub fn is_active(&self) -> bool {
        self.history.active().is_some()
    }

    /// Returns the active principal if it was added through the API.
    pub fn api_account(&self) -> Option<&Account> {
        let account = self.history.active();
        account.filter(|it| it.source == PrincipalSource::Api)
    }

    fn api_tokens(&self) -> impl Iterator<Item = &Digest> {
        self.api_account()
            .into_iter()
            .flat_map(|it| it.tokens.keys())
    }
}

impl Directory {
    /// Applies an event of a principal's aggregate.
    pub fn apply(&mut self, sequence: u64, recorded: &RecordedEvent) {
        let aggregate = &recorded.subject.aggregate;
        let workspace = aggregate.workspace();
        let Ok(id) = aggregate.id().parse::<PrincipalId>() else {
            return;
        };
        let members = self.workspaces.entry(workspace.clone()).or_default();
        let mut entry = members.entries.get(&id).cloned().unwrap_or_default();
        for hash in entry.api_tokens() {
            self.api_tokens.remove_mut(hash);
        }
        if let Event::PrincipalChanged(event) = &recorded.event
            && let Some(account) = entry.history.active()
            && !account
                .permissions
                .effective_grants
                .is_subset(&event.permissions.effective_grants)
        {
            entry.last_loss = Some(sequence);
        }
        entry.history = mem::take(&mut entry.history).evolve(recorded);
        for hash in entry.api_tokens() {
            self.api_tokens
                .insert_mut(*hash, (workspace.clone(), id.clone()));
        }
        if let Event::PrincipalRevoked(event) = &recorded.event {
            let hold = Some(Arc::new(revocation_hold(event, entry.history.revocations)));
            entry.revocations.push(Revocation {
                sequence,
                hold,
                reassigned_at: None,
            });
        } else if let Event::PrincipalAdded(_) = &recorded.event {
            entry.name_since = entry.revocations.last().map(|_| sequence);
            if let Some(last) = entry.revocations.last_mut() {
                last.reassigned_at.get_or_insert(sequence);
            }
        } else if let Event::PrincipalChanged(_) = &recorded.event {
            entry.changed_at = Some(sequence);
        }
        members.insert(id, entry);
    }

    /// Lifts the hold that a revocation of `id` placed. The first revocation has the number 1.
    pub fn lift_hold(&mut self, workspace: &WorkspaceId, id: &PrincipalId, number: u32) {
        let members = self.workspaces.get_mut(workspace);
        if let Some(entry) = members.and_then(|it| it.entries.get_mut(id)) {
            for revocation in &mut entry.revocations {
                revocation.hold.take_if(|it| it.revocation == Some(number));
            }
        }
    }

    pub fn get(&self, workspace: &WorkspaceId, id: &PrincipalId) -> Option<&Entry> {
        self.workspaces.get(workspace)?.entries.get(id)
    }

    /// Returns the entries of a workspace, ordered by ID.
    pub fn in_workspace(
        &self,
        workspace: &WorkspaceId,
    ) -> impl Iterator<Item = (&PrincipalId, &Entry)> + use<'_> {
        self.workspaces
            .get(workspace)
            .into_iter()
            .flat_map(|it| &it.entries)
    }

    pub fn count_active(&self, workspace: &WorkspaceId) -> usize {
        self.workspaces
            .get(workspace)
            .map_or(0, |it| it.active.size())
    }

    /// Returns the active principals whose roles or grants include `principal.manage`, even if their tokens have expired.
    pub fn user_managers(
        &self,
        workspace: &WorkspaceId,
    ) -> impl Iterator<Item = &PrincipalId> + use<'_> {
        self.workspaces
            .get(workspace)
            .into_iter()
            .flat_map(|it| &it.user_managers)
    }

    /// Returns an active principal whose ID differs from the unknown `id` only in letter case.
    pub fn similar_name(&self, workspace: &WorkspaceId, id: &PrincipalId) -> Option<&PrincipalId> {
        let members = self
            .workspaces
            .get(workspace)
            .filter(|it| !it.entries.contains_key(id))?;
        let first = (id.as_str().to_ascii_lowercase(), String::new());
        let (_, next) = members.active.range(first..).next()?;
        let (other, _) = members.entries.get_key_value(next.as_str())?;
        next.eq_ignore_ascii_case(id.as_str()).then_some(other)
    }

    pub fn workspaces(&self) -> impl Iterator<Item = &WorkspaceId> {
        self.workspaces.keys()
    }

    /// Returns the owner of a token that the API issued.
    pub fn token_owner(&self, hash: &Digest) -> Option<&(WorkspaceId, PrincipalId)> {
        self.api_tokens.get(hash)
    }

    /// Returns whether the actor, or the principal that acted on its behalf, has been revoked.
    pub fn is_revoked(&self, workspace: &WorkspaceId, actor: &Actor) -> bool {
        self.entries_of(workspace, actor)
            .any(|entry| entry.revocation_of(actor).is_some())
    }

    /// Returns the hold on the work that a revoked actor requested, unless it was lifted.
    pub fn revocation_hold(
        &self,
        workspace: &WorkspaceId,
        requester: &Actor,
    ) -> Option<&Arc<Hold>> {
        let mut names = requester.names().filter_map(|id| self.get(workspace, id));
        names.find_map(|entry| entry.revocation_of(requester)?.hold.as_ref())
    }

    /// Returns the hold on the tasks that act for a revoked person. `since` is the catalog sequence at which the call was
    /// evaluated, when the ID may already have belonged to someone else.
    pub fn end_user_hold(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        since: u64,
    ) -> Option<&Arc<Hold>> {
        let mut revocations = self.get(workspace, id)?.revocations.iter();
        revocations
            .find(|it| it.reassigned_at.is_none_or(|at| since < at))?
            .hold
            .as_ref()
    }

    /// Returns whether the actor, or the principal that acted on its behalf, has lost a grant.
    pub fn has_lost(&self, workspace: &WorkspaceId, actor: &Actor, grant: &str) -> bool {
        let entries = self.entries_of(workspace, actor);
        // The permissions of a later principal with the same name are irrelevant.
        let entries = entries.filter(|entry| entry.revocation_of(actor).is_none());
        let mut accounts = entries.filter_map(|entry| entry.history.active());
        accounts.any(|account| account.lost_grants.contains(grant))
    }

    /// Returns whether the actor has lost a grant after this catalog sequence, even if it has regained it.
    pub fn was_demoted_after(&self, workspace: &WorkspaceId, actor: &Actor, sequence: u64) -> bool {
        self.entries_of(workspace, actor)
            .any(|entry| entry.last_loss > Some(sequence))
    }

    /// Returns the actor's grants that it has lost.
    pub fn lost_grants(&self, workspace: &WorkspaceId, actor: &Actor) -> BTreeSet<String> {
        let grants = actor.grants.iter();
        let lost = grants.filter(|grant| self.has_lost(workspace, actor, grant));
        lost.cloned().collect()
    }

    /// Returns the catalog sequence of the last change to the actor's permissions, if it has lost a grant.
    pub fn demoted_at(&self, workspace: &WorkspaceId, actor: &Actor) -> Option<u64> {
        let changes = self.entries_of(workspace, actor);
        let last = changes.filter_map(|entry| entry.changed_at).max()?;
        let has_lost_grants = !self.lost_grants(workspace, actor).is_empty();
        has_lost_grants.then_some(last)
    }

    fn entries_of<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
        actor: &'a Actor,
    ) -> impl Iterator<Item = &'a Entry> {
        actor.names().filter_map(|id| self.get(workspace, id))
    }
}

fn revocation_hold(event: &PrincipalRevoked, number: u32) -> Hold {
    let by = event.by.as_ref().map(|by| by.id.clone());
    let by = by.or_else(|| FILE_AUTHOR.parse().ok());
    Hold {
        scope: HoldScope::Actor(event.principal_id.clone()),
        revocation: Some(number),
        placed_by: by.unwrap_or_else(|| event.principal_id.clone()),
        placed_at: event.revoked_at,
        reason: event.reason.clone(),
        everywhere: false,
    }
}
