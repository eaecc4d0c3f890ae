-- The views know of fields that expire. docs/disk-format.md explains every column.

DROP VIEW named_keys;

-- While a hash has fields that expire, `expires_at` may be the time of the next field. The key's own time is then the fifth number of its value.
-- `expired_fields` counts the fields whose time has come, and which are not removed yet.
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
            WHEN kind = 1 AND expires_at IS NOT NULL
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

DROP VIEW keys;

CREATE VIEW keys AS
SELECT
    id,
    name AS key,
    CASE
        WHEN kind > 0 THEN element_count || ' elements'
        WHEN length(value) > 100 THEN CAST(substr(value, 1, 100) AS TEXT) || '…'
        ELSE text
    END AS value,
    CASE kind
        WHEN 0 THEN 'string' WHEN 1 THEN 'hash' WHEN 2 THEN 'set' WHEN 3 THEN 'sorted set' WHEN 4 THEN 'list' WHEN 5 THEN 'stream' ELSE kind
    END AS kind,
    length(value) AS value_bytes,
    created_slot, modified_slot,
    strftime('%Y-%m-%d %H:%M:%f', key_expires_at / 1000.0, 'unixepoch') AS expires_at,
    database
FROM (
    SELECT *, CAST(substr(text, instr(text, ' ') + 1) AS INTEGER) - expired_fields AS element_count
    FROM (SELECT *, CAST(value AS TEXT) AS text FROM named_keys)
) AS counted
WHERE counted.kind <> 1 OR element_count > 0;

DROP VIEW hashes;

-- The place of a field begins with 1. The time at which it expires has the same place, but begins with 2.
CREATE VIEW hashes AS
SELECT
    name AS key,
    CAST(substr(fields.place, 10) AS TEXT) AS field,
    CAST(fields.value AS TEXT) AS value,
    database
FROM named_keys CROSS JOIN elements AS fields ON fields.collection = CAST(CAST(named_keys.value AS TEXT) AS INTEGER)
WHERE named_keys.kind = 1 AND fields.place < x'02' AND NOT EXISTS (
    SELECT 1
    FROM elements AS times
    WHERE times.collection = fields.collection AND times.place = CAST(x'02' || substr(fields.place, 2) AS BLOB)
        AND hex(times.value) <= (SELECT printf('%016X', time) FROM state));

DROP VIEW streams;

-- The parts of an ID have no sign.
CREATE VIEW streams AS
SELECT
    key,
    printf(
        '%llu-%llu',
        (SELECT sum(instr('123456789ABCDEF', substr(hex(substr(place, 2, 8)), position, 1)) << (64 - 4 * position)) FROM digits),
        (SELECT sum(instr('123456789ABCDEF', substr(hex(substr(place, 10, 8)), position, 1)) << (64 - 4 * position)) FROM digits)
    ) AS id,
    CAST(value AS TEXT) AS fields,
    database
FROM key_elements
WHERE kind = 5 AND place < x'02';
