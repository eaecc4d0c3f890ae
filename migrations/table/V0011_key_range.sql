-- A shard records the range of keys that it began with, or waits for, as a row of key_transfers with attempt 0. No keys have moved for that.

DROP VIEW moved_keys;

CREATE VIEW moved_keys AS
SELECT
    iif(receiver < 0, 'came here', 'to shard number ' || receiver) AS direction,
    CAST(first_key AS TEXT) AS first_key,
    CAST(end_key AS TEXT) AS end_key,
    CASE stage WHEN 1 THEN 'copying' WHEN 2 THEN 'handing over' WHEN 3 THEN 'handed over' WHEN 4 THEN 'finished' ELSE stage END AS stage
FROM key_transfers
WHERE attempt <> 0;

CREATE VIEW key_range AS
SELECT
    CAST(first_key AS TEXT) AS first_key,
    CAST(end_key AS TEXT) AS end_key,
    iif(stage < 3, 'awaited', 'served') AS state
FROM key_transfers
WHERE receiver < 0;
