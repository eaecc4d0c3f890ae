-- log_writes gets a row for the destination of a rename, a copy or a move. These steps join those of V0006:
--   w   so many bytes are the destination
--   a   the destination is the value
--   d   the destination is the key, and the source is the value
-- A command on a collection may now have steps of its own.
UPDATE operations SET steps = '1#wa.d.' WHERE name IN ('copy', 'rename');
UPDATE operations SET steps = '@y' WHERE name = 'collection';
UPDATE operations SET steps = '#-D#*N#*V.d.' WHERE name IN ('set move', 'list move');
UPDATE operations SET steps = '#-S#*I#*S.' WHERE name = 'hash increment';
INSERT INTO operation_lists (letter, steps) VALUES ('D', '#w'), ('I', 'in');

DROP VIEW log_writes;

CREATE VIEW log_writes AS
SELECT
    slot,
    strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch') AS time,
    ifnull((SELECT name FROM nodes WHERE node_id = ballot_node), ballot_node) AS leader,
    writes.value ->> 'operation' AS operation,
    writes.value ->> 'key' AS key,
    writes.value ->> 'value' AS value,
    strftime('%Y-%m-%d %H:%M:%f', (writes.value ->> 'expires') / 1000.0, 'unixepoch') AS expires_at,
    slot <= (SELECT chosen_up_to FROM acceptor) AS is_chosen
FROM log_payloads CROSS JOIN json_each((
    WITH RECURSIVE reading (at, todo, byte, number, shift, span, back, operation, key, value, expires, destination) AS (
        SELECT 37 + key_bytes, steps, 0, 0, 0, 0, 0, name, CAST(substr(payload, 5, key_bytes) AS TEXT), NULL, NULL, NULL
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
            CASE substr(todo, 1, 1) WHEN 'k' THEN CAST(substr(payload, at, number) AS TEXT) WHEN 'd' THEN destination ELSE key END,
            CASE substr(todo, 1, 1)
                WHEN 'k' THEN NULL WHEN 'v' THEN CAST(substr(payload, at, number) AS TEXT) WHEN 'n' THEN number
                WHEN 'a' THEN destination WHEN 'd' THEN key
                ELSE value
            END,
            CASE substr(todo, 1, 1) WHEN 'k' THEN NULL WHEN 'e' THEN number WHEN 'R' THEN span + number ELSE expires END,
            iif(todo GLOB 'w*', CAST(substr(payload, at, number) AS TEXT), destination)
        FROM reading
        WHERE todo <> ''
    )
    SELECT json_group_array(json_object('operation', operation, 'key', key, 'value', value, 'expires', expires))
    FROM reading
    WHERE todo GLOB '.*'
)) AS writes
WHERE kind = 1;

DROP VIEW IF EXISTS log_reach;
CREATE VIEW log_reach AS
SELECT
    compacted_up_to + 1 AS first_slot,
    (SELECT strftime('%Y-%m-%d %H:%M:%f', min(stamp) / 1000.0, 'unixepoch') FROM log WHERE stamp > 0) AS first_time,
    iif(compacted_up_to = 0, 'none', 'are only in a continuous backup: decree backup --follow') AS earlier_entries
FROM acceptor;

DROP VIEW guide;

CREATE VIEW guide (name, shows) AS VALUES
    ('log_entries', 'the Paxos log: a row for each slot, with its ballot and only its first key'),
    ('log_writes', 'the keys that entries try to write, even in vain. Flushes and splits name none: ask decree history'),
    ('log_reach', 'how far back these two reach'),
    ('replica', 'the promise, and the slot up to which the log is chosen'),
    ('(all others)', 'internal. The keys are in table.sqlite');

-- A write by another program would bypass Paxos. Decree's own connections run no triggers.
CREATE TRIGGER acceptor_insert BEFORE INSERT ON acceptor
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER acceptor_update BEFORE UPDATE ON acceptor
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER acceptor_delete BEFORE DELETE ON acceptor
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER configurations_insert BEFORE INSERT ON configurations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER configurations_update BEFORE UPDATE ON configurations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER configurations_delete BEFORE DELETE ON configurations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER genesis_insert BEFORE INSERT ON genesis
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER genesis_update BEFORE UPDATE ON genesis
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER genesis_delete BEFORE DELETE ON genesis
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER identity_insert BEFORE INSERT ON identity
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER identity_update BEFORE UPDATE ON identity
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER identity_delete BEFORE DELETE ON identity
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_places_insert BEFORE INSERT ON log_places
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_places_update BEFORE UPDATE ON log_places
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_places_delete BEFORE DELETE ON log_places
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_rows_insert BEFORE INSERT ON log_rows
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_rows_update BEFORE UPDATE ON log_rows
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_rows_delete BEFORE DELETE ON log_rows
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_segments_insert BEFORE INSERT ON log_segments
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_segments_update BEFORE UPDATE ON log_segments
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER log_segments_delete BEFORE DELETE ON log_segments
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER migrations_insert BEFORE INSERT ON migrations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER migrations_update BEFORE UPDATE ON migrations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER migrations_delete BEFORE DELETE ON migrations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER nodes_insert BEFORE INSERT ON nodes
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER nodes_update BEFORE UPDATE ON nodes
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER nodes_delete BEFORE DELETE ON nodes
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER older_copy_insert BEFORE INSERT ON older_copy
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER older_copy_update BEFORE UPDATE ON older_copy
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER older_copy_delete BEFORE DELETE ON older_copy
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER operation_lists_insert BEFORE INSERT ON operation_lists
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER operation_lists_update BEFORE UPDATE ON operation_lists
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER operation_lists_delete BEFORE DELETE ON operation_lists
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER operations_insert BEFORE INSERT ON operations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER operations_update BEFORE UPDATE ON operations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER operations_delete BEFORE DELETE ON operations
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER peer_starts_insert BEFORE INSERT ON peer_starts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER peer_starts_update BEFORE UPDATE ON peer_starts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER peer_starts_delete BEFORE DELETE ON peer_starts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER replicated_settings_insert BEFORE INSERT ON replicated_settings
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER replicated_settings_update BEFORE UPDATE ON replicated_settings
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER replicated_settings_delete BEFORE DELETE ON replicated_settings
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER starts_insert BEFORE INSERT ON starts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER starts_update BEFORE UPDATE ON starts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER starts_delete BEFORE DELETE ON starts
BEGIN SELECT RAISE(ABORT, 'this would bypass Paxos: write with redis-cli'); END;
