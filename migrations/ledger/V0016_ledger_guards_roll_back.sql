-- RAISE(ABORT) leaves the writer's transaction open, and with it the write lock that the node needs. RAISE(ROLLBACK) ends both.
DROP TRIGGER IF EXISTS acceptor_insert;
CREATE TRIGGER acceptor_insert BEFORE INSERT ON acceptor
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS acceptor_update;
CREATE TRIGGER acceptor_update BEFORE UPDATE ON acceptor
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS acceptor_delete;
CREATE TRIGGER acceptor_delete BEFORE DELETE ON acceptor
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS configurations_insert;
CREATE TRIGGER configurations_insert BEFORE INSERT ON configurations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS configurations_update;
CREATE TRIGGER configurations_update BEFORE UPDATE ON configurations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS configurations_delete;
CREATE TRIGGER configurations_delete BEFORE DELETE ON configurations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS genesis_insert;
CREATE TRIGGER genesis_insert BEFORE INSERT ON genesis
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS genesis_update;
CREATE TRIGGER genesis_update BEFORE UPDATE ON genesis
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS genesis_delete;
CREATE TRIGGER genesis_delete BEFORE DELETE ON genesis
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS identity_insert;
CREATE TRIGGER identity_insert BEFORE INSERT ON identity
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS identity_update;
CREATE TRIGGER identity_update BEFORE UPDATE ON identity
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS identity_delete;
CREATE TRIGGER identity_delete BEFORE DELETE ON identity
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_places_insert;
CREATE TRIGGER log_places_insert BEFORE INSERT ON log_places
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_places_update;
CREATE TRIGGER log_places_update BEFORE UPDATE ON log_places
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_places_delete;
CREATE TRIGGER log_places_delete BEFORE DELETE ON log_places
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_rows_insert;
CREATE TRIGGER log_rows_insert BEFORE INSERT ON log_rows
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_rows_update;
CREATE TRIGGER log_rows_update BEFORE UPDATE ON log_rows
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_rows_delete;
CREATE TRIGGER log_rows_delete BEFORE DELETE ON log_rows
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_segments_insert;
CREATE TRIGGER log_segments_insert BEFORE INSERT ON log_segments
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_segments_update;
CREATE TRIGGER log_segments_update BEFORE UPDATE ON log_segments
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS log_segments_delete;
CREATE TRIGGER log_segments_delete BEFORE DELETE ON log_segments
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS migrations_insert;
CREATE TRIGGER migrations_insert BEFORE INSERT ON migrations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS migrations_update;
CREATE TRIGGER migrations_update BEFORE UPDATE ON migrations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS migrations_delete;
CREATE TRIGGER migrations_delete BEFORE DELETE ON migrations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS nodes_insert;
CREATE TRIGGER nodes_insert BEFORE INSERT ON nodes
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS nodes_update;
CREATE TRIGGER nodes_update BEFORE UPDATE ON nodes
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS nodes_delete;
CREATE TRIGGER nodes_delete BEFORE DELETE ON nodes
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS older_copy_insert;
CREATE TRIGGER older_copy_insert BEFORE INSERT ON older_copy
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS older_copy_update;
CREATE TRIGGER older_copy_update BEFORE UPDATE ON older_copy
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS older_copy_delete;
CREATE TRIGGER older_copy_delete BEFORE DELETE ON older_copy
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS operation_lists_insert;
CREATE TRIGGER operation_lists_insert BEFORE INSERT ON operation_lists
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS operation_lists_update;
CREATE TRIGGER operation_lists_update BEFORE UPDATE ON operation_lists
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS operation_lists_delete;
CREATE TRIGGER operation_lists_delete BEFORE DELETE ON operation_lists
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS operations_insert;
CREATE TRIGGER operations_insert BEFORE INSERT ON operations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS operations_update;
CREATE TRIGGER operations_update BEFORE UPDATE ON operations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS operations_delete;
CREATE TRIGGER operations_delete BEFORE DELETE ON operations
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS peer_starts_insert;
CREATE TRIGGER peer_starts_insert BEFORE INSERT ON peer_starts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS peer_starts_update;
CREATE TRIGGER peer_starts_update BEFORE UPDATE ON peer_starts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS peer_starts_delete;
CREATE TRIGGER peer_starts_delete BEFORE DELETE ON peer_starts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS replicated_settings_insert;
CREATE TRIGGER replicated_settings_insert BEFORE INSERT ON replicated_settings
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS replicated_settings_update;
CREATE TRIGGER replicated_settings_update BEFORE UPDATE ON replicated_settings
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS replicated_settings_delete;
CREATE TRIGGER replicated_settings_delete BEFORE DELETE ON replicated_settings
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS starts_insert;
CREATE TRIGGER starts_insert BEFORE INSERT ON starts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS starts_update;
CREATE TRIGGER starts_update BEFORE UPDATE ON starts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS starts_delete;
CREATE TRIGGER starts_delete BEFORE DELETE ON starts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
