-- Names for the commands and operations that had none.
INSERT INTO operations (number, name, steps) VALUES (32, 'watch absent', ''), (364, 'group read again', ''), (367, 'restore', '');
