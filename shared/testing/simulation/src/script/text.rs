//! Formats and parses the text form of a script.

use std::{collections::BTreeMap, fmt, str::FromStr};

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

use super::{
    Action, CatalogueRequest, ExecutionName, ExecutionRequest, Fault, INSTANCES, Instance, Script,
    Submit, TimedAction, Vote, When,
};

/// A line that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct InvalidScript {
    line: usize,
    reason: String,
}

impl fmt::Display for ExecutionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "e{}", self.0)
    }
}

impl FromStr for ExecutionName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.strip_prefix('e').and_then(|rest| rest.parse().ok());
        number
            .map(Self)
            .ok_or_else(|| format!("invalid execution `{text}`: expected a name such as `e1`"))
    }
}

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.service, self.number)
    }
}

impl FromStr for Instance {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        INSTANCES
            .into_iter()
            .find(|instance| instance.to_string() == text)
            .ok_or_else(|| {
                format!(
                    "invalid process `{text}`: expected a name such as `{}-1`",
                    Service::Executor
                )
            })
    }
}

fn parse_mode(text: &str) -> Result<Mode, String> {
    Mode::ALL
        .into_iter()
        .find(|mode| mode.as_str() == text)
        .ok_or_else(|| format!("invalid mode `{text}`: expected autonomous, assist or observe"))
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "world seed={} wire={} workers={} ending={} streams={}",
            self.seed, self.latency, self.workers, self.ending, self.streams
        )?;
        for TimedAction { when, action } in &self.actions {
            writeln!(f, "{when} {action}")?;
        }
        Ok(())
    }
}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = match self {
            Self::At(ms) => *ms,
            Self::After { of, event, ms } => {
                write!(f, "{of}/{event}+")?;
                *ms
            }
        };
        write!(f, "{}.{:03}", ms / 1000, ms % 1000)
    }
}

impl FromStr for When {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "invalid time `{text}`: expected a value such as `1.250` or `e1/plan.verified+0.250`"
            )
        };
        let ms = |text: &str| {
            let (s, ms) = text.split_once('.').filter(|(_, ms)| ms.len() == 3)?;
            Some(s.parse::<u64>().ok()? * 1000 + ms.parse::<u64>().ok()?)
        };
        let Some((of, rest)) = text.split_once('/') else {
            return ms(text).map(Self::At).ok_or_else(invalid);
        };
        let (event, after) = rest.split_once('+').ok_or_else(invalid)?;
        let is_named = |name: &EventName| name.as_str() == event;
        let event = EventName::ALL.into_iter().find(is_named);
        Ok(Self::After {
            of: of.parse()?,
            event: event.ok_or_else(invalid)?,
            ms: ms(after).ok_or_else(invalid)?,
        })
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Execution { of, request, via } => write_request(f, of, request, via),
            Self::Catalogue { request, via } => write!(f, "{request} via={via}"),
            Self::Fault(fault) => write!(f, "{fault}"),
        }
    }
}

