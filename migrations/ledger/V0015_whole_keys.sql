-- The views show each key as its client has named it: with all of its bytes, and with its database in a column of its own.
-- A stored key of another database than 0 ends with the mark 00 FF 64 62 FF and that number. A key of database 0 that ends like this
-- gets a further mark with the number 0. `is_marked` says that the last six bytes are no part of the name.

DROP VIEW log_writes;
DROP VIEW log_entries;
DROP VIEW log_payloads;

-- A row for each command. A shared write gets the payload that it would have alone, so the other views need not tell the two apart.
-- A shared entry has the number of its writes at byte 37. Each write then has its length, and its kind, key length, key and rest.
-- `parts.value` is a write's offset << 32 | its length << 16 | its key's length, or 0 for any other entry.
-- A byte's number is read from its two hexadecimal digits: instr() counts from 1 where it finds a digit, and 0 is '0'.
-- The first key has `key_bytes` from `key_at` on, and the rest begins at `rest_offset + key_bytes`. In a payload of version 2 that key
-- follows the session, behind its length in three bytes of seven bits.
CREATE VIEW log_payloads AS
SELECT
    *,
    16 * instr('123456789ABCDEF', substr(digits, 3, 1)) + instr('123456789ABCDEF', substr(digits, 4, 1)) AS operation_number,
    iif(
        digits GLOB '02*',
        16 * instr('9ABCDEF', substr(digits, 9, 1)) + instr('123456789ABCDEF', substr(digits, 10, 1))
        + 2048 * instr('9ABCDEF', substr(digits, 11, 1)) + 128 * instr('123456789ABCDEF', substr(digits, 12, 1))
        + 262144 * instr('1234567', substr(digits, 13, 1)) + 16384 * instr('123456789ABCDEF', substr(digits, 14, 1)),
        4096 * instr('123456789ABCDEF', substr(digits, 5, 1)) + 256 * instr('123456789ABCDEF', substr(digits, 6, 1))
        + 16 * instr('123456789ABCDEF', substr(digits, 7, 1)) + instr('123456789ABCDEF', substr(digits, 8, 1))
    ) AS key_bytes,
    iif(digits GLOB '02*', 40, 5) AS key_at,
    iif(digits GLOB '02*', 40, 37) AS rest_offset
FROM (
    SELECT
        slot, ballot_round, ballot_node, stamp, kind,
        iif(parts.value = 0, payload, CAST(
            x'01' || substr(payload, parts.value >> 32, 3 + (parts.value & 65535)) || substr(payload, 5, 32)
            || substr(payload, (parts.value >> 32) + 3 + (parts.value & 65535), (parts.value >> 16 & 65535) - 3 - (parts.value & 65535))
            || iif(substr(payload, parts.value >> 32, 1) IN (x'01', x'03', x'06'), x'', substr(payload, -8))
        AS BLOB)) AS payload,
        checksum,
        parts.key AS position,
        CASE
            WHEN kind <> 1 THEN ''
            WHEN substr(payload, 1, 1) = x'02' THEN hex(substr(payload, 1, 4)) || hex(substr(payload, 37, 3))
            WHEN parts.value = 0 THEN hex(substr(payload, 1, 4))
            ELSE '01' || hex(substr(payload, parts.value >> 32, 3))
        END AS digits
    FROM log CROSS JOIN json_each(iif(kind <> 1 OR substr(payload, 2, 1) <> x'2E', '[0]', (
        WITH RECURSIVE walk (remaining, at, header, bytes, key_bytes) AS (
            SELECT unicode(CAST(substr(payload, 37, 1) AS TEXT)), 38, hex(substr(payload, 38, 5)), NULL, NULL
            UNION ALL
            SELECT
                remaining - 1, at + 2, NULL,
                4096 * instr('123456789ABCDEF', substr(header, 1, 1)) + 256 * instr('123456789ABCDEF', substr(header, 2, 1))
                + 16 * instr('123456789ABCDEF', substr(header, 3, 1)) + instr('123456789ABCDEF', substr(header, 4, 1)),
                4096 * instr('123456789ABCDEF', substr(header, 7, 1)) + 256 * instr('123456789ABCDEF', substr(header, 8, 1))
                + 16 * instr('123456789ABCDEF', substr(header, 9, 1)) + instr('123456789ABCDEF', substr(header, 10, 1))
            FROM walk
            WHERE header NOT NULL
            UNION ALL
            SELECT remaining, at + bytes, hex(substr(payload, at + bytes, 5)), NULL, NULL FROM walk WHERE header IS NULL AND remaining > 0
        )
        SELECT json_group_array((at << 32) + (bytes << 16) + key_bytes) FROM walk WHERE header IS NULL
    ))) AS parts
);

