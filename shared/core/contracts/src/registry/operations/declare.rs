//! The macros, capabilities and constructors with which the table declares operations.

use schemars::Schema;

use super::{Grant, Kind, Operation};

pub(super) const CORE: Option<&str> = Some("control-plane.core");
pub(super) const APPROVAL: Option<&str> = Some("control-plane.approval");
pub(super) const AUDIT: Option<&str> = Some("control-plane.audit");
pub(super) const SKILL_REGISTRY: Option<&str> = Some("control-plane.skill-registry");

/// Declares the operations of one area. Each row becomes a type without values, which `operation_names!` refers to. A
/// row that is missing there is reported as dead code.
macro_rules! operations {
    ($($name:ident = $key:literal, $input:ty => $output:ty,
        $kind:ident($grant:expr) { $($row:tt)* })+) => {
        use $crate::registry::{operations::{InputVisitor, Operation}, schema};

        $(
            pub(super) enum $name {}

            impl $name {
                pub(super) const KEY: &'static str = $key;

                pub(super) fn visit_input<V: InputVisitor>(visitor: V) -> V::Output {
                    visitor.visit::<$input>()
                }

                pub(super) fn entry() -> &'static Operation {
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
                }
            }
        )+
    };
}

/// Declares `OperationName`, with one variant for each row, in the given order.
macro_rules! operation_names {
    ($($area:ident::{$($name:ident),+ $(,)?},)+) => {
        /// The name of an implemented operation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum OperationName { $($($name,)+)+ }

        impl OperationName {
            pub const ALL: [Self; [$($($area::$name::KEY,)+)+].len()] = [$($(Self::$name,)+)+];

            pub fn parse(key: &str) -> Option<Self> {
                match key { $($($area::$name::KEY => Some(Self::$name),)+)+ _ => None }
            }

            /// Calls `visitor` with the Rust type of the operation's input.
            pub fn visit_input<V: InputVisitor>(self, visitor: V) -> V::Output {
                match self { $($(Self::$name => $area::$name::visit_input(visitor),)+)+ }
            }

            pub fn entry(self) -> &'static Operation {
                match self { $($(Self::$name => $area::$name::entry(),)+)+ }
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

pub(super) use {operation_names, operations};