fn write_request(
    f: &mut fmt::Formatter<'_>,
    of: ExecutionName,
    request: ExecutionRequest,
    via: u8,
) -> fmt::Result {
    match request {
        ExecutionRequest::Submit(submit) => {
            let Submit { by, plan, mode, .. } = submit;
            write!(f, "submit {of} plan={plan} by={by} via={via}")?;
            if submit.keyed {
                f.write_str(" keyed=yes")?;
            }
            if submit.manual_start {
                f.write_str(" by-hand=yes")?;
            }
            if mode != Mode::Autonomous {
                write!(f, " mode={mode}")?;
            }
            if let Some(ms) = submit.deadline_ms {
                write!(f, " deadline={ms}")?;
            }
            return Ok(());
        }
        ExecutionRequest::Repeat { other_body: true } => write!(f, "repeat {of} body=other"),
        ExecutionRequest::Repeat { other_body: false } => write!(f, "repeat {of} body=same"),
        ExecutionRequest::OfferDraft(plan) => write!(f, "offer-draft {of} plan={plan}"),
        ExecutionRequest::GetPlan => write!(f, "ask-plan {of}"),
        ExecutionRequest::Vote(vote) => {
            let verb = if vote.approves { "approve" } else { "reject" };
            let (by, delay_ms, reviewed) = (vote.by, vote.delay_ms, vote.reviewed);
            let standing = if vote.is_standing {
                " standing=yes"
            } else {
                ""
            };
            write!(
                f,
                "{verb} {of} by={by} thinks={delay_ms} shows={reviewed}{standing}"
            )
        }
        ExecutionRequest::Cancel(by) => write!(f, "cancel {of} by={by}"),
        ExecutionRequest::Start(None) => write!(f, "start {of}"),
        ExecutionRequest::Start(Some(mode)) => write!(f, "start {of} mode={mode}"),
        ExecutionRequest::Verify => write!(f, "verify {of}"),
        ExecutionRequest::Control(kind) => write!(f, "{kind} {of}"),
        ExecutionRequest::Resolve(by, kind) => write!(f, "resolve {of} by={by} said={kind}"),
        ExecutionRequest::Message(kind) => write!(f, "tell {of} what={kind}"),
        ExecutionRequest::Erasure(command) => write!(f, "erasure {of} command={command}"),
        ExecutionRequest::Agent(command) => write!(f, "agent {of} command={command}"),
    }?;
    write!(f, " via={via}")
}

impl fmt::Display for CatalogueRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Activate(bundle) => write!(f, "activate {bundle}"),
            Self::Install(skill) => write!(f, "install {skill}"),
            Self::Disable(skill) => write!(f, "disable {skill}"),
            Self::Hold(target) => write!(f, "hold {target}"),
            Self::Lift(target) => write!(f, "lift {target}"),
            Self::Schedule { plan, skips } => {
                let overlap = if *skips { "skip" } else { "allow" };
                write!(f, "schedule plan={plan} overlap={overlap}")
            }
            Self::Retain { ms } => write!(f, "retain for={ms}"),
            Self::Unschedule => f.write_str("unschedule"),
            Self::Principal(request, person) => write!(f, "{request} {person}"),
            Self::Task(request) => write!(f, "task {request}"),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash { process, at } => write!(f, "crash {process} at={at}"),
            Self::Pause { process, ms } => write!(f, "pause {process} for={ms}"),
            Self::Hesitate { process, ms } => write!(f, "hesitate {process} for={ms}"),
            Self::Restart { process } => write!(f, "restart {process}"),
            Self::StepClock { process, ms } => write!(f, "step-clock {process} by={ms}"),
            Self::Outage { ms } => write!(f, "outage for={ms}"),
            Self::Full { ms } => write!(f, "full for={ms}"),
            Self::LoseResponses { process, count } => {
                write!(f, "lose-answers {process} count={count}")
            }
            Self::LoseAcks { process, count } => write!(f, "lose-acks {process} count={count}"),
            Self::Redeliver(scope) => write!(f, "deliver-again what={scope}"),
            Self::Lag { events } => write!(f, "lag events={events}"),
            Self::Erase => f.write_str("erase-due"),
            Self::EraseOnline => f.write_str("erase-online"),
            Self::StorageOutage { ms } => write!(f, "storage-outage for={ms}"),
            Self::Restore { ms } => write!(f, "restore after={ms}"),
            Self::Reconnect => f.write_str("reconnect"),
            Self::Jump { ms } => write!(f, "jump for={ms}"),
        }
    }
}

impl FromStr for Script {
    type Err = InvalidScript;

    /// Skips empty lines and lines that start with `#`.
    fn from_str(text: &str) -> Result<Self, InvalidScript> {
        let mut lines = (1..)
            .zip(text.lines())
            .map(|(line, text)| (line, text.trim()))
            .filter(|(_, text)| !text.is_empty() && !text.starts_with('#'));
        let at = |line: usize| move |reason: String| InvalidScript { line, reason };
        let (line, head) = lines
            .next()
            .ok_or_else(|| at(1)("a script must start with `world …`".to_owned()))?;
        let mut script = parse_world(head).map_err(at(line))?;
        for (line, text) in lines {
            let timed = parse_timed_action(text).map_err(at(line))?;
            if script
                .actions
                .last()
                .is_some_and(|last| last.when > timed.when)
            {
                return Err(at(line)(
                    "the time is earlier than that of the previous line".to_owned(),
                ));
            }
            script.actions.push(timed);
        }
        Ok(script)
    }
}

