-- Who belongs to the audience of an execution, apart from its requester.
CREATE TABLE audiences (
    workspace  TEXT    NOT NULL,
    execution  TEXT    NOT NULL,
    -- `principal:<id>` or `grant:<name>` for those who decide it, and `user:<id>` for the end user of its task.
    member     TEXT    NOT NULL,
    -- 0 for those who could vote earlier, and no longer belong to it.
    is_current INTEGER NOT NULL,
    -- The catalog sequence after which a new holder of the name is another person. NULL while the name can vote.
    known_at   INTEGER,
    PRIMARY KEY (workspace, execution, member)
) STRICT, WITHOUT ROWID;

CREATE INDEX audiences_by_member ON audiences (workspace, member);
