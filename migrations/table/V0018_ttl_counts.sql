-- How many keys of each database have a TTL, for INFO. docs/internals/table.md explains the text, which the program fills in.
ALTER TABLE state ADD COLUMN ttl_counts TEXT NOT NULL DEFAULT '';
