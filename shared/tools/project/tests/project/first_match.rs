//! The compiled Cedar decides like a simple evaluator in which the first matching rule wins.

use std::{collections::BTreeSet, fmt::Write as _};

use contracts::{
    facts::{ActorType, Amount, Eligible},
    plan::Verdict,
};
use policy::{
    engine::Engine,
    survey::{Sample, Survey, Tool},
};
use project::plan::Plan;
use proptest::{
    option::weighted,
    prelude::*,
    sample::select,
    test_runner::{Config, RngSeed, TestRunner},
};
use serde_json::json;

use crate::kit::{Files, TOOLS, workspace};

const PEOPLE: &str = "agents: [first, second]\nteams: { editors: [ann], payers: [bob] }\n";
const LIMIT: u32 = 5;

#[derive(Debug, Clone)]
struct Rule {
    decision: &'static str,
    tools: &'static str,
    under: Option<&'static str>,
    domain: Option<&'static str>,
    max: Option<i64>,
    mode: Option<&'static str>,
    agent: Option<&'static str>,
    user: Option<&'static str>,
    /// `up to` or `over` 20 EUR.
    amount: Option<&'static str>,
    has_limit: bool,
    only: Option<&'static str>,
    team: Option<(&'static str, &'static str)>,
}

#[derive(Debug, Clone)]
struct Call {
    tool: usize,
    /// The path as the agent spells it, and the file that it names.
    path: Option<(&'static str, &'static str)>,
    to: Option<&'static str>,
    count: Option<i64>,
    mode: Option<&'static str>,
    agent: &'static str,
    user: Option<&'static str>,
    route: Route,
    minor: i64,
    is_over_limits: bool,
}

/// How the control plane learns who the user is.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Route {
    Task,
    OwnToken,
    Channel,
}

impl Call {
    /// A user with a token, or in a channel, calls without an agent.
    fn person(&self) -> Option<&'static str> {
        self.user.filter(|_| self.route != Route::Task)
    }
}

prop_compose! {
    fn rule()(
        decision in select(&["allow", "ask", "deny"][..]),
        tools in select(&["*", "files", "files/read*", "files/read", "files/write", "files/remove", "mail/send", "bank/pay"][..]),
        under in weighted(0.4, select(&["./data", "data/drafts", "./x/../other"][..])),
        domain in weighted(0.2, select(&["example.com", "mail.example.com"][..])),
        max in weighted(0.2, 0..3_i64),
        mode in weighted(0.2, select(&["add", "replace"][..])),
        agent in weighted(0.15, select(&["first", "second"][..])),
        user in weighted(0.15, Just("customer")),
        amount in weighted(0.6, select(&["up to", "over"][..])),
        only in weighted(0.15, select(&["reads", "writes"][..])),
        has_limit in prop::bool::weighted(0.3),
        team in weighted(0.5, select(&[("editors", "ann"), ("payers", "bob")][..])),
    ) -> Rule {
        Rule {
            decision, tools, under, domain, max, mode, agent, user, only,
            amount: amount.filter(|it| tools == "bank/pay" && (*it, decision) != ("over", "allow")),
            has_limit: has_limit && decision == "allow",
            team: if decision == "ask" { team } else { None },
        }
    }
}

prop_compose! {
    fn call()(
        tool in 0..TOOLS.len(),
        path in weighted(0.9, select(&[
            ("/data/a", "/data/a"),
            ("/data/drafts", "/data/drafts"),
            ("/data//drafts/./a", "/data/drafts/a"),
            ("/data/drafts/../a", "/data/a"),
            ("/data/drafts-old/a", "/data/drafts-old/a"),
            ("/data/../other/a", "/other/a"),
            ("/elsewhere", "/elsewhere"),
        ][..])),
        to in weighted(0.8, select(&["a@example.com", "a@MAIL.example.com", "a@badexample.com"][..])),
        count in weighted(0.8, -1..4_i64),
        mode in weighted(0.8, select(&["add", "replace", "keep"][..])),
        agent in select(&["first", "second"][..]),
        user in weighted(0.6, select(&["customer", "stranger"][..])),
        route in select(&[Route::Task, Route::OwnToken, Route::Channel][..]),
        minor in select(&[1, 2000, 2001][..]),
        is_over_limits in prop::bool::weighted(0.3),
    ) -> Call {
        Call { tool, path, to, count, mode, agent, user, route, minor, is_over_limits }
    }
}

