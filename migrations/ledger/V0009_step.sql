-- The entry that goes on with long commands.
INSERT INTO operations (number, name, steps) VALUES (34, 'step', '');
