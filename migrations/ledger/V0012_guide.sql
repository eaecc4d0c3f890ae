-- A file says what it has.
CREATE VIEW guide (name, shows) AS VALUES
    ('log_entries', 'the Paxos log: a row for each slot, with its ballot'),
    ('log_writes', 'a row for each key that an entry tries to write'),
    ('replica', 'the promise, and the slot up to which the log is chosen'),
    ('(all others)', 'internal. The keys are in table.sqlite');
