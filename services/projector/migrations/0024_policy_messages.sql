-- The message of an activation request.

ALTER TABLE policies ADD COLUMN message TEXT;
