-- Commands that take several steps, and long elements. docs/disk-format.md explains every column.

-- The id is four times a command's slot, plus 0 for the command, 1 for its progress, or 2 for its outcome.
CREATE TABLE deferred (
    id INTEGER PRIMARY KEY,
    checksum INTEGER NOT NULL,
    bytes BLOB NOT NULL
);

-- While a command is running, the rows of its keys are between two steps. No client sees them so.
CREATE VIEW deferred_commands AS
SELECT id / 4 AS slot, iif(substr(bytes, 1, 8) = zeroblob(8), 'waiting', 'running') AS state
FROM deferred
WHERE id % 4 = 1;

-- A table without a rowid spills a row of more than 1,000 bytes into a page of its own, and reads all of it for each comparison. So long
-- values stand apart. Those that were written before stay where they are. The views go on reading `elements`.
PRAGMA legacy_alter_table = ON;
ALTER TABLE elements RENAME TO element_rows;
PRAGMA legacy_alter_table = OFF;
ALTER TABLE element_rows ADD COLUMN long_value INTEGER;

CREATE TABLE long_values (
    id INTEGER PRIMARY KEY,
    value BLOB NOT NULL
);

CREATE VIEW elements AS
SELECT collection, place, iif(long_value IS NULL, value, (SELECT long.value FROM long_values AS long WHERE id = long_value)) AS value, checksum
FROM element_rows;
