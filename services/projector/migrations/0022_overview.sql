-- The execution's contribution to `statistics`, as a JSON object of integers.
ALTER TABLE executions ADD COLUMN measures TEXT NOT NULL DEFAULT '{}';

-- The sum of each measure over the executions that were created in a quarter of an hour. Every time zone's days and
-- hours start at such a boundary. The sum is `high * 2^32 + low`, so that requested amounts cannot overflow it.
CREATE TABLE statistics (
    workspace TEXT    NOT NULL,
    since     INTEGER NOT NULL,
    measure   TEXT    NOT NULL,
    high      INTEGER NOT NULL,
    low       INTEGER NOT NULL,
    PRIMARY KEY (workspace, since, measure)
) STRICT, WITHOUT ROWID;

CREATE TRIGGER measures_added AFTER INSERT ON executions WHEN new.measures <> '{}' BEGIN
    INSERT INTO statistics
    SELECT new.workspace, new.created_at / 900000 * 900000, key, value >> 32, value & 0xffffffff
    FROM json_each(new.measures) WHERE TRUE
    ON CONFLICT DO UPDATE SET high = high + excluded.high, low = low + excluded.low;
END;

CREATE TRIGGER measures_changed AFTER UPDATE OF measures ON executions WHEN new.measures <> old.measures BEGIN
    INSERT INTO statistics
    SELECT new.workspace, new.created_at / 900000 * 900000, key, sign * (value >> 32), sign * (value & 0xffffffff)
    FROM (SELECT key, value, 1 AS sign FROM json_each(new.measures)
          UNION ALL SELECT key, value, -1 FROM json_each(old.measures)) WHERE TRUE
    ON CONFLICT DO UPDATE SET high = high + excluded.high, low = low + excluded.low;
END;

-- The masked input values and the amounts of each execution. The row ID is `executions.place`.
CREATE VIRTUAL TABLE search_terms USING fts5 (inputs, amounts, columnsize = 0);

CREATE TABLE budgets (
    workspace TEXT    NOT NULL,
    name      TEXT    NOT NULL,
    period    TEXT    NOT NULL,
    id        TEXT    NOT NULL,
    total     TEXT    NOT NULL,
    -- The amount, or else the count.
    size      INTEGER NOT NULL,
    -- The execution that last changed the total.
    execution TEXT,
    PRIMARY KEY (workspace, name, period, id)
) STRICT, WITHOUT ROWID;

-- The standing approvals that have uses left and are not revoked.
CREATE TABLE standing_approvals (
    workspace  TEXT    NOT NULL,
    task       TEXT    NOT NULL,
    id         TEXT    NOT NULL,
    expires_at INTEGER NOT NULL,
    approval   TEXT    NOT NULL,
    PRIMARY KEY (workspace, task, id)
) STRICT;

CREATE INDEX standing_by_expiry ON standing_approvals (workspace, expires_at, id);
