//! Boolean formulas over the tests whose outcome is unknown.
//!
//! Identical tests have the same outcome. Rules need that, because several
//! can deny every call together although none does alone.

use contracts::canonical::Digest;

/// The number of case distinctions after which a formula is assumed to be satisfiable. It bounds time and recursion.
const SPLITS_MAX: u32 = 256;

pub(super) enum Formula {
    Known(bool),
    /// A test, identified by the digest of its expression.
    Unknown(Digest),
    Not(Box<Self>),
    All(Vec<Self>),
}

impl Formula {
    /// Returns a conjunction. It reads no operand after a false one.
    pub fn all(operands: impl IntoIterator<Item = Self>) -> Self {
        let mut open = Vec::new();
        for operand in operands {
            match operand {
                Self::Known(true) => {}
                Self::Known(false) => return operand,
                Self::Unknown(_) | Self::Not(_) | Self::All(_) => open.push(operand),
            }
        }
        if open.is_empty() {
            Self::Known(true)
        } else {
            Self::All(open)
        }
    }

    pub fn any(operands: impl IntoIterator<Item = Self>) -> Self {
        Self::all(operands.into_iter().map(Self::negated)).negated()
    }

    pub fn negated(self) -> Self {
        match self {
            Self::Known(value) => Self::Known(!value),
            Self::Not(operand) => *operand,
            Self::Unknown(_) | Self::All(_) => Self::Not(Box::new(self)),
        }
    }

    /// Returns false only if the formula is false for all outcomes of its tests.
    pub fn may_hold(&self) -> bool {
        self.search(&mut 0)
    }

    fn search(&self, splits: &mut u32) -> bool {
        let Some(test) = self.first_test() else {
            return matches!(self, Self::Known(true));
        };
        *splits += 1;
        *splits > SPLITS_MAX
            || self.assuming(test, false).search(splits)
            || self.assuming(test, true).search(splits)
    }

    fn first_test(&self) -> Option<&Digest> {
        match self {
            Self::Known(_) => None,
            Self::Unknown(test) => Some(test),
            Self::Not(operand) => operand.first_test(),
            Self::All(operands) => operands.iter().find_map(Self::first_test),
        }
    }

    fn assuming(&self, test: &Digest, outcome: bool) -> Self {
        match self {
            Self::Known(value) => Self::Known(*value),
            Self::Unknown(own) if own == test => Self::Known(outcome),
            Self::Unknown(own) => Self::Unknown(*own),
            Self::Not(operand) => operand.assuming(test, outcome).negated(),
            Self::All(operands) => Self::all(operands.iter().map(|it| it.assuming(test, outcome))),
        }
    }
}
