-- Keys that clients watch while they do not exist. docs/disk-format.md explains every column.

CREATE TABLE absent_keys (
    key_checksum INTEGER PRIMARY KEY,
    version INTEGER NOT NULL,
    checksum INTEGER NOT NULL
);
