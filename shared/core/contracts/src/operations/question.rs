//! The operation that answers the question of a running tool.

use serde_json::Value;

use crate::{
    ids::{ExecutionId, QuestionId},
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.execution.question.answer`: Answers the question of a running tool. Only the requester can answer,
    /// and an answer cannot change an input that was approved or that policy reads. Not in the reference contract.
    input AnswerInput {
        execution_id: ExecutionId,
        /// The step's `awaitedAnswer`.
        question_id: QuestionId,
    }, optional {
        /// The result of MCP's `elicitation/create` or `sampling/createMessage`, up to 512 KiB. Omit it to cancel the
        /// question.
        #[schemars(extend("x-pii" = true))]
        response: Value,
    }

    output AnswerOutput {
        execution_id: ExecutionId,
        answered_at: Timestamp,
    }, optional {
        position: Positions,
    }
}
