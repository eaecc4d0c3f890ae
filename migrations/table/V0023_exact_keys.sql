-- The views show each key as its client has named it. A stored key of another database than 0 ends with the mark 00 FF 64 62 FF and that
-- number. A key of database 0 that ends like this, perhaps followed by marks with the number 0, gets one more mark with a 0. Any other
-- key that ends with such a mark is stored as it is. `is_marked` says that the last six bytes are no part of the name.

DROP VIEW named_keys;
CREATE VIEW named_keys AS
SELECT
    *,
    CAST(iif(is_marked, substr(key, 1, length(key) - 6), key) AS TEXT) AS name,
    iif(is_marked, instr('123456789ABCDEF', substr(hex(substr(key, -1)), 2)), 0) AS database
FROM (
    SELECT
        *,
        iif(substr(key, -6, 5) = x'00FF6462FF', EXISTS (
            WITH RECURSIVE marks (at) AS (
                SELECT length(key) - 5 UNION ALL SELECT at - 6 FROM marks WHERE at > 6 AND substr(key, at, 6) = x'00FF6462FF00')
            SELECT 1 FROM marks WHERE substr(key, at, 6) BETWEEN x'00FF6462FF01' AND x'00FF6462FF0F'
        ), 0) AS is_marked,
        CASE
            -- In a query with `kind = 1`, SQLite may compute this for a string before it looks at the kind.
            WHEN kind = 1 AND expires_at IS NOT NULL AND json_valid('[' || replace(CAST(value AS TEXT), ' ', ',') || ']')
                THEN nullif(ifnull(json_extract('[' || replace(CAST(value AS TEXT), ' ', ',') || ']', '$[4]'), expires_at), 0)
            ELSE expires_at
        END AS key_expires_at,
        CASE
            WHEN kind = 1 AND expires_at <= (SELECT time FROM state) THEN (
                SELECT count(*)
                FROM elements
                WHERE collection = CAST(CAST(key_values.value AS TEXT) AS INTEGER) AND place >= x'03' AND place < x'04'
                    AND hex(substr(place, 2, 8)) <= (SELECT printf('%016X', time) FROM state))
            ELSE 0
        END AS expired_fields
    FROM key_values
)
WHERE key_expires_at IS NULL OR key_expires_at > (SELECT time FROM state);

-- SQLite puts the text of such a condition into the range below, and moves that into the subquery. DISTINCT keeps it from
-- merging the subquery before that. The range covers the key in all databases.
DROP VIEW found_keys;
CREATE VIEW found_keys AS
SELECT
    found.name AS key, named_keys.kind, named_keys.value, modified_slot, key_expires_at, expired_fields, database,
    iif(named_keys.kind > 0, CAST(CAST(named_keys.value AS TEXT) AS INTEGER), NULL) AS collection
FROM (
    SELECT DISTINCT
        id,
        key AS stored,
        CAST(iif(
            iif(substr(key, -6, 5) = x'00FF6462FF', EXISTS (
                WITH RECURSIVE marks (at) AS (
                    SELECT length(key) - 5 UNION ALL SELECT at - 6 FROM marks WHERE at > 6 AND substr(key, at, 6) = x'00FF6462FF00')
                SELECT 1 FROM marks WHERE substr(key, at, 6) BETWEEN x'00FF6462FF01' AND x'00FF6462FF0F'
            ), 0),
            substr(key, 1, length(key) - 6), key) AS TEXT) AS name
    FROM key_values
) AS found CROSS JOIN named_keys USING (id)
WHERE stored BETWEEN CAST(found.name AS BLOB) AND CAST(found.name || x'00FF6462FF0F' AS BLOB);

-- The range of a prefix ends behind more bytes 0xFF than a stored key can have.
DROP VIEW key_prefixes;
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
WHERE stored BETWEEN CAST(prefix AS BLOB) AND CAST(prefix || replace(hex(zeroblob(32771)), '0', x'FF') AS BLOB)
    AND length(CAST(prefix AS BLOB)) <= length(CAST(name AS BLOB))
    AND (kind <> 1 OR CAST(substr(CAST(value AS TEXT), instr(CAST(value AS TEXT), ' ') + 1) AS INTEGER) > expired_fields);

DROP VIEW locks;
CREATE VIEW locks AS
SELECT
    CAST(iif(is_marked, substr(key, 1, length(key) - 6), key) AS TEXT) AS key, mode, id AS transaction_id, state,
    iif(is_marked, instr('123456789ABCDEF', substr(hex(substr(key, -1)), 2)), 0) AS database
FROM (
    SELECT *, iif(substr(key, -6, 5) = x'00FF6462FF', EXISTS (
        WITH RECURSIVE marks (at) AS (
            SELECT length(key) - 5 UNION ALL SELECT at - 6 FROM marks WHERE at > 6 AND substr(key, at, 6) = x'00FF6462FF00')
        SELECT 1 FROM marks WHERE substr(key, at, 6) BETWEEN x'00FF6462FF01' AND x'00FF6462FF0F'
    ), 0) AS is_marked
    FROM transaction_locks
) JOIN transaction_parts USING (id);
