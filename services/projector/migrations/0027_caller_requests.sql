-- The IDs that the caller has given to its requests for an unfinished execution, each after a space.
ALTER TABLE executions ADD COLUMN requests TEXT;
CREATE INDEX executions_with_requests ON executions (workspace, requests) WHERE requests IS NOT NULL;
-- The external planner that drafted the plan.
ALTER TABLE executions ADD COLUMN drafter TEXT;
