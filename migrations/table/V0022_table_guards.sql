-- A write by another program would bypass Paxos. Decree's own connections run no triggers.
CREATE TRIGGER absent_keys_insert BEFORE INSERT ON absent_keys
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER absent_keys_update BEFORE UPDATE ON absent_keys
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER absent_keys_delete BEFORE DELETE ON absent_keys
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER configurations_insert BEFORE INSERT ON configurations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER configurations_update BEFORE UPDATE ON configurations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER configurations_delete BEFORE DELETE ON configurations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER deferred_insert BEFORE INSERT ON deferred
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER deferred_update BEFORE UPDATE ON deferred
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER deferred_delete BEFORE DELETE ON deferred
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER digits_insert BEFORE INSERT ON digits
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER digits_update BEFORE UPDATE ON digits
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER digits_delete BEFORE DELETE ON digits
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER element_rows_insert BEFORE INSERT ON element_rows
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER element_rows_update BEFORE UPDATE ON element_rows
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER element_rows_delete BEFORE DELETE ON element_rows
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER function_libraries_insert BEFORE INSERT ON function_libraries
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER function_libraries_update BEFORE UPDATE ON function_libraries
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER function_libraries_delete BEFORE DELETE ON function_libraries
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER key_transfers_insert BEFORE INSERT ON key_transfers
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER key_transfers_update BEFORE UPDATE ON key_transfers
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER key_transfers_delete BEFORE DELETE ON key_transfers
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER key_values_insert BEFORE INSERT ON key_values
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER key_values_update BEFORE UPDATE ON key_values
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER key_values_delete BEFORE DELETE ON key_values
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER long_values_insert BEFORE INSERT ON long_values
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER long_values_update BEFORE UPDATE ON long_values
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER long_values_delete BEFORE DELETE ON long_values
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER migrations_insert BEFORE INSERT ON migrations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER migrations_update BEFORE UPDATE ON migrations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER migrations_delete BEFORE DELETE ON migrations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER refusals_insert BEFORE INSERT ON refusals
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER refusals_update BEFORE UPDATE ON refusals
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER refusals_delete BEFORE DELETE ON refusals
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER removed_collections_insert BEFORE INSERT ON removed_collections
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER removed_collections_update BEFORE UPDATE ON removed_collections
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER removed_collections_delete BEFORE DELETE ON removed_collections
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER replicated_settings_insert BEFORE INSERT ON replicated_settings
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER replicated_settings_update BEFORE UPDATE ON replicated_settings
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER replicated_settings_delete BEFORE DELETE ON replicated_settings
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER sessions_insert BEFORE INSERT ON sessions
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER sessions_update BEFORE UPDATE ON sessions
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER sessions_delete BEFORE DELETE ON sessions
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER state_insert BEFORE INSERT ON state
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER state_update BEFORE UPDATE ON state
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER state_delete BEFORE DELETE ON state
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_floor_insert BEFORE INSERT ON transaction_floor
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_floor_update BEFORE UPDATE ON transaction_floor
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_floor_delete BEFORE DELETE ON transaction_floor
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_locks_insert BEFORE INSERT ON transaction_locks
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_locks_update BEFORE UPDATE ON transaction_locks
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_locks_delete BEFORE DELETE ON transaction_locks
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_parts_insert BEFORE INSERT ON transaction_parts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_parts_update BEFORE UPDATE ON transaction_parts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER transaction_parts_delete BEFORE DELETE ON transaction_parts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;

-- A row for each prefix of each key. Keys are stored as blobs, so GLOB can't use their index. As in found_keys, SQLite puts the text
-- of `prefix = '…'` into the range below. That range ends behind 64 bytes 0xFF, which no text has.
DROP VIEW IF EXISTS key_prefixes;
CREATE VIEW key_prefixes AS
SELECT
    prefix,
    name AS key,
    CASE kind WHEN 0 THEN 'string' WHEN 1 THEN 'hash' WHEN 2 THEN 'set' WHEN 3 THEN 'zset' WHEN 4 THEN 'list' WHEN 5 THEN 'stream' END AS type,
    iif(kind = 0, CAST(value AS TEXT), NULL) AS value,
    strftime('%Y-%m-%d %H:%M:%f', key_expires_at / 1000.0, 'unixepoch') AS expires_at,
    database
FROM (
    SELECT DISTINCT key_values.id, key_values.key AS stored, CAST(ifnull(substr(key_values.key, 1, lengths.key), '') AS TEXT) AS prefix
    FROM key_values CROSS JOIN json_each('[' || replace(hex(zeroblob(length(key_values.key))), '00', '0,') || '0]') AS lengths
) CROSS JOIN named_keys USING (id)
WHERE stored BETWEEN CAST(prefix AS BLOB) AND CAST(prefix || replace(hex(zeroblob(32)), '0', x'FF') AS BLOB)
    AND length(CAST(prefix AS BLOB)) <= length(CAST(name AS BLOB))
    AND (kind <> 1 OR CAST(substr(CAST(value AS TEXT), instr(CAST(value AS TEXT), ' ') + 1) AS INTEGER) > expired_fields);

DROP VIEW guide;

CREATE VIEW guide (name, shows) AS VALUES
    ('key_sizes', 'every key, with its type, size and expiry'),
    ('key_prefixes', 'the keys with a prefix: WHERE prefix = ''user:'''),
    ('strings', 'the value of each string'),
    ('hash_fields', 'the fields of hashes'),
    ('list_elements', 'the elements of lists, by position'),
    ('set_members', 'the members of sets'),
    ('zset_members', 'the members of sorted sets, with their scores'),
    ('stream_fields', 'the fields of stream entries'),
    ('libraries', 'the source of function libraries'),
    ('freshness', 'the slot and time up to which the views are current'),
    ('key_range', 'the keys that the shard serves'),
    ('moved_keys', 'splits and merges, and how far they are'),
    ('open_transactions', 'unfinished transactions across shards'),
    ('locks', 'the keys that those transactions hold'),
    ('(all others)', 'internal tables, and older forms of these views');
