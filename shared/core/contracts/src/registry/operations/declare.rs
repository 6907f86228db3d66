//! The macro and constructors with which the table declares operations.

use schemars::Schema;

use super::{Grant, Kind, Operation};

/// Declares operations with their names, keys, input and output types, and grants.
macro_rules! operations {
    ($($name:ident = $key:literal, $input:ty => $output:ty,
        $kind:ident($grant:expr) { $($row:tt)* })+) => {
        /// The name of an implemented operation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum OperationName { $($name),+ }

        impl OperationName {
            pub const ALL: [Self; [$($key),+].len()] = [$(Self::$name),+];

            pub fn parse(key: &str) -> Option<Self> {
                match key { $($key => Some(Self::$name),)+ _ => None }
            }

            /// Calls `visitor` with the Rust type of the operation's input.
            pub fn visit_input<V: InputVisitor>(self, visitor: V) -> V::Output {
                match self { $(Self::$name => visitor.visit::<$input>(),)+ }
            }

            pub fn entry(self) -> &'static Operation {
                match self {
                    $(Self::$name => {
                        static ENTRY: Operation = Operation {
                            $($row)*
                            ..$kind(
                                $key,
                                $grant,
                                || schema::of::<$input>($key, "input"),
                                || schema::of::<$output>($key, "output"),
                            )
                        };
                        &ENTRY
                    })+
                }
            }
        }
    };
}

pub(super) const fn command(
    key: &'static str,
    grant: Grant,
    input: fn() -> Schema,
    output: fn() -> Schema,
) -> Operation {
    Operation::of(key, Kind::Command, grant, input, output)
}

pub(super) const fn query(
    key: &'static str,
    grant: Grant,
    input: fn() -> Schema,
    output: fn() -> Schema,
) -> Operation {
    Operation::of(key, Kind::Query, grant, input, output)
}

pub(super) use operations;