-- These commands have no key, and so no database. Their empty `key` is not the empty key of a client.
CREATE VIEW keyless_operations AS
SELECT name FROM operations WHERE name IN ('delete all', 'delete database', 'change libraries') OR (steps = '' AND number < 256);

-- `value` is what stands at the end of a payload, behind its length in as few bytes as that needs.
CREATE VIEW log_entries AS
SELECT
    slot, ballot, time, kind, operation,
    CAST(iif(is_marked, substr(stored, 1, length(stored) - 6), stored) AS TEXT) AS key,
    payload_bytes, is_chosen, leader,
    CAST(substr(counted, 2 + (length(counted) > 128) + (length(counted) > 16385) + (length(counted) > 2097154)) AS TEXT) AS value,
    position,
    iif(kind <> 'command' OR operation IN (SELECT name FROM keyless_operations), NULL,
        iif(is_marked, instr('123456789ABCDEF', substr(hex(substr(stored, -1)), 2)), 0)) AS database
FROM (
    SELECT
        slot,
        position,
        ballot_round || '.' || ballot_node AS ballot,
        strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch') AS time,
        CASE kind WHEN 0 THEN 'no-operation' WHEN 1 THEN 'command' WHEN 2 THEN 'configuration' WHEN 3 THEN 'settings' ELSE kind END AS kind,
        iif(kind = 1, ifnull(
            (SELECT name FROM operations WHERE number = iif(
                operation_number = 27,
                256 + 16 * instr('123456789ABCDEF', substr(hex(substr(payload, rest_offset + key_bytes, 1)), 1, 1))
                + instr('123456789ABCDEF', substr(hex(substr(payload, rest_offset + key_bytes, 1)), 2, 1)),
                operation_number)),
            'kind ' || operation_number), NULL) AS operation,
        iif(kind = 1, stored, NULL) AS stored,
        iif(substr(stored, -6, 5) = x'00FF6462FF', EXISTS (
            WITH RECURSIVE marks (at) AS (
                SELECT length(stored) - 5 UNION ALL SELECT at - 6 FROM marks WHERE at > 6 AND substr(stored, at, 6) = x'00FF6462FF00')
            SELECT 1 FROM marks WHERE substr(stored, at, 6) BETWEEN x'00FF6462FF01' AND x'00FF6462FF0F'
        ), 0) AS is_marked,
        length(payload) AS payload_bytes,
        slot <= (SELECT chosen_up_to FROM acceptor) AS is_chosen,
        ifnull((SELECT name FROM nodes WHERE node_id = ballot_node), ballot_node) AS leader,
        CASE
            WHEN digits GLOB '0[12]01*' AND substr(payload, rest_offset + key_bytes, 1) NOT IN (x'03', x'07') THEN substr(payload, rest_offset + key_bytes + 1)
            WHEN digits GLOB '0[12]0[5CE]*' THEN substr(payload, rest_offset + key_bytes + 4)
            WHEN digits NOT GLOB '0[12]13*' THEN NULL
            WHEN substr(payload, rest_offset + key_bytes, 1) < x'02' AND substr(payload, rest_offset + key_bytes + 1, 1) NOT IN (x'03', x'07')
                THEN substr(payload, rest_offset + key_bytes + 2, length(payload) - rest_offset - key_bytes - 9)
            WHEN substr(payload, rest_offset + key_bytes + 9, 1) NOT IN (x'03', x'07')
                THEN substr(payload, rest_offset + key_bytes + 10, length(payload) - rest_offset - key_bytes - 17)
        END AS counted
    FROM (SELECT *, substr(payload, key_at, key_bytes) AS stored FROM log_payloads)
);

