-- The rows of each database but 0, in the order of their ids. Behind such a key stand five bytes, and the database's number.
-- The number is indexed as an integer, so that a salvage can't take these records for those of the index of keys.
DROP INDEX IF EXISTS key_values_by_database;
CREATE INDEX key_values_by_database ON key_values (unicode(substr(key, -1)))
WHERE substr(key, -6, 5) = x'00FF6462FF';
