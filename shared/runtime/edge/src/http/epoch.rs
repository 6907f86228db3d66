//! Adds the log's epoch to the positions in a response. Inside a service, all positions belong to the current epoch.

use contracts::{position::Positions, problem::Problem, time::Timestamp};
use host::process::Host;
use serde::{Deserialize as _, Serialize, Serializer, ser::Error as _};

/// The fields of an output that can contain a position.
const POINTERS: [&str; 2] = ["/position", "/result/position"];

/// An operation's output, which is serialized with the epoch in its positions.
pub struct InEpoch<'a, T> {
    output: &'a T,
    epoch: Option<Timestamp>,
}

pub fn output<'a, T>(host: &Host, output: &'a T) -> InEpoch<'a, T> {
    InEpoch {
        output,
        epoch: host.catalogue.log_epoch(),
    }
}

pub fn problem(host: &Host, mut problem: Problem) -> Problem {
    problem.position = problem
        .position
        .map(|it| it.in_epoch(host.catalogue.log_epoch()));
    problem
}

impl<T: Serialize> Serialize for InEpoch<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.epoch.is_none() {
            return self.output.serialize(serializer);
        }
        let mut value = serde_json::to_value(self.output).map_err(S::Error::custom)?;
        for pointer in POINTERS {
            if let Some(field) = value.pointer_mut(pointer)
                && let Ok(position) = Positions::deserialize(&*field)
            {
                *field = position.in_epoch(self.epoch).to_string().into();
            }
        }
        value.serialize(serializer)
    }
}