-- V0006 and V0013 explain the steps. Before 3.45, SQLite ends a text of JSON at a zero byte. So `reading` yields a key or a value as its
-- offset << 32 | its length. `value_step` tells whether the value is such bytes (v), a number (n), or another key (a, d).
CREATE VIEW log_writes AS
SELECT
    slot, time, leader, operation,
    CAST(iif(is_marked, substr(stored, 1, length(stored) - 6), stored) AS TEXT) AS key,
    CASE
        WHEN value_step = 'n' THEN number
        WHEN value_step <> 'v' AND iif(substr(bytes, -6, 5) = x'00FF6462FF', EXISTS (
            WITH RECURSIVE marks (at) AS (
                SELECT length(bytes) - 5 UNION ALL SELECT at - 6 FROM marks WHERE at > 6 AND substr(bytes, at, 6) = x'00FF6462FF00')
            SELECT 1 FROM marks WHERE substr(bytes, at, 6) BETWEEN x'00FF6462FF01' AND x'00FF6462FF0F'
        ), 0) THEN CAST(substr(bytes, 1, length(bytes) - 6) AS TEXT)
        ELSE CAST(bytes AS TEXT)
    END AS value,
    expires_at, is_chosen, position,
    iif(operation IN (SELECT name FROM keyless_operations), NULL,
        iif(is_marked, instr('123456789ABCDEF', substr(hex(substr(stored, -1)), 2)), 0)) AS database
