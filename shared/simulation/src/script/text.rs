//! Formats and parses the text form of a script.

use std::{collections::BTreeMap, fmt, str::FromStr};

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

use super::{
    Action, Bundle, Control, CrashSite, EndingBehavior, ExecutionName, HoldTarget, INSTANCES,
    Instance, LatencyProfile, MessageKind, Person, Plan, RedeliveryScope, ReviewedContent, Script,
    Skill, Submit, SubmittedResolution, TimedAction, Vote, When, Workers,
};

/// A line that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct InvalidScript {
    line: usize,
    reason: String,
}

/// Assigns a keyword to each variant of an enum, for formatting and parsing.
macro_rules! words {
    ($($type:ident { $($word:literal = $value:ident),+ $(,)? })+) => {$(
        impl $type {
            pub const ALL: &[Self] = &[$(Self::$value),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$value => $word),+ }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                match text {
                    $($word => Ok(Self::$value),)+
                    _ => Err(format!("invalid value `{text}`: expected one of {}", [$($word),+].join(", "))),
                }
            }
        }
    )+};
}

words! {
    LatencyProfile { "prompt" = Prompt, "noisy" = Noisy }
    Workers { "honest" = Honest, "moody" = Moody }
    RedeliveryScope { "held" = Held, "everything" = Everything }
    EndingBehavior { "answered" = Promise, "silence" = Silence }
    ReviewedContent {
        "everything" = Everything,
        "nothing" = Nothing,
        "other-plan" = OtherPlan,
        "other-inputs" = OtherInputs,
        "other-block" = OtherBlock,
    }
    SubmittedResolution { "done" = Done, "misfit" = Misfit, "not-done" = NotDone, "again" = Again }
    CrashSite {
        "now" = Now,
        "before-append" = BeforeAppend,
        "after-append" = AfterAppend,
        "before-dispatch" = BeforeDispatch,
        "after-dispatch" = AfterDispatch,
        "before-arm" = BeforeArm,
        "after-arm" = AfterArm,
        "before-ack" = BeforeAck,
    }
    Person {
        "ada" = Ada,
        "bob" = Bob,
        "grace" = Grace,
        "heidi" = Heidi,
        "pat" = Pat,
        "root" = Root,
        "bot" = Bot,
        "walt" = Walt,
        "olga" = Olga,
    }
    Plan {
        "echo" = Echo,
        "chain" = Chain,
        "pair" = Pair,
        "change" = Change,
        "pay" = Pay,
        "erase" = Erase,
        "wait" = Wait,
        "retry" = Retry,
        "wide" = Wide,
        "mail" = Mail,
        "later" = Later,
        "forbidden" = Forbidden,
        "broken" = Broken,
        "playbook" = Playbook,
        "absent" = Absent,
        "quick" = Quick,
        "choice" = Choice,
        "undo" = Undo,
        "gate" = Gate,
        "saga" = Saga,
        "payout" = Payout,
    }
    MessageKind { "signal" = Signal, "other" = Other, "comment" = Comment, "caller" = Caller, "correction" = Correction }
    Control {
        "pause-run" = Pause,
        "resume-run" = Resume,
        "retry-run" = Retry,
        "redo-run" = Again,
        "abort-run" = Abort,
    }
    Bundle {
        "base" = Base,
        "strict" = Strict,
        "closed" = Closed,
        "limited" = Limited,
        "deputies" = Deputies,
        "budgeted" = Budgeted,
        "budgeted-deputies" = BudgetedDeputies,
        "broken" = Broken,
    }
    HoldTarget { "everywhere" = Everywhere, "all" = All, "shop" = Shop, "publisher" = Publisher, "ada" = Ada }
    Skill { "shop" = Shop, "shop-2" = Shop2, "mail" = Mail, "forged" = Forged }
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
        match self {
            Self::Submit(submit) => {
                let Submit {
                    name,
                    by,
                    plan,
                    keyed,
                    manual_start: is_manual,
                    mode: requested_mode,
                    deadline_ms,
                    via,
                } = submit;
                write!(f, "submit {name} plan={plan} by={by} via={via}")?;
                if *keyed {
                    f.write_str(" keyed=yes")?;
                }
                if *is_manual {
                    f.write_str(" by-hand=yes")?;
                }
                if *requested_mode != Mode::Autonomous {
                    write!(f, " mode={requested_mode}")?;
                }
                if let Some(ms) = deadline_ms {
                    write!(f, " deadline={ms}")?;
                }
                Ok(())
            }
            Self::Repeat {
                of,
                other_body,
                via,
            } => {
                let body = if *other_body { "other" } else { "same" };
                write!(f, "repeat {of} body={body} via={via}")
            }
            Self::OfferDraft { of, plan, via } => {
                write!(f, "offer-draft {of} plan={plan} via={via}")
            }
            Self::AskPlan { of, via } => write!(f, "ask-plan {of} via={via}"),
            Self::Vote(vote) => {
                let verb = if vote.approves { "approve" } else { "reject" };
                write!(
                    f,
                    "{verb} {} by={} thinks={} shows={} via={}",
                    vote.execution, vote.by, vote.delay_ms, vote.reviewed, vote.via
                )
            }
            Self::Cancel { of, by, via } => write!(f, "cancel {of} by={by} via={via}"),
            Self::Start {
                of,
                mode: requested_mode,
                via,
            } => {
                write!(f, "start {of}")?;
                if let Some(requested_mode) = requested_mode {
                    write!(f, " mode={requested_mode}")?;
                }
                write!(f, " via={via}")
            }
            Self::Verify { of, via } => write!(f, "verify {of} via={via}"),
            Self::Control { of, what, via } => write!(f, "{what} {of} via={via}"),
            Self::Resolve { of, by, said, via } => {
                write!(f, "resolve {of} by={by} said={said} via={via}")
            }
            Self::Tell { of, what, via } => write!(f, "tell {of} what={what} via={via}"),
            Self::Activate { bundle, via } => write!(f, "activate {bundle} via={via}"),
            Self::Install { skill, via } => write!(f, "install {skill} via={via}"),
            Self::Disable { skill, via } => write!(f, "disable {skill} via={via}"),
            Self::Hold { what, via } => write!(f, "hold {what} via={via}"),
            Self::Lift { what, via } => write!(f, "lift {what} via={via}"),
            Self::Schedule { plan, skips, via } => {
                let overlap = if *skips { "skip" } else { "allow" };
                write!(f, "schedule plan={plan} overlap={overlap} via={via}")
            }
            Self::Unschedule { via } => write!(f, "unschedule via={via}"),
            Self::Crash { who, at } => write!(f, "crash {who} at={at}"),
            Self::Pause { who, ms } => write!(f, "pause {who} for={ms}"),
            Self::Hesitate { who, ms } => write!(f, "hesitate {who} for={ms}"),
            Self::Restart { who } => write!(f, "restart {who}"),
            Self::StepClock { who, ms } => write!(f, "step-clock {who} by={ms}"),
            Self::Outage { ms } => write!(f, "outage for={ms}"),
            Self::Full { ms } => write!(f, "full for={ms}"),
            Self::LoseAnswers { who, count } => write!(f, "lose-answers {who} count={count}"),
            Self::LoseAcks { who, count } => write!(f, "lose-acks {who} count={count}"),
            Self::DeliverAgain { what } => write!(f, "deliver-again what={what}"),
            Self::Lag { events } => write!(f, "lag events={events}"),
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
        let at = |line: usize| {
            move |message: String| InvalidScript {
                line,
                reason: message,
            }
        };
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
        let mut argument = None;
        let mut named = BTreeMap::new();
        for word in words {
            match word.split_once('=') {
                Some((name, value)) => {
                    named.insert(name, value);
                }
                None if argument.is_none() => argument = Some(word),
                None => return Err(format!("unexpected word `{word}`: expected `name=value`")),
            }
        }
        Ok(Self {
            verb,
            object: argument,
            named,
        })
    }

    fn object<T: FromStr<Err = String>>(&self) -> Result<T, String> {
        let argument = self
            .object
            .ok_or_else(|| format!("`{}` requires an argument", self.verb))?;
        argument.parse()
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

#[expect(clippy::too_many_lines, reason = "one match arm per verb")]
fn parse_action(words: &mut Words<'_>) -> Result<Action, String> {
    Ok(match words.verb {
        "submit" => Action::Submit(Submit {
            name: words.object()?,
            by: words.word("by")?,
            plan: words.word("plan")?,
            keyed: words.flag("keyed"),
            manual_start: words.flag("by-hand"),
            mode: words.mode()?.unwrap_or(Mode::Autonomous),
            deadline_ms: words
                .named
                .contains_key("deadline")
                .then(|| words.number("deadline"))
                .transpose()?,
            via: words.number("via")?,
        }),
        "repeat" => Action::Repeat {
            of: words.object()?,
            other_body: words.text("body")? == "other",
            via: words.number("via")?,
        },
        "offer-draft" => Action::OfferDraft {
            of: words.object()?,
            plan: words.word("plan")?,
            via: words.number("via")?,
        },
        "ask-plan" => Action::AskPlan {
            of: words.object()?,
            via: words.number("via")?,
        },
        verb @ ("approve" | "reject") => Action::Vote(Vote {
            execution: words.object()?,
            approves: verb == "approve",
            by: words.word("by")?,
            delay_ms: words.number("thinks")?,
            reviewed: words.word("shows")?,
            via: words.number("via")?,
        }),
        "cancel" => Action::Cancel {
            of: words.object()?,
            by: words.word("by")?,
            via: words.number("via")?,
        },
        "tell" => Action::Tell {
            of: words.object()?,
            what: words.word("what")?,
            via: words.number("via")?,
        },
        "start" => Action::Start {
            of: words.object()?,
            mode: words.mode()?,
            via: words.number("via")?,
        },
        "verify" => Action::Verify {
            of: words.object()?,
            via: words.number("via")?,
        },
        verb @ ("pause-run" | "resume-run" | "retry-run" | "redo-run" | "abort-run") => {
            Action::Control {
                of: words.object()?,
                what: verb.parse()?,
                via: words.number("via")?,
            }
        }
        "resolve" => Action::Resolve {
            of: words.object()?,
            by: words.word("by")?,
            said: words.word("said")?,
            via: words.number("via")?,
        },
        "activate" => Action::Activate {
            bundle: words.object()?,
            via: words.number("via")?,
        },
        "install" => Action::Install {
            skill: words.object()?,
            via: words.number("via")?,
        },
        "disable" => Action::Disable {
            skill: words.object()?,
            via: words.number("via")?,
        },
        "hold" => Action::Hold {
            what: words.object()?,
            via: words.number("via")?,
        },
        "lift" => Action::Lift {
            what: words.object()?,
            via: words.number("via")?,
        },
        "schedule" => Action::Schedule {
            plan: words.word("plan")?,
            skips: words.text("overlap")? == "skip",
            via: words.number("via")?,
        },
        "unschedule" => Action::Unschedule {
            via: words.number("via")?,
        },
        "crash" => Action::Crash {
            who: words.object()?,
            at: words.word("at")?,
        },
        "pause" => Action::Pause {
            who: words.object()?,
            ms: words.number("for")?,
        },
        "hesitate" => Action::Hesitate {
            who: words.object()?,
            ms: words.number("for")?,
        },
        "restart" => Action::Restart {
            who: words.object()?,
        },
        "step-clock" => Action::StepClock {
            who: words.object()?,
            ms: words.number("by")?,
        },
        "outage" => Action::Outage {
            ms: words.number("for")?,
        },
        "full" => Action::Full {
            ms: words.number("for")?,
        },
        "lose-answers" => Action::LoseAnswers {
            who: words.object()?,
            count: words.number("count")?,
        },
        "lose-acks" => Action::LoseAcks {
            who: words.object()?,
            count: words.number("count")?,
        },
        "deliver-again" => Action::DeliverAgain {
            what: words.word("what")?,
        },
        "lag" => Action::Lag {
            events: words.number("events")?,
        },
        "reconnect" => Action::Reconnect,
        "jump" => Action::Jump {
            ms: words.number("for")?,
        },
        verb => return Err(format!("unknown action `{verb}`")),
    })
}
