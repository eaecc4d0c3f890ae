-- The step that also unlocks flushes, and the entry that sets a shard's time back.
INSERT INTO operations (number, name, steps) VALUES (42, 'step', ''), (43, 'reset clock', '');
