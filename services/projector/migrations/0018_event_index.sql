-- An index of the log. The projector fills it again, because its projection version has changed.
DROP TABLE events;

CREATE TABLE events (
    -- The storage order across all streams. It differs between read models, so it is never exposed.
    ordinal   INTEGER NOT NULL PRIMARY KEY,
    stream    TEXT    NOT NULL,
    sequence  INTEGER NOT NULL,
    -- The parts of the subject, if this version can parse it.
    workspace TEXT,
    kind      TEXT,
    aggregate TEXT,
    version   INTEGER,
    event     TEXT,
    time      INTEGER,
    stored_at INTEGER,
    hash      BLOB    NOT NULL,
    -- The size of the subject, headers and payload.
    bytes     INTEGER NOT NULL,
    -- Why the event cannot be decoded.
    fault     TEXT,
    -- The execution's status after the event.
    status    TEXT,
    step      TEXT,
    -- The execution's requester as JSON, if the event can change a pending approval.
    requester TEXT,
    -- The names of the approver, separated by spaces, if the event is an approval.
    approver  TEXT,
    -- A copy of the message, only for catalog events and undecodable ones. The headers are a JSON list of pairs.
    subject   TEXT,
    headers   TEXT,
    payload   BLOB,
    UNIQUE (stream, sequence)
) STRICT;

-- SQLite ends each index with the ordinal.
CREATE INDEX events_by_workspace ON events (workspace);
CREATE INDEX events_of_aggregate ON events (workspace, aggregate);
CREATE INDEX events_by_version ON events (workspace, kind, aggregate, version) WHERE kind <> 'execution';
