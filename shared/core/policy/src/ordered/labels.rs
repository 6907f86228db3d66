//! The annotations with which a generated policy names its rule or budget, and describes its conditions.

use std::fmt;

use contracts::facts::{CauseCode, StepFacts, VerdictCause};

/// `@rule("3 5f1c0a9e77b2")`: the rule's position, and its [identity](contracts::rule::Rule::id).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleLabel {
    pub number: u32,
    pub id: String,
}

/// `@when2("amount||EUR|up to 50 EUR")` describes the second `when` clause. `@budget` has the same form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConditionLabel {
    pub kind: ConditionKind,
    /// The argument or the budget, or `user`, `agent` or `channel`.
    pub name: String,
    /// Empty unless the condition compares money.
    pub currency: String,
    pub expected: String,
}

/// A rule tests its conditions in this order, so one that fails later came closer to matching.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionKind {
    Caller,
    Argument,
    Amount,
    Limit,
    Budget,
}

impl ConditionKind {
    const ALL: [Self; 5] = [
        Self::Caller,
        Self::Argument,
        Self::Amount,
        Self::Limit,
        Self::Budget,
    ];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Caller => "caller",
            Self::Argument => "argument",
            Self::Amount => "amount",
            Self::Limit => "limit",
            Self::Budget => "budget",
        }
    }
}

impl RuleLabel {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (number, id) = text.split_once(' ')?;
        Some(Self {
            number: number.parse().ok()?,
            id: id.to_owned(),
        })
    }

    pub(crate) fn attach(&self, cause: VerdictCause) -> VerdictCause {
        VerdictCause {
            rule: Some(self.number),
            rule_id: Some(self.id.clone()),
            ..cause
        }
    }
}

impl ConditionLabel {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '|').map(str::to_owned);
        let kind = parts.next()?;
        Some(Self {
            kind: ConditionKind::ALL
                .into_iter()
                .find(|it| it.as_str() == kind)?,
            name: parts.next()?,
            currency: parts.next()?,
            expected: parts.next()?,
        })
    }

    /// Returns why a step does not satisfy this condition.
    pub(crate) fn cause(&self, step: &StepFacts) -> VerdictCause {
        let is_money = !self.currency.is_empty();
        let code = match (&step.amount, self.kind) {
            (None, _) if is_money => CauseCode::AmountUnknown,
            (Some(amount), _) if is_money && amount.currency != self.currency => {
                CauseCode::OtherCurrency
            }
            (_, ConditionKind::Caller) => CauseCode::OtherCaller,
            (_, ConditionKind::Argument) => CauseCode::ArgumentMismatch,
            (_, ConditionKind::Amount) => CauseCode::AmountExceeded,
            (_, ConditionKind::Limit) => CauseCode::LimitExceeded,
            (_, ConditionKind::Budget) => CauseCode::BudgetExceeded,
        };
        VerdictCause {
            budget: (self.kind == ConditionKind::Budget).then(|| self.name.clone()),
            argument: (self.kind == ConditionKind::Argument).then(|| self.name.clone()),
            expected: Some(self.expected.clone()),
            ..VerdictCause::new(code)
        }
    }
}

impl fmt::Display for RuleLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.number, self.id)
    }
}

impl fmt::Display for ConditionLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}|{}|{}|{}",
            self.kind.as_str(),
            self.name.replace('|', " "),
            self.currency,
            self.expected
        )
    }
}

/// The labels of one policy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Labels {
    pub rule: Option<RuleLabel>,
    /// By the number of the clause, starting at 1.
    pub conditions: std::collections::BTreeMap<usize, ConditionLabel>,
    pub budget: Option<ConditionLabel>,
}

impl Labels {
    /// Returns `None` unless the annotation is a valid label.
    pub(crate) fn add(&mut self, name: &str, value: &str) -> Option<()> {
        match name {
            "rule" => self.rule = Some(RuleLabel::parse(value)?),
            "budget" => self.budget = Some(ConditionLabel::parse(value)?),
            _ => {
                let number = name.strip_prefix("when")?.parse().ok()?;
                self.conditions
                    .insert(number, ConditionLabel::parse(value)?);
            }
        }
        Some(())
    }
}
