-- Names for the commands and operations that had none.
INSERT INTO operations (number, name, steps) VALUES (364, 'group read again', ''), (367, 'restore', '');
