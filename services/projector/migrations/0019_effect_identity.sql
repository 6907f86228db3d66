-- The digest of the step's identity in an opened task, which a reworded payment shares with the original.
ALTER TABLE effects ADD COLUMN identity BLOB;

CREATE INDEX effects_identical ON effects (workspace, identity, since) WHERE identity IS NOT NULL;