FROM (SELECT *, iif(substr(stored, -6, 5) = x'00FF6462FF', EXISTS (
    WITH RECURSIVE marks (at) AS (
        SELECT length(stored) - 5 UNION ALL SELECT at - 6 FROM marks WHERE at > 6 AND substr(stored, at, 6) = x'00FF6462FF00')
    SELECT 1 FROM marks WHERE substr(stored, at, 6) BETWEEN x'00FF6462FF01' AND x'00FF6462FF0F'
), 0) AS is_marked FROM (
    SELECT
        slot,
        strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch') AS time,
        ifnull((SELECT name FROM nodes WHERE node_id = ballot_node), ballot_node) AS leader,
        writes.value ->> 'operation' AS operation,
        substr(payload, (writes.value ->> 'key') >> 32, (writes.value ->> 'key') & 0xFFFFFFFF) AS stored,
        substr(payload, (writes.value ->> 'value') >> 32, (writes.value ->> 'value') & 0xFFFFFFFF) AS bytes,
        writes.value ->> 'value' AS number,
        writes.value ->> 'step' AS value_step,
        strftime('%Y-%m-%d %H:%M:%f', (writes.value ->> 'expires') / 1000.0, 'unixepoch') AS expires_at,
        slot <= (SELECT chosen_up_to FROM acceptor) AS is_chosen,
        position
    FROM log_payloads CROSS JOIN json_each((
        WITH RECURSIVE reading (at, todo, byte, number, shift, span, back, operation, key, value, value_step, expires, destination) AS (
            SELECT rest_offset + key_bytes, steps, 0, 0, 0, 0, 0, name, (key_at << 32) + key_bytes, NULL, NULL, NULL, NULL
            FROM operations
            WHERE operations.number = operation_number
            UNION ALL
            SELECT
                CASE substr(todo, 1, 1)
                    WHEN '@' THEN at + 1 WHEN '#' THEN at + 1 WHEN 'i' THEN at + 1
                    WHEN 'k' THEN at + number WHEN 'v' THEN at + number WHEN 'w' THEN at + number
                    WHEN 's' THEN at + number WHEN 'o' THEN at + max(number - 1, 0)
                    WHEN '1' THEN at + 1 WHEN '4' THEN at + 4 WHEN '8' THEN at + 8
                    WHEN 'b' THEN at + iif(byte = 0, 5, 13)
                    WHEN 'r' THEN length(payload) - 7 WHEN 'R' THEN back
                    ELSE at
                END,
                CASE substr(todo, 1, 1)
                    WHEN '#' THEN '+' WHEN '+' THEN iif(byte < 128, '', '#')
                    WHEN 'i' THEN '=' WHEN '=' THEN iif(shift = 56, '', 'i')
                    WHEN 'c' THEN iif(byte & 3 = 3, '#s', '')
                    WHEN 't' THEN CASE byte WHEN 2 THEN 'ir' WHEN 3 THEN 'ie' ELSE '' END
                    WHEN 'r' THEN 'iR'
                    WHEN 'x' THEN iif(byte = 0, '#s', '#k' || (SELECT steps FROM operations WHERE operations.number = byte))
                    WHEN 'y' THEN ifnull((SELECT nullif(steps, '') FROM operations WHERE operations.number = 256 + byte), '#-S#*N#*V.')
                    WHEN 'l' THEN iif(byte = 0, '', '#_')
                    WHEN '*' THEN substr(todo, 2, 1) || number || ';'
                    WHEN '-' THEN
                        ifnull((SELECT substr(steps, 3) || letter || (number - 1) || ';' FROM operation_lists WHERE letter = substr(todo, 2, 1) AND number > 0), '')
                    ELSE
                        ifnull((SELECT steps || letter || (substr(todo, 2) - 1) || ';' FROM operation_lists WHERE letter = substr(todo, 1, 1) AND CAST(substr(todo, 2) AS INTEGER) > 0), '')
                END || substr(todo, CASE WHEN todo GLOB '[*-]*' THEN 3 WHEN todo GLOB '[A-QS-Z]*' THEN instr(todo, ';') + 1 ELSE 2 END),
                iif(
                    todo GLOB '[@#i]*',
                    16 * instr('123456789ABCDEF', substr(hex(substr(payload, at, 1)), 1, 1))
                    + instr('123456789ABCDEF', substr(hex(substr(payload, at, 1)), 2, 1)),
                    byte),
                CASE substr(todo, 1, 1)
                    WHEN '#' THEN number WHEN '+' THEN number | ((byte & 127) << shift)
                    WHEN 'i' THEN number WHEN '=' THEN number | (byte << shift)
                    ELSE 0
                END,
                CASE substr(todo, 1, 1) WHEN '#' THEN shift WHEN '+' THEN shift + 7 WHEN 'i' THEN shift WHEN '=' THEN shift + 8 ELSE 0 END,
                iif(todo GLOB 'r*', number, span),
                iif(todo GLOB 'r*', at, back),
                CASE substr(todo, 1, 1)
                    WHEN 'x' THEN (SELECT name FROM operations WHERE operations.number = byte)
                    WHEN 'y' THEN (SELECT name FROM operations WHERE operations.number = 256 + byte)
                    ELSE operation
                END,
                CASE substr(todo, 1, 1) WHEN 'k' THEN (at << 32) + number WHEN 'd' THEN destination ELSE key END,
                CASE substr(todo, 1, 1)
                    WHEN 'k' THEN NULL WHEN 'v' THEN (at << 32) + number WHEN 'n' THEN number
                    WHEN 'a' THEN destination WHEN 'd' THEN key
                    ELSE value
                END,
                iif(todo GLOB '[vnad]*', substr(todo, 1, 1), value_step),
                CASE substr(todo, 1, 1) WHEN 'k' THEN NULL WHEN 'e' THEN number WHEN 'R' THEN span + number ELSE expires END,
                iif(todo GLOB 'w*', (at << 32) + number, destination)
            FROM reading
            WHERE todo <> ''
        )
        SELECT json_group_array(json_object('operation', operation, 'key', key, 'value', value, 'step', value_step, 'expires', expires))
        FROM reading
        WHERE todo GLOB '.*'
    )) AS writes
    WHERE kind = 1
));