/// The words of a line: a verb, its object, and named values.
struct Words<'a> {
    verb: &'a str,
    object: Option<&'a str>,
    named: BTreeMap<&'a str, &'a str>,
}

impl<'a> Words<'a> {
    fn parse(text: &'a str) -> Result<Self, String> {
        let mut words = text.split_whitespace();
        let verb = words.next().ok_or("missing action")?;
        let mut object = None;
        let mut named = BTreeMap::new();
        for word in words {
            match word.split_once('=') {
                Some((name, value)) => {
                    named.insert(name, value);
                }
                None if object.is_none() => object = Some(word),
                None => return Err(format!("unexpected word `{word}`: expected `name=value`")),
            }
        }
        Ok(Self {
            verb,
            object,
            named,
        })
    }

    fn object<T: FromStr<Err = String>>(&self) -> Result<T, String> {
        let object = self
            .object
            .ok_or_else(|| format!("`{}` requires an argument", self.verb))?;
        object.parse()
    }

    fn text(&mut self, name: &str) -> Result<&'a str, String> {
        self.named
            .remove(name)
            .ok_or_else(|| format!("`{name}=` is missing"))
    }

    fn word<T: FromStr<Err = String>>(&mut self, name: &str) -> Result<T, String> {
        self.text(name)?.parse()
    }

    fn number<T: FromStr>(&mut self, name: &str) -> Result<T, String> {
        let text = self.text(name)?;
        text.parse()
            .map_err(|_| format!("`{name}={text}` is not a number, or is out of range"))
    }

    fn mode(&mut self) -> Result<Option<Mode>, String> {
        self.named.remove("mode").map(parse_mode).transpose()
    }

    fn flag(&mut self, name: &str) -> bool {
        self.named.remove(name) == Some("yes")
    }
}

fn parse_world(text: &str) -> Result<Script, String> {
    let mut words = Words::parse(text)?;
    if words.verb != "world" {
        return Err("a script must start with `world …`".to_owned());
    }
    Ok(Script {
        seed: words.number("seed")?,
        latency: words.word("wire")?,
        workers: words.word("workers")?,
        ending: words.word("ending")?,
        streams: words.number("streams")?,
        actions: Vec::new(),
    })
}

fn parse_timed_action(text: &str) -> Result<TimedAction, String> {
    let (at, rest) = text
        .split_once(' ')
        .ok_or("expected a time followed by an action")?;
    let when = at.parse()?;
    let mut words = Words::parse(rest)?;
    let action = parse_action(&mut words)?;
    match words.named.keys().next() {
        Some(name) => Err(format!("`{}` does not accept `{name}=`", words.verb)),
        None => Ok(TimedAction { when, action }),
    }
}

fn parse_action(words: &mut Words<'_>) -> Result<Action, String> {
    if let Some(request) = parse_execution_request(words).transpose() {
        let (of, request, via) = (words.object()?, request?, words.number("via")?);
        return Ok(Action::Execution { of, request, via });
    }
    if let Some(request) = parse_catalogue_request(words)? {
        let via = words.number("via")?;
        return Ok(Action::Catalogue { request, via });
    }
    parse_fault(words).map(Action::Fault)
}