impl Rule {
    fn text(&self) -> String {
        let mut when = serde_json::Map::new();
        when.extend(
            self.under
                .map(|it| ("path".to_owned(), json!({ "under": it }))),
        );
        when.extend(
            self.domain
                .map(|it| ("to".to_owned(), json!({ "domain": it }))),
        );
        when.extend(
            self.max
                .map(|it| ("count".to_owned(), json!({ "max": it }))),
        );
        when.extend(self.mode.map(|it| ("mode".to_owned(), json!(it))));
        let mut rule = json!({
            self.decision: self.tools, "when": when, "only": self.only, "agent": self.agent, "user": self.user,
            "amount": self.amount.map(|it| format!("{it} 20 EUR")),
            "limit": self.has_limit.then(|| format!("{LIMIT} per day")),
            "approvers": self.team.map(|it| it.0),
        });
        rule.as_object_mut().unwrap().retain(|_, it| !it.is_null());
        rule.to_string()
    }

    /// Ignores the limit.
    fn matches(&self, call: &Call) -> bool {
        let tool = TOOLS[call.tool].0;
        let is_named = match self.tools {
            "*" => true,
            "files" => tool.starts_with("files/"),
            "files/read*" => tool.starts_with("files/read"),
            name => tool == name,
        };
        let host = call
            .to
            .map(|it| format!(".{}", it.split_once('@').unwrap().1.to_lowercase()));
        is_named
            && self
                .only
                .is_none_or(|it| (it == "reads") == (TOOLS[call.tool].1 == "read"))
            && self.under.is_none_or(|folder| {
                call.path.is_some_and(|it| {
                    std::path::Path::new(it.1).starts_with(paths::normalize(&format!("/{folder}")))
                })
            })
            && self
                .domain
                .is_none_or(|domain| host.is_some_and(|it| it.ends_with(&format!(".{domain}"))))
            && self
                .max
                .is_none_or(|max| call.count.is_some_and(|it| it <= max))
            && self.mode.is_none_or(|it| call.mode == Some(it))
            && self
                .agent
                .is_none_or(|it| call.agent == it && call.person().is_none())
            && self.user.is_none_or(|it| call.user == Some(it))
            && self
                .amount
                .is_none_or(|it| (it == "over") == (call.minor > 2000))
    }
}

/// A verdict, and the person who alone can approve, if there is one.
type Outcome = (Verdict, Option<String>);

fn evaluate(rules: &[Rule], call: &Call, default: Verdict) -> Outcome {
    let (tool, _, risk) = TOOLS[call.tool];
    let mut fallback = default;
    let mut matching = rules.iter().filter(|it| it.matches(call));
    while let Some(rule) = matching.next() {
        return match rule.decision {
            "allow" if rule.has_limit && call.is_over_limits => {
                fallback = Verdict::Assist;
                continue;
            }
            "allow" if risk == "high" && rule.tools != tool => {
                let team = matching
                    .find(|it| it.decision == "ask")
                    .and_then(|it| it.team);
                (Verdict::Assist, team.map(|it| it.1.to_owned()))
            }
            "allow" => (Verdict::Autonomous, None),
            "ask" => (Verdict::Assist, rule.team.map(|it| it.1.to_owned())),
            _ => (Verdict::Blocked, None),
        };
    }
    (fallback, None)
}

fn decide(plan: &Plan, survey: &Survey<'_>, call: &Call) -> Outcome {
    let tool = Tool::of(&workspace().actions[call.tool]);
    let root = plan
        .bundle
        .places
        .get(".")
        .and_then(BTreeSet::first)
        .map_or("", String::as_str);
    let arguments = [
        (
            "/path",
            json!(call.path.map(|it| format!("{root}{}", it.0))),
        ),
        ("/to", json!(call.to)),
        ("/count", json!(call.count)),
        ("/mode", json!(call.mode)),
    ];
    let arguments = arguments.into_iter().filter(|it| !it.1.is_null());
    let count = LIMIT + u32::from(call.is_over_limits);
    let sample = Sample {
        arguments: arguments
            .map(|(at, value)| (at.to_owned(), value))
            .collect(),
        principal: Some(
            call.person()
                .map_or((ActorType::Agent, call.agent.to_owned()), |it| {
                    (ActorType::User, it.to_owned())
                }),
        ),
        end_user: call
            .user
            .filter(|_| call.route != Route::OwnToken)
            .map(str::to_owned),
        via: (call.route == Route::Channel).then(|| "channel-chat".to_owned()),
        amount: tool.moves_money().then(|| Amount {
            minor: call.minor,
            currency: "EUR".to_owned(),
        }),
        counts: plan
            .bundle
            .limits
            .keys()
            .map(|it| (it.clone(), count))
            .collect(),
        ..Sample::default()
    };
    let verdict = survey.preview(&tool, sample).unwrap().verdict;
    let eligible: BTreeSet<_> = verdict
        .approval
        .into_iter()
        .flat_map(|it| it.eligible)
        .collect();
    let person = match eligible.first() {
        Some(Eligible::Principal(id)) if eligible.len() == 1 => Some(id.to_string()),
        Some(_) | None => None,
    };
    (verdict.verdict, person)
}

