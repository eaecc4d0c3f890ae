-- From this version on, a replica's table has a sum for each page, in the file NAME-sums. An older release would not keep them.

-- Covers the sessions, libraries, transfers and other small tables together, since an outdated row of theirs matches its own checksum.
-- The program fills it in.
ALTER TABLE state ADD COLUMN machine_hash INTEGER NOT NULL DEFAULT 0;
