-- The hashes of the erasure records that the read model has applied or queued, or that are older than it.
CREATE TABLE erasures (
    record BLOB NOT NULL PRIMARY KEY
) STRICT, WITHOUT ROWID;

-- The erased histories that may still have content in the read model.
CREATE TABLE erasure_queue (
    prefix    TEXT NOT NULL PRIMARY KEY,
    tombstone BLOB NOT NULL
) STRICT;

-- The condition skips this work while all tables are being emptied.
CREATE TRIGGER execution_erased AFTER DELETE ON executions WHEN EXISTS (SELECT 1 FROM projection) BEGIN
    INSERT INTO texts (texts, rowid, text_folded)
    SELECT 'delete', old.place, old.text_folded WHERE old.text_folded IS NOT NULL;
    DELETE FROM search_terms WHERE rowid = old.place;
    INSERT INTO statistics
    SELECT old.workspace, old.created_at / 900000 * 900000, key, -(value >> 32), -(value & 0xffffffff)
    FROM json_each(old.measures) WHERE TRUE
    ON CONFLICT DO UPDATE SET high = high + excluded.high, low = low + excluded.low;
    DELETE FROM statistics
    WHERE workspace = old.workspace AND since = old.created_at / 900000 * 900000 AND high = 0 AND low = 0;
END;

-- The Bloom filter of a workspace's events in a range of a stream, which an erasure search has built.
CREATE TABLE search_filters (
    workspace      TEXT    NOT NULL,
    stream         TEXT    NOT NULL,
    after_sequence INTEGER NOT NULL,
    last_sequence  INTEGER NOT NULL,
    key_id         INTEGER NOT NULL,
    bits           BLOB    NOT NULL,
    PRIMARY KEY (workspace, stream, last_sequence)
) STRICT;
