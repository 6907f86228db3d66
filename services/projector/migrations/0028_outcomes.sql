-- The events after which an execution that was published as a CloudEvent has an outcome for its publisher.
CREATE TABLE outcomes (
    workspace TEXT    NOT NULL,
    publisher TEXT    NOT NULL,
    stream    TEXT    NOT NULL,
    sequence  INTEGER NOT NULL,
    execution TEXT    NOT NULL,
    version   INTEGER NOT NULL,
    hash      BLOB    NOT NULL,
    time      INTEGER NOT NULL,
    PRIMARY KEY (workspace, publisher, stream, sequence)
) STRICT, WITHOUT ROWID;

CREATE INDEX outcomes_by_execution ON outcomes (workspace, execution);
