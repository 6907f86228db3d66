//! The reasons why the projection pauses. It retries after all of them.

use contracts::subject::AggregateId;
use journal::{Unavailable, format_error_chain};
use sqlx::migrate::MigrateError;

const REBUILD: &str =
    "run `DELETE FROM control_plane.positions` to rebuild the tables from this log";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{}", describe_sql_error(.0))]
    Sql(#[from] sqlx::Error),
    #[error("PostgreSQL did not respond within {0} s: check the server and the network")]
    Timeout(u64),
    #[error("PostgreSQL {0} is not supported: use version 14 or newer")]
    ServerVersion(i32),
    #[error(
        "the URL leads to a pooler in transaction or statement mode, which cannot hold the writer's lock: use the direct \
         address of the database, or a pooler in session mode"
    )]
    TransactionPooling,
    #[error("the database has the encoding `{0}`: create it with `ENCODING 'UTF8'`")]
    Encoding(String),
    #[error(
        "the schema `control_plane` has version {0}, which a newer release created: upgrade this projector, or drop \
         the schema to rebuild it"
    )]
    NewerSchema(i64),
    #[error("cannot migrate the schema `control_plane`: {0}: drop the schema to rebuild it")]
    Migration(MigrateError),
    #[error("`control_plane.positions` was changed by another session: resuming from its contents")]
    PositionsChanged,
    #[error(
        "the tables are at sequence {sequence} of `{stream}`, past the end of the log: if the log was restored or \
         lost its latest events, {REBUILD}; if they belong to another control plane, use a separate database"
    )]
    Ahead { stream: String, sequence: u64 },
    #[error(
        "the tables were built from a different log ({0}): use a separate database for each control plane, or \
         {REBUILD}"
    )]
    OtherLog(String),
    #[error(
        "the tables contain events that this log lacks ({lost}), because {cut}: save the rows that changed after that \
         backup, which may be their only record, and {REBUILD}"
    )]
    Restored { lost: String, cut: String },
    #[error("`{0}` was written by a newer version: upgrade this projector")]
    NewerEvent(String),
    #[error(
        "cannot read `{aggregate}` up to version {version} from the log: if this persists, {REBUILD}"
    )]
    History {
        aggregate: AggregateId,
        version: u64,
    },
    #[error("{}", format_error_chain(.0))]
    Log(#[from] Unavailable),
    #[error("cannot encode a row: {0}")]
    Json(#[from] serde_json::Error),
    #[error("the projection panicked: report this as a bug")]
    Panic,
}

impl From<MigrateError> for Error {
    fn from(error: MigrateError) -> Self {
        if let MigrateError::VersionMissing(version) = error {
            Self::NewerSchema(version)
        } else if let MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _) =
            error
        {
            Self::Sql(error)
        } else {
            Self::Migration(error)
        }
    }
}

/// Formats a driver error, with the fix if its SQLSTATE identifies one.
fn describe_sql_error(error: &sqlx::Error) -> String {
    let Some(rejection) = error.as_database_error() else {
        if error.to_string().contains("certificate") {
            return format!(
                "{error}: use the host name in the server's certificate, and set `sslrootcert` if its authority is private"
            );
        }
        return format!("{error}: check that PostgreSQL is running and reachable");
    };
    let fix = match rejection.code().as_deref() {
        Some("28P01" | "28000") => ": check the user and password in the URL, and `pg_hba.conf`",
        Some("3D000") => ": create it, or correct the URL",
        Some("42501" | "3F000") => {
            ": make the user the owner of the schema `control_plane`, or grant it `CREATE` on the database"
        }
        Some("42P01" | "42703") => {
            ": if this persists, drop the schema `control_plane` to rebuild it"
        }
        Some("55P03") => ": end the session that locks the tables, which `pg_locks` lists",
        Some(_) | None => "",
    };
    format!("{}{fix}", rejection.message())
}
