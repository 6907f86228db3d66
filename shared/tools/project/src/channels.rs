//! What the entries under `channels` add to a project: a tool for replies, and a principal for each channel.

pub(crate) mod commands;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use channels::{
    reply,
    settings::{self, Invalid, Settings},
};
use contracts::{
    facts::ActorType,
    ids::{ChannelName, DestinationName, PrincipalId},
    operations::{
        intent::{CALLER_CHANNEL, CONFIRMATION_CHANNEL, MCP_CHANNEL},
        several::Several,
    },
    registry::{Grant, Role},
};
use rules::people::{group_of, is_from_provider};

use crate::{
    file::{Origin, ProjectFile, Rule, Tool},
    people::{
        Account,
        mentions::{Mention, Mentions, Section},
    },
    source::Problem,
    variables,
};

pub type Channels = BTreeMap<ChannelName, Settings>;

/// The individual grants that a channel's principal has only while it needs them.
pub(crate) const GRANTS: [Grant; 2] = [Grant::ActAs, Grant::ExecutionSignal];

/// Reads the secrets. Relative paths start at `root`.
pub fn resolve(channels: &Channels, root: &Path) -> Result<Channels, Problem> {
    let resolve = |(name, channel): (&ChannelName, &Settings)| {
        let resolved = channel.resolved(|it| variables::expand(it, root));
        Ok((
            name.clone(),
            resolved.map_err(|it| problem(name, &it.at, &it.message))?,
        ))
    };
    channels.iter().map(resolve).collect()
}

/// Returns the channels that have `approvals`, each with the name of its notification.
pub fn with_approvals(channels: &Channels) -> impl Iterator<Item = (DestinationName, &Settings)> {
    let wanted = channels.iter().filter(|it| it.1.approvals.is_some());
    wanted.filter_map(|(name, it)| Some((settings::principal(name).as_str().parse().ok()?, it)))
}

/// Returns the people and the guest of each channel, by the channel's principal.
pub(crate) fn linked(channels: &Channels) -> BTreeMap<PrincipalId, BTreeSet<PrincipalId>> {
    let linked = channels.iter().map(|(name, it)| {
        let people = it.users.values().chain(&it.guest).cloned();
        (settings::principal(name), people.collect())
    });
    linked.collect()
}

/// Adds the tool for replies, and the notifications for `approvals`.
pub(crate) fn add_implied(file: &mut ProjectFile) -> Result<(), Problem> {
    for (name, _) in with_approvals(&file.channels) {
        file.notifications.entry(name).or_default();
    }
    let Ok(key) = reply::SKILL.parse() else {
        unreachable!("the key is valid")
    };
    let tool = Tool {
        origin: Origin::Channels,
        ..Tool::default()
    };
    if !file.channels.is_empty() && file.tools.insert(key, tool).is_some() {
        return Err(Problem::new(
            format!("/tools/{}", reply::SKILL),
            "channels use this name for their replies: rename the tool",
        ));
    }
    Ok(())
}

/// Warns of each Slack channel whose members can read the calls of several teams.
pub(crate) fn audience_warnings(file: &ProjectFile) -> Vec<Problem> {
    let approvers = file.rules.iter().flat_map(|it| &it.approvers);
    let named = approvers.flat_map(Several::iter);
    let teams: BTreeSet<_> = named.filter(|it| file.teams.contains_key(*it)).collect();
    let mut warnings = Vec::new();
    for (name, channel) in &file.channels {
        if let Some(settings::Channels::One(id)) = &channel.approvals
            && teams.len() > 1
        {
            let message = format!(
                "everyone in `{id}` can read the calls of all teams: give each team its own channel, as in `approvals: {{ TEAM: {id} }}`"
            );
            warnings.push(problem(name, "/approvals", &message));
        }
    }
    warnings
}

