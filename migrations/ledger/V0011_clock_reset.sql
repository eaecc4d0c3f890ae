-- The step that also unlocks flushes, and the entry that sets a shard's time back.
INSERT INTO operations (number, name, steps) VALUES (42, 'step', ''), (43, 'reset clock', '');
-- The removal that skips keys in use, and the entry that refuses overdue commands.
INSERT INTO operations (number, name, steps) VALUES (44, 'remove expired', '#-K'), (45, 'cancel', '');