/// Removes the rules that are reported as having no effect.
fn compile(rules: &[Rule]) -> (Plan, Vec<Rule>) {
    let files = Files::new();
    let mut kept = rules.to_vec();
    loop {
        let mut text = format!("{PEOPLE}rules:\n");
        for rule in &kept {
            writeln!(text, "  - {}", rule.text()).unwrap();
        }
        match files.plan(&text, &workspace()) {
            Ok(plan) => return (plan, kept),
            Err(error) => {
                assert!(error.contains("no effect"), "{error}\n{text}");
                let number = error
                    .split_once(": rule ")
                    .unwrap()
                    .1
                    .split(':')
                    .next()
                    .unwrap();
                kept.remove(number.parse::<usize>().unwrap() - 1);
            }
        }
    }
}

#[test]
fn an_allow_does_not_cover_a_large_or_unknown_amount() {
    let plan = Files::new()
        .plan("rules:\n  - allow: bank/pay", &workspace())
        .unwrap();
    let engine = Engine::load(&plan.bundle).unwrap();
    for (minor, expected) in [
        (Some(50_000), Verdict::Autonomous),
        (Some(50_001), Verdict::Assist),
        (None, Verdict::Assist),
    ] {
        let sample = Sample {
            amount: minor.map(|minor| Amount {
                minor,
                currency: "EUR".to_owned(),
            }),
            ..Sample::default()
        };
        let preview =
            Survey::new(&engine, |_| true).preview(&Tool::of(&workspace().actions[5]), sample);
        assert_eq!(preview.unwrap().verdict.verdict, expected, "{minor:?}");
    }
}

#[test]
fn every_spelling_of_an_account_matches() {
    let rules = "rules:\n  - deny: mail/send\n    when: { to: DE89 3704 0044 0532 0130 00 }";
    let engine = Engine::load(&Files::new().plan(rules, &workspace()).unwrap().bundle).unwrap();
    for (to, is_denied) in [
        ("DE89370400440532013000", true),
        ("de89 3704-0044 0532013000", true),
        ("DE02120300000000202051", false),
    ] {
        let sample = Sample {
            arguments: [("/to".to_owned(), json!(to))].into(),
            ..Sample::default()
        };
        let preview =
            Survey::new(&engine, |_| true).preview(&Tool::of(&workspace().actions[4]), sample);
        assert_eq!(
            preview.unwrap().verdict.verdict == Verdict::Blocked,
            is_denied,
            "{to}"
        );
    }
}

static WITHOUT_RULES: std::sync::LazyLock<(Plan, Engine)> = std::sync::LazyLock::new(|| {
    let (plan, _) = compile(&[]);
    let engine = Engine::load(&plan.bundle).unwrap();
    (plan, engine)
});

fn with_unrelated_rules_swapped(mut rules: Vec<Rule>) -> Vec<Rule> {
    for index in 1..rules.len() {
        let servers = [index - 1, index].map(|it| rules[it].tools.split('/').next().unwrap());
        if servers[0] != servers[1] && !servers.contains(&"*") {
            rules.swap(index - 1, index);
        }
    }
    rules
}

fn check_random_rules(cases: u32) {
    let config = Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        max_shrink_iters: 200,
        ..Config::default()
    };
    let inputs = (
        prop::collection::vec(rule(), 1..6),
        prop::collection::vec(call(), 60),
    );
    let result = TestRunner::new(config).run(&inputs, |(rules, calls)| {
        let (empty, default_engine) = &*WITHOUT_RULES;
        let (plan, kept) = compile(&rules);
        let engine = Engine::load(&plan.bundle).unwrap();
        // Each compilation is in another directory.
        let (moved, _) = compile(&with_unrelated_rules_swapped(kept.clone()));
        let moved_engine = Engine::load(&moved.bundle).unwrap();
        prop_assert!(moved.bundle.visible.keys().eq(plan.bundle.visible.keys()));
        let [without_rules, with_rules, with_moved] =
            [default_engine, &engine, &moved_engine].map(|it| Survey::new(it, |_| true));
        for call in &calls {
            prop_assert_eq!(
                decide(&moved, &with_moved, call),
                decide(&plan, &with_rules, call)
            );
            let default = decide(empty, &without_rules, call).0;
            prop_assert_eq!(
                decide(&plan, &with_rules, call),
                evaluate(&kept, call, default),
                "{:?}\n{:#?}",
                call,
                kept
            );
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn the_first_matching_rule_decides() {
    check_random_rules(4);
}

#[test]
fn the_first_matching_rule_decides_in_many_files() {
    check_random_rules(32);
}
