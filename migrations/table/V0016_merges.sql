-- Shards can be merged. docs/disk-format.md explains the numbers in `receiver`.

-- What a merge has copied to this shard so far.
ALTER TABLE key_transfers ADD COLUMN copy BLOB;

DROP VIEW moved_keys;

CREATE VIEW moved_keys AS
SELECT
    CASE
        WHEN receiver < 0 THEN 'came here'
        WHEN receiver >> 32 = 0 THEN 'to shard number ' || receiver
        WHEN receiver >> 32 = 1 THEN 'merged into shard number ' || (receiver & 0xFFFFFFFF)
        ELSE 'merged from shard number ' || (receiver & 0xFFFFFFFF)
    END AS direction,
    CAST(first_key AS TEXT) AS first_key,
    CAST(end_key AS TEXT) AS end_key,
    CASE stage
        WHEN 0 THEN 'called off' WHEN 1 THEN 'copying' WHEN 2 THEN 'handing over' WHEN 3 THEN 'handed over' WHEN 4 THEN 'finished'
        ELSE stage
    END AS stage
FROM key_transfers
WHERE attempt <> 0;

DROP VIEW key_range;

CREATE VIEW key_range AS
SELECT
    CAST(first_key AS TEXT) AS first_key,
    CAST(end_key AS TEXT) AS end_key,
    iif(stage < 3, 'awaited', 'served') AS state
FROM key_transfers
WHERE receiver < 0 OR receiver >> 32 = 2;
