-- The events from which the secrets of an execution can be collected without reading its whole history.
ALTER TABLE events ADD COLUMN adds_secrets INTEGER NOT NULL DEFAULT 0;
CREATE INDEX events_with_secrets ON events (workspace, aggregate, version) WHERE adds_secrets = 1;

-- A text changes when a later event shows that it contains a secret.
CREATE TRIGGER execution_text_masked AFTER UPDATE OF text_folded ON executions
WHEN new.text_folded <> old.text_folded BEGIN
    INSERT INTO texts (texts, rowid, text_folded) VALUES ('delete', old.place, old.text_folded);
    INSERT INTO texts (rowid, text_folded) VALUES (new.place, new.text_folded);
END;

-- The executions with secrets in each task.
ALTER TABLE executions ADD COLUMN has_secrets INTEGER NOT NULL DEFAULT 0;
CREATE INDEX executions_with_secrets ON executions (workspace, task, created_at DESC) WHERE has_secrets = 1;
