-- The row of an execution's tombstone has its requester's ID, and the time of its last event.
CREATE INDEX erased_by_requester ON events (workspace, requester, time) WHERE fault IS NOT NULL AND requester IS NOT NULL;