/// Returns `None` if the verb is not that of an [`ExecutionRequest`].
fn parse_execution_request(words: &mut Words<'_>) -> Result<Option<ExecutionRequest>, String> {
    let has_deadline = words.named.contains_key("deadline");
    Ok(Some(match words.verb {
        "submit" => ExecutionRequest::Submit(Submit {
            by: words.word("by")?,
            plan: words.word("plan")?,
            keyed: words.flag("keyed"),
            manual_start: words.flag("by-hand"),
            mode: words.mode()?.unwrap_or(Mode::Autonomous),
            deadline_ms: has_deadline.then(|| words.number("deadline")).transpose()?,
        }),
        "repeat" => ExecutionRequest::Repeat {
            other_body: words.text("body")? == "other",
        },
        "offer-draft" => ExecutionRequest::OfferDraft(words.word("plan")?),
        "ask-plan" => ExecutionRequest::GetPlan,
        verb @ ("approve" | "reject") => ExecutionRequest::Vote(Vote {
            approves: verb == "approve",
            by: words.word("by")?,
            delay_ms: words.number("thinks")?,
            reviewed: words.word("shows")?,
            is_standing: words.flag("standing"),
        }),
        "cancel" => ExecutionRequest::Cancel(words.word("by")?),
        "tell" => ExecutionRequest::Message(words.word("what")?),
        "erasure" => ExecutionRequest::Erasure(words.word("command")?),
        "agent" => ExecutionRequest::Agent(words.word("command")?),
        "start" => ExecutionRequest::Start(words.mode()?),
        "verify" => ExecutionRequest::Verify,
        "resolve" => ExecutionRequest::Resolve(words.word("by")?, words.word("said")?),
        verb => return Ok(verb.parse().ok().map(ExecutionRequest::Control)),
    }))
}

/// Returns `None` if the verb is not that of a [`CatalogueRequest`].
fn parse_catalogue_request(words: &mut Words<'_>) -> Result<Option<CatalogueRequest>, String> {
    Ok(Some(match words.verb {
        "activate" => CatalogueRequest::Activate(words.object()?),
        "install" => CatalogueRequest::Install(words.object()?),
        "disable" => CatalogueRequest::Disable(words.object()?),
        "hold" => CatalogueRequest::Hold(words.object()?),
        "lift" => CatalogueRequest::Lift(words.object()?),
        "schedule" => CatalogueRequest::Schedule {
            plan: words.word("plan")?,
            skips: words.text("overlap")? == "skip",
        },
        "retain" => CatalogueRequest::Retain {
            ms: words.number("for")?,
        },
        "unschedule" => CatalogueRequest::Unschedule,
        "task" => CatalogueRequest::Task(words.object()?),
        verb => match verb.parse() {
            Ok(request) => CatalogueRequest::Principal(request, words.object()?),
            Err(_) => return Ok(None),
        },
    }))
}

fn parse_fault(words: &mut Words<'_>) -> Result<Fault, String> {
    Ok(match words.verb {
        "crash" => Fault::Crash {
            process: words.object()?,
            at: words.word("at")?,
        },
        "pause" => Fault::Pause {
            process: words.object()?,
            ms: words.number("for")?,
        },
        "hesitate" => Fault::Hesitate {
            process: words.object()?,
            ms: words.number("for")?,
        },
        "restart" => Fault::Restart {
            process: words.object()?,
        },
        "step-clock" => Fault::StepClock {
            process: words.object()?,
            ms: words.number("by")?,
        },
        "outage" => Fault::Outage {
            ms: words.number("for")?,
        },
        "full" => Fault::Full {
            ms: words.number("for")?,
        },
        "lose-answers" => Fault::LoseResponses {
            process: words.object()?,
            count: words.number("count")?,
        },
        "lose-acks" => Fault::LoseAcks {
            process: words.object()?,
            count: words.number("count")?,
        },
        "deliver-again" => Fault::Redeliver(words.word("what")?),
        "lag" => Fault::Lag {
            events: words.number("events")?,
        },
        "erase-due" => Fault::Erase,
        "erase-online" => Fault::EraseOnline,
        "storage-outage" => Fault::StorageOutage {
            ms: words.number("for")?,
        },
        "restore" => Fault::Restore {
            ms: words.number("after")?,
        },
        "reconnect" => Fault::Reconnect,
        "jump" => Fault::Jump {
            ms: words.number("for")?,
        },
        verb => return Err(format!("unknown action `{verb}`")),
    })
}
