-- This shard's parts of transactions across shards. docs/disk-format.md explains every column.

-- `bytes` is the part. The other columns, and its rows in transaction_locks, repeat it for readers.
CREATE TABLE transaction_parts (
    id TEXT PRIMARY KEY,
    state TEXT NOT NULL,
    slot INTEGER NOT NULL,
    time INTEGER NOT NULL,
    participants TEXT NOT NULL,
    checksum INTEGER NOT NULL,
    bytes BLOB NOT NULL
);

-- Without a key, the lock is on whole databases.
CREATE TABLE transaction_locks (
    id TEXT NOT NULL,
    key BLOB,
    mode TEXT NOT NULL
);
CREATE INDEX transaction_locks_by_id ON transaction_locks (id);

-- No transaction with a number up to this one is prepared any more.
CREATE TABLE transaction_floor (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    number INTEGER NOT NULL,
    checksum INTEGER NOT NULL
);

CREATE VIEW open_transactions AS
SELECT id, state, slot, iif(time > 0, strftime('%Y-%m-%d %H:%M:%f', time / 1000.0, 'unixepoch'), NULL) AS prepared_at, participants
FROM transaction_parts;

CREATE VIEW locks AS
SELECT CAST(key AS TEXT) AS key, mode, id AS transaction_id, state
FROM transaction_locks JOIN transaction_parts USING (id);
