-- The entries of transactions across shards. Their key is the transaction's identity. A prepare begins like a transaction.
INSERT INTO operations (number, name, steps)
VALUES
    (35, 'prepare', '#*W#*E#o#*C'), (36, 'lock', ''), (37, 'ask', ''), (38, 'commit', ''), (39, 'abort', ''), (40, 'stall', ''),
    (41, 'forget', ''), (396, 'remove key', ''), (397, 'put string', ''), (398, 'put elements', '');
