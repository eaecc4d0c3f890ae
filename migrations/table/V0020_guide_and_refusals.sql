-- A file says what it has, and how current it is. It also records which commands of the log it has refused.
CREATE VIEW guide (name, shows) AS VALUES
    ('key_sizes', 'every key, with its type, size and expiry'),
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

CREATE VIEW freshness AS
SELECT
    cluster, node, shard,
    applied_up_to AS slot,
    iif(stamp > 0, strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch'), NULL) AS time,
    -- The writes of an undecided transaction or an unfinished command stand at an earlier slot.
    'if any, are in the node''s ledger.sqlite: SELECT * FROM log_writes WHERE slot > ' || min(
        applied_up_to,
        ifnull((SELECT min(slot) - 1 FROM transaction_parts WHERE state <> 'committed' OR EXISTS (SELECT 1 FROM deferred_commands)), applied_up_to),
        ifnull((SELECT min(slot) - 1 FROM deferred_commands), applied_up_to)
    ) AS later_writes
FROM state;

-- Only `decree sql` reads this, so it has no checksums. `commands` is 'all', or positions in a transaction. 'unknown' says that nothing was
-- recorded up to this slot.
CREATE TABLE refusals (
    slot INTEGER PRIMARY KEY,
    commands TEXT NOT NULL
);
INSERT INTO refusals SELECT applied_up_to, 'unknown' FROM state;
