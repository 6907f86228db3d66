//! The keywords of a script's text form.

use std::{fmt, str::FromStr};

use super::{
    AgentCommand, Bundle, Control, CrashSite, EndingBehavior, ErasureCommand, HoldTarget,
    LatencyProfile, MessageKind, Person, Plan, PrincipalRequest, RedeliveryScope, ReviewedContent,
    Skill, SubmittedResolution, TaskRequest, Workers,
};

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
    EndingBehavior { "answered" = Responsive, "silence" = Silence }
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
        "after-slots-stored" = AfterSlotsStored,
        "after-call-recorded" = AfterCallRecorded,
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
        "ivy" = Ivy,
        "kit" = Kit,
        "tod" = Tod,
    }
    Plan {
        "echo" = Echo,
        "save-requested" = SaveRequested,
        "save-escaping" = SaveEscaping,
        "save-shared" = SaveShared,
        "save-same" = SaveSame,
        "list-shared" = ListShared,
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
        "call" = Call, "invoice" = Invoice, "invoice-again" = InvoiceAgain,
        "batch" = Batch,
        "purge" = Purge,
        "payroll" = Payroll,
        "lenient" = Lenient,
        "bulk" = Bulk,
        "fallback" = Fallback,
        "poll" = Poll,
    }
    MessageKind {
        "signal" = Signal,
        "other" = Other,
        "comment" = Comment,
        "caller" = Caller,
        "confirm" = Confirm,
        "decline" = Decline,
        "agent-confirm" = AgentConfirm,
        "approve-folder" = ApproveFolder,
        "correction" = Correction,
        "corrected-retry" = CorrectedRetry,
        "dropping-retry" = DroppingRetry,
        "reopening-retry" = ReopeningRetry,
        "drop-first" = DropFirst,
        "drop-last" = DropLast,
    }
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
        "serial" = Serial,
        "throttled" = Throttled,
        "broken" = Broken,
    }
    PrincipalRequest {
        "add" = Add,
        "demote" = Demote,
        "promote" = Promote,
        "rotate" = Rotate,
        "revoke" = Revoke,
        "lift-revoked" = LiftHold,
        "try-tokens" = TryTokens,
    }
    TaskRequest { "open" = Open, "open-asking" = OpenAsking, "open-eliciting" = OpenEliciting,
        "declare" = Declare, "declare-payments" = DeclarePayments,
        "continue" = Continue, "subtask" = Subtask, "revoke" = Revoke, "close" = Close }
    ErasureCommand { "request" = Request, "force" = Force, "cancel" = Cancel, "hold" = Hold, "hold-all" = HoldAll, "release" = Release }
    AgentCommand {
        "get-plan" = GetPlan,
        "verify" = Verify,
        "start" = Start,
        "cancel" = Cancel,
        "cancel-many" = CancelMany,
        "abort" = Abort,
        "shutdown" = Shutdown,
        "signal" = Signal,
        "comment" = Comment,
    }
    HoldTarget { "everywhere" = Everywhere, "all" = All, "shop" = Shop, "publisher" = Publisher, "ada" = Ada }
    Skill { "shop" = Shop, "shop-2" = Shop2, "mail" = Mail, "forged" = Forged }
}
