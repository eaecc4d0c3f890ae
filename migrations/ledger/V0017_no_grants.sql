-- One row while no leader counts on a lease that this replica has granted. Without it, a start waits for such a lease to end.
CREATE TABLE no_grants (id INTEGER PRIMARY KEY CHECK (id = 1));
CREATE TRIGGER no_grants_insert BEFORE INSERT ON no_grants
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER no_grants_update BEFORE UPDATE ON no_grants
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
CREATE TRIGGER no_grants_delete BEFORE DELETE ON no_grants
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
