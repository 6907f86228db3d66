//! The `controlPlane.connection.*` operations, with which users manage their own accounts at tools.

use crate::{
    connection::{Connection, ConnectionNeed, HOSTS_MAX},
    ids::{ExecutionId, PrincipalId, SkillKey},
    position::Positions,
};

/// The maximum length of a key, a callback or a redirect URI, in bytes.
pub const VALUE_BYTES_MAX: usize = 8192;

message! {
    /// `controlPlane.connection.start`: Returns how the caller connects their own account at a tool. Only a user can
    /// call it. Not in the reference contract.
    input StartInput {
        skill: SkillKey,
        /// The URL to which the tool's sign-in returns.
        redirect_uri: String,
    }

    output StartOutput {
        skill: SkillKey,
    }, optional {
        /// The tool's sign-in page. It works once, and only for the caller. Absent if the tool needs an API key.
        url: String,
    }

    /// `controlPlane.connection.add`: Connects the caller's own account at a tool, or lets more hosts use it. Calls
    /// that wait for this continue. Only a user can call it. Not in the reference contract.
    input AddInput {
        skill: SkillKey,
    }, optional {
        /// The query string with which the tool's sign-in returned.
        callback: String,
        /// The caller's API key. Only the tool's bridge stores it.
        key: String,
        /// Principals that may use the account when they act for the caller.
        #[schemars(extend("maxItems" = HOSTS_MAX))]
        hosts: Vec<PrincipalId>,
    }

    /// `controlPlane.connection.revoke`: Ends the caller's connection to a tool, and deletes its credential. Only a user
    /// can call it. Not in the reference contract.
    input RevokeInput {
        skill: SkillKey,
    }, optional {
        /// Keeps the connection, and only stops this host from using it.
        host: PrincipalId,
    }

    output ChangeOutput {
        changed: bool,
    }, optional {
        /// Absent if the caller is not connected.
        connection: Connection,
        position: Positions,
    }

    /// `controlPlane.connection.decline`: Cancels an execution that is waiting for the caller's account, whoever submitted
    /// it. Only a user can call it. Not in the reference contract.
    input DeclineInput {
        skill: SkillKey,
        execution_id: ExecutionId,
    }

    output DeclineOutput {
        /// False if the execution is not waiting for the caller's account at this tool.
        changed: bool,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.connection.list`: Lists the tools that run with personal accounts, and the caller's connections
    /// to them. Only a user can call it. Not in the reference contract.
    input ListInput {}, optional {
        /// The execution of a connect link. The request is rejected if it waits for another user.
        execution_id: ExecutionId,
    }

    output ListOutput {
        items: Vec<PersonalTool>,
    }, optional {
        position: Positions,
    }

    output PersonalTool {
        skill: SkillKey,
    }, optional {
        connection: Connection,
        /// Present while the execution `executionId`, or else one of the caller's own, is waiting for the caller.
        need: ConnectionNeed,
        /// The execution that has this need.
        execution_id: ExecutionId,
    }
}
