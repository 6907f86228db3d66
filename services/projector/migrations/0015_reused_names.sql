-- The requester's `nameSince`, which distinguishes it from other principals with the same name. No earlier event has one.
ALTER TABLE executions ADD COLUMN name_since INTEGER;
