//! The plans that a script can submit.

/// The work that an intent requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Plan {
    /// A built-in `echo` step, then a `shop/note` step that uses its output.
    Echo,
    /// Two sequential steps. The second uses the output of the first.
    Chain,
    /// Two parallel steps, then a third.
    Pair,
    /// A step that runs automatically, and one that requires approval.
    Change,
    /// A payment. The amount is known only after it has been looked up.
    Pay,
    /// An irreversible step.
    Erase,
    /// A short and a long wait step.
    Wait,
    /// A step that is retried when it fails.
    Retry,
    /// Many parallel steps, two of which require approval.
    Wide,
    /// Steps of a second skill, which may be disabled.
    Mail,
    /// A step that its worker completes asynchronously, between two ordinary ones.
    Later,
    /// A step that no bundle permits.
    Forbidden,
    /// A draft that does not compile.
    Broken,
    /// A playbook of the `shop` skill.
    Playbook,
    /// No draft, so one is requested from an external planner.
    Absent,
    /// Many fast, sequential steps.
    Quick,
    /// Conditional steps that depend on an amount that an earlier step looks up, and steps that follow them.
    Choice,
    /// Steps that are compensated if a later one fails, which it usually does.
    Undo,
    /// A step that waits for a signal, and one that uses its data.
    Gate,
    /// A charge that needs approval, and is refunded when a later step fails.
    Saga,
    /// A payment that is never compensated, and a step that depends on an error rate.
    Payout,
    /// One `shop/change` step, always with the value that the request of Tod's tasks contains.
    Call,
    /// Saves a new file in the folder that the request of Tod's tasks names.
    SaveRequested,
    /// Saves a file whose path starts in that folder and leaves it.
    SaveEscaping,
    /// Saves a new file in a folder that no request names.
    SaveShared,
    /// Saves always the same file, in a folder whose name starts like that of `SaveShared`.
    SaveSame,
    /// Reads always the same path, in the folder of `SaveShared`.
    ListShared,
    /// A small payment to the account that the request of Tod's tasks contains.
    Invoice,
    /// Like `Invoice`, with another spelling of the account.
    InvoiceAgain,
    /// A batch that requires approval, over a list from an earlier step.
    Batch,
    /// Like `Batch`, with irreversible items.
    Purge,
    /// A batch of payments, which are often refunded.
    Payroll,
    /// A batch that continues on failure.
    Lenient,
    /// A long batch that is rolled back.
    Bulk,
    /// Steps that continue on failure, a join, and a deliberate failure.
    Fallback,
    /// Steps that poll, and a wait until a date.
    Poll,
}
