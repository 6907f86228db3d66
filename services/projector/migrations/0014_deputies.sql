-- Voters who have only a part of the time for votes.

-- JSON: a list of periods, or NULL if there is none.
ALTER TABLE approvals ADD COLUMN deputies TEXT;
