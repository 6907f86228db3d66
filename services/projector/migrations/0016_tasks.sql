-- The task of an execution. No earlier event has one.
ALTER TABLE executions ADD COLUMN task TEXT;

CREATE INDEX executions_by_task ON executions (workspace, task, created_at DESC, id DESC) WHERE task IS NOT NULL;
