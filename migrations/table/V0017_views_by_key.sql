-- Views with whole values, in which `WHERE key = '…'` uses the index of the keys.

DROP VIEW named_keys;
CREATE VIEW named_keys AS
SELECT
    *,
    CAST(iif(is_marked, substr(key, 1, length(key) - 6), key) AS TEXT) AS name,
    iif(is_marked, instr('123456789ABCDEF', substr(hex(substr(key, -1)), 2)), 0) AS database
FROM (
    SELECT
        *,
        -- A key of database 0 that ends like one of another database has a second mark, with the number 0.
        substr(key, -6, 5) = x'00FF6462FF' AND (
            substr(key, -1) BETWEEN x'01' AND x'0F' OR (substr(key, -1) = x'00' AND substr(key, -12, 5) = x'00FF6462FF')
        ) AS is_marked,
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
CREATE VIEW found_keys AS
SELECT
    found.name AS key, named_keys.kind, named_keys.value, modified_slot, key_expires_at, expired_fields, database,
    iif(named_keys.kind > 0, CAST(CAST(named_keys.value AS TEXT) AS INTEGER), NULL) AS collection
FROM (
    SELECT DISTINCT
        id,
        key AS stored,
        CAST(iif(
            substr(key, -6, 5) = x'00FF6462FF' AND (
                substr(key, -1) BETWEEN x'01' AND x'0F' OR (substr(key, -1) = x'00' AND substr(key, -12, 5) = x'00FF6462FF')),
            substr(key, 1, length(key) - 6), key) AS TEXT) AS name
    FROM key_values
) AS found CROSS JOIN named_keys USING (id)
WHERE stored BETWEEN CAST(found.name AS BLOB) AND CAST(found.name || x'00FF6462FF0F' AS BLOB);

CREATE VIEW strings AS
SELECT
    key, CAST(value AS TEXT) AS value, strftime('%Y-%m-%d %H:%M:%f', key_expires_at / 1000.0, 'unixepoch') AS expires_at, database
FROM found_keys
WHERE kind = 0;

-- `bytes` are those of the value, or of the rows of the elements. Only a query that asks for them reads the elements.
CREATE VIEW key_sizes AS
SELECT
    key,
    CASE kind WHEN 0 THEN 'string' WHEN 1 THEN 'hash' WHEN 2 THEN 'set' WHEN 3 THEN 'zset' WHEN 4 THEN 'list' WHEN 5 THEN 'stream' END AS type,
    iif(kind = 0, NULL, CAST(substr(CAST(value AS TEXT), instr(CAST(value AS TEXT), ' ') + 1) AS INTEGER) - expired_fields) AS elements,
    iif(kind = 0, length(value), (
        SELECT ifnull(sum(length(place) + length(elements.value)), 0) FROM elements WHERE elements.collection = found_keys.collection
    )) AS bytes,
    strftime('%Y-%m-%d %H:%M:%f', key_expires_at / 1000.0, 'unixepoch') AS expires_at,
    database
FROM found_keys
WHERE kind <> 1 OR CAST(substr(CAST(value AS TEXT), instr(CAST(value AS TEXT), ' ') + 1) AS INTEGER) > expired_fields;

CREATE VIEW hash_fields AS
SELECT key, CAST(substr(fields.place, 10) AS TEXT) AS field, CAST(fields.value AS TEXT) AS value, database
FROM found_keys CROSS JOIN elements AS fields USING (collection)
WHERE kind = 1 AND fields.place < x'02' AND NOT EXISTS (
    SELECT 1
    FROM elements AS times
    WHERE times.collection = fields.collection AND times.place = CAST(x'02' || substr(fields.place, 2) AS BLOB)
        AND hex(times.value) <= (SELECT printf('%016X', time) FROM state));

CREATE VIEW set_members AS
SELECT key, CAST(substr(place, 10) AS TEXT) AS member, database
FROM found_keys CROSS JOIN elements USING (collection)
WHERE kind = 2;

CREATE VIEW zset_members AS
SELECT key, CAST(substr(place, 10) AS TEXT) AS member, CAST(replace(CAST(elements.value AS TEXT), 'inf', '9e999') AS REAL) AS score, database
FROM found_keys CROSS JOIN elements USING (collection)
WHERE kind = 3 AND place >= x'02' AND place < x'03';

CREATE VIEW list_elements AS
SELECT
    key, row_number() OVER (PARTITION BY key, database ORDER BY place) - 1 AS position, CAST(elements.value AS TEXT) AS value, database
FROM found_keys CROSS JOIN elements USING (collection)
WHERE kind = 4;

-- An entry is its fields and values, each behind its length and a colon. `word` has where a field and its value begin, and their lengths.
CREATE VIEW stream_fields AS
SELECT
    found_keys.key,
    printf(
        '%llu-%llu',
        (SELECT sum(instr('123456789ABCDEF', substr(hex(substr(place, 2, 8)), position, 1)) << (64 - 4 * position)) FROM digits),
        (SELECT sum(instr('123456789ABCDEF', substr(hex(substr(place, 10, 8)), position, 1)) << (64 - 4 * position)) FROM digits)
    ) AS id,
    CAST(substr(entries.value, word.value ->> 0, word.value ->> 1) AS TEXT) AS field,
    CAST(substr(entries.value, word.value ->> 2, word.value ->> 3) AS TEXT) AS value,
    database
FROM found_keys CROSS JOIN elements AS entries USING (collection) CROSS JOIN json_each((
    WITH RECURSIVE words (number, former_at, former_bytes, at, bytes) AS (
        SELECT 0, 0, 0, 1, 0
        UNION ALL
        SELECT
            number + 1, at, bytes, at + bytes + instr(substr(entries.value, at + bytes, 12), x'3A'),
            CAST(CAST(substr(entries.value, at + bytes, 12) AS TEXT) AS INTEGER)
        FROM words
        WHERE instr(substr(entries.value, at + bytes, 12), x'3A') > 0
    )
    SELECT json_group_array(json_array(former_at, former_bytes, at, bytes)) FROM words WHERE number > 0 AND number % 2 = 0
)) AS word
WHERE kind = 5 AND place < x'02';
