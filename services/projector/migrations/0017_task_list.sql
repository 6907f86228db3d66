-- The tasks that hosts have opened.
CREATE TABLE tasks (
    workspace      TEXT    NOT NULL,
    id             TEXT    NOT NULL,
    -- The agent, the host and their `nameSince`, as in the task's executions.
    actor          TEXT    NOT NULL,
    via            TEXT    NOT NULL,
    name_since     INTEGER,
    -- Excerpts of the user's first and latest message.
    request        TEXT    NOT NULL,
    latest_request TEXT,
    end_user       TEXT,
    opened_at      INTEGER NOT NULL,
    -- The end of the task's lifetime, or the time at which it reached its limit of calls.
    expires_at     INTEGER NOT NULL,
    closed_at      INTEGER,
    PRIMARY KEY (workspace, id)
) STRICT;

CREATE INDEX tasks_by_age ON tasks (workspace, opened_at DESC, id DESC);
