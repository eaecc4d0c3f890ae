-- RAISE(ABORT) leaves the writer's transaction open, and with it the write lock that the node needs. RAISE(ROLLBACK) ends both.
DROP TRIGGER IF EXISTS absent_keys_insert;
CREATE TRIGGER absent_keys_insert BEFORE INSERT ON absent_keys
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS absent_keys_update;
CREATE TRIGGER absent_keys_update BEFORE UPDATE ON absent_keys
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS absent_keys_delete;
CREATE TRIGGER absent_keys_delete BEFORE DELETE ON absent_keys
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
DROP TRIGGER IF EXISTS deferred_insert;
CREATE TRIGGER deferred_insert BEFORE INSERT ON deferred
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS deferred_update;
CREATE TRIGGER deferred_update BEFORE UPDATE ON deferred
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS deferred_delete;
CREATE TRIGGER deferred_delete BEFORE DELETE ON deferred
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS digits_insert;
CREATE TRIGGER digits_insert BEFORE INSERT ON digits
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS digits_update;
CREATE TRIGGER digits_update BEFORE UPDATE ON digits
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS digits_delete;
CREATE TRIGGER digits_delete BEFORE DELETE ON digits
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS element_rows_insert;
CREATE TRIGGER element_rows_insert BEFORE INSERT ON element_rows
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS element_rows_update;
CREATE TRIGGER element_rows_update BEFORE UPDATE ON element_rows
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS element_rows_delete;
CREATE TRIGGER element_rows_delete BEFORE DELETE ON element_rows
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS function_libraries_insert;
CREATE TRIGGER function_libraries_insert BEFORE INSERT ON function_libraries
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS function_libraries_update;
CREATE TRIGGER function_libraries_update BEFORE UPDATE ON function_libraries
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS function_libraries_delete;
CREATE TRIGGER function_libraries_delete BEFORE DELETE ON function_libraries
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS key_transfers_insert;
CREATE TRIGGER key_transfers_insert BEFORE INSERT ON key_transfers
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS key_transfers_update;
CREATE TRIGGER key_transfers_update BEFORE UPDATE ON key_transfers
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS key_transfers_delete;
CREATE TRIGGER key_transfers_delete BEFORE DELETE ON key_transfers
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS key_values_insert;
CREATE TRIGGER key_values_insert BEFORE INSERT ON key_values
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS key_values_update;
CREATE TRIGGER key_values_update BEFORE UPDATE ON key_values
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS key_values_delete;
CREATE TRIGGER key_values_delete BEFORE DELETE ON key_values
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS long_values_insert;
CREATE TRIGGER long_values_insert BEFORE INSERT ON long_values
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS long_values_update;
CREATE TRIGGER long_values_update BEFORE UPDATE ON long_values
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS long_values_delete;
CREATE TRIGGER long_values_delete BEFORE DELETE ON long_values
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
DROP TRIGGER IF EXISTS refusals_insert;
CREATE TRIGGER refusals_insert BEFORE INSERT ON refusals
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS refusals_update;
CREATE TRIGGER refusals_update BEFORE UPDATE ON refusals
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS refusals_delete;
CREATE TRIGGER refusals_delete BEFORE DELETE ON refusals
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS removed_collections_insert;
CREATE TRIGGER removed_collections_insert BEFORE INSERT ON removed_collections
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS removed_collections_update;
CREATE TRIGGER removed_collections_update BEFORE UPDATE ON removed_collections
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS removed_collections_delete;
CREATE TRIGGER removed_collections_delete BEFORE DELETE ON removed_collections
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
DROP TRIGGER IF EXISTS sessions_insert;
CREATE TRIGGER sessions_insert BEFORE INSERT ON sessions
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS sessions_update;
CREATE TRIGGER sessions_update BEFORE UPDATE ON sessions
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS sessions_delete;
CREATE TRIGGER sessions_delete BEFORE DELETE ON sessions
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS state_insert;
CREATE TRIGGER state_insert BEFORE INSERT ON state
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS state_update;
CREATE TRIGGER state_update BEFORE UPDATE ON state
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS state_delete;
CREATE TRIGGER state_delete BEFORE DELETE ON state
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_floor_insert;
CREATE TRIGGER transaction_floor_insert BEFORE INSERT ON transaction_floor
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_floor_update;
CREATE TRIGGER transaction_floor_update BEFORE UPDATE ON transaction_floor
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_floor_delete;
CREATE TRIGGER transaction_floor_delete BEFORE DELETE ON transaction_floor
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_locks_insert;
CREATE TRIGGER transaction_locks_insert BEFORE INSERT ON transaction_locks
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_locks_update;
CREATE TRIGGER transaction_locks_update BEFORE UPDATE ON transaction_locks
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_locks_delete;
CREATE TRIGGER transaction_locks_delete BEFORE DELETE ON transaction_locks
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_parts_insert;
CREATE TRIGGER transaction_parts_insert BEFORE INSERT ON transaction_parts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_parts_update;
CREATE TRIGGER transaction_parts_update BEFORE UPDATE ON transaction_parts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
DROP TRIGGER IF EXISTS transaction_parts_delete;
CREATE TRIGGER transaction_parts_delete BEFORE DELETE ON transaction_parts
BEGIN SELECT RAISE(ROLLBACK, 'this would bypass Paxos: write with redis-cli'); END;
