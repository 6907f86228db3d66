-- The summaries of the execution and its calls, as JSON.
ALTER TABLE records ADD COLUMN summaries TEXT;