pub(crate) fn validate(file: &ProjectFile) -> Vec<Problem> {
    let is_person = |id: &PrincipalId| {
        let linked = file.channels.values().flat_map(|it| it.users.values());
        let members = file.teams.values().flatten();
        file.people
            .keys()
            .chain(members)
            .chain(linked)
            .any(|it| it == id)
    };
    let mut problems = Vec::new();
    for (name, channel) in &file.channels {
        let own = settings::principal(name);
        if [MCP_CHANNEL, CALLER_CHANNEL, CONFIRMATION_CHANNEL].contains(&name.as_str())
            || is_person(&own)
            || file.agents.contains(&own)
        {
            problems.push(problem(
                name,
                "",
                "this name is reserved or in use: rename the channel",
            ));
        }
        if let Err(Invalid { at, message }) = channel.validate() {
            problems.push(problem(name, &at, &message));
        }
        for team in channel.approvals.iter().flat_map(|it| it.teams()) {
            if !file.teams.contains_key(team) {
                let message = format!("unknown team `{team}`: use a name from `teams`, or `\"*\"`");
                problems.push(problem(name, "/approvals", &message));
            }
        }
        let names_own = |rule: &Rule| {
            rule.agent
                .iter()
                .flat_map(Several::iter)
                .any(|it| *it == own)
        };
        if !channel.is_webhook()
            && let Some(index) = file.rules.iter().position(names_own)
        {
            let message = format!(
                "a message acts as its sender, so `{own}` matches no call: name the people in `user`"
            );
            problems.push(Problem::new(format!("/rules/{index}/agent"), message));
        }
        for (sender, user) in &channel.users {
            let mut similar = file
                .channels
                .values()
                .filter(|it| it.kind == channel.kind && it.api_url == channel.api_url);
            if similar.any(|it| it.users.get(sender).is_some_and(|other| other != user)) {
                problems.push(problem(
                    name,
                    "/users",
                    &format!("another channel links `{sender}` to a different user"),
                ));
            }
        }
        if channel.guest.as_ref().is_some_and(is_person) {
            problems.push(problem(
                name,
                "/guest",
                "strangers cannot act as a person: use a new name, such as `visitor`",
            ));
        }
        for id in channel.users.values().filter(|it| is_from_provider(it)) {
            if let Some(group) = restricted_group(file, id, is_person) {
                let message = format!(
                    "a message has no token that states the groups of `{id}`, so it would evade a rule for `{group}`: \
                     in that rule, name people, or a team that lists them"
                );
                problems.push(problem(name, "/users", &message));
            }
        }
    }
    problems
}

/// Returns a name in an `ask` or a `deny` that may include a provider's user, although only the provider knows that.
fn restricted_group<'a>(
    file: &'a ProjectFile,
    user: &PrincipalId,
    is_person: impl Fn(&PrincipalId) -> bool,
) -> Option<&'a str> {
    let restrictions = file.rules.iter().filter(|it| it.allow.is_none());
    let names = restrictions.flat_map(|it| &it.user).flat_map(Several::iter);
    names.map(|it| it.trim()).find(|name| {
        match file.teams.get(*name) {
            Some(members) => {
                !members.contains(user) && members.iter().any(|it| group_of(it).is_some())
            }
            // A rule can name a provider's group directly.
            None => !name
                .parse()
                .is_ok_and(|it| is_person(&it) || is_from_provider(&it)),
        }
    })
}

/// Adds each channel's principal and guest, and lets its linked users submit requests.
pub(crate) fn add_accounts(file: &ProjectFile, accounts: &mut Mentions) {
    for (name, channel) in &file.channels {
        let at = format!("/channels/{name}");
        for id in channel.users.values() {
            let new = || Mention::of_user(Section::ChatLink, format!("{at}/users"));
            let user = &mut accounts.entry(id.clone()).or_insert_with(new).account;
            if !user.roles.contains(&Role::Submitter) {
                user.roles.insert(Role::Agent);
            }
        }
        if let Some(id) = &channel.guest {
            let guest = Account::new(ActorType::Agent, [Role::Agent].into());
            accounts.insert(id.clone(), Mention::own(format!("{at}/guest"), guest));
        }
        let mut own = Account::new(ActorType::Service, [Role::Agent, Role::AgentHost].into());
        own.grants.push(Grant::PolicyRead);
        if !channel.is_webhook() {
            own.grants.push(Grant::ActAs);
        }
        if channel.commands.iter().any(|it| it.execution.is_some()) {
            own.grants.push(Grant::ExecutionSignal);
        }
        accounts.insert(
            settings::principal(name),
            Mention::own(format!("{at}/kind"), own),
        );
    }
}

fn problem(name: &ChannelName, at: &str, message: &str) -> Problem {
    Problem::new(
        format!("/channels/{name}{at}"),
        format!("channel `{name}`: {message}"),
    )
}
