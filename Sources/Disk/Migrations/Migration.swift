/// One step of a file's schema: a numbered SQL script of the top-level `migrations/` folder, embedded in the binary.
/// Once released it is never edited; a change is a new script, added to its list here.
package struct Migration: Hashable, Sendable {
    /// The migration's position in the list for its kind of file. Numbers start at 1, and have no gaps.
    package let number: Int
    package let name: String
    /// The first release that has this migration. An older release that can't open the file quotes this in its error message.
    package let release: String
    package let sql: [UInt8]

    /// The migrations of a ledger file, ascending by number.
    package static let ledger = [
        Migration(number: 1, name: "V0001_ledger", release: "0.1.0", sql: PackageResources.V0001_ledger_sql),
        Migration(number: 2, name: "V0002_ledger_checksums", release: "0.1.0", sql: PackageResources.V0002_ledger_checksums_sql),
        Migration(number: 3, name: "V0003_places", release: "0.1.0", sql: PackageResources.V0003_places_sql),
        Migration(number: 4, name: "V0004_replicated_settings", release: "0.2.0", sql: PackageResources.V0004_replicated_settings_sql),
        Migration(number: 5, name: "V0005_starts", release: "0.2.0", sql: PackageResources.V0005_starts_sql),
        Migration(number: 6, name: "V0006_log_writes", release: "0.2.0", sql: PackageResources.V0006_log_writes_sql),
        Migration(number: 7, name: "V0007_databases", release: "0.2.0", sql: PackageResources.V0007_databases_sql),
        Migration(number: 8, name: "V0008_operation_names", release: "0.3.0", sql: PackageResources.V0008_operation_names_sql),
        Migration(number: 9, name: "V0009_step", release: "0.3.0", sql: PackageResources.V0009_step_sql),
        Migration(number: 10, name: "V0010_two_phase", release: "0.3.0", sql: PackageResources.V0010_two_phase_sql),
        Migration(number: 11, name: "V0011_clock_reset", release: "0.4.0", sql: PackageResources.V0011_clock_reset_sql),
        Migration(number: 12, name: "V0012_guide", release: "0.5.0", sql: PackageResources.V0012_guide_sql),
        Migration(number: 13, name: "V0013_ledger_guards", release: "0.6.0", sql: PackageResources.V0013_ledger_guards_sql),
        Migration(number: 14, name: "V0014_shared_entries", release: "0.6.0", sql: PackageResources.V0014_shared_entries_sql),
        Migration(number: 15, name: "V0015_whole_keys", release: "0.7.0", sql: PackageResources.V0015_whole_keys_sql),
        Migration(
            number: 16, name: "V0016_ledger_guards_roll_back", release: "0.8.0", sql: PackageResources.V0016_ledger_guards_roll_back_sql),
        Migration(number: 17, name: "V0017_no_grants", release: "0.8.0", sql: PackageResources.V0017_no_grants_sql),
    ]
    package static let table = [
        Migration(number: 1, name: "V0001_table", release: "0.1.0", sql: PackageResources.V0001_table_sql),
        Migration(number: 2, name: "V0002_checksums", release: "0.1.0", sql: PackageResources.V0002_checksums_sql),
        Migration(number: 3, name: "V0003_snapshots", release: "0.1.0", sql: PackageResources.V0003_snapshots_sql),
        Migration(number: 4, name: "V0004_snapshot_settings", release: "0.2.0", sql: PackageResources.V0004_snapshot_settings_sql),
        Migration(number: 5, name: "V0005_copies", release: "0.2.0", sql: PackageResources.V0005_copies_sql),
        Migration(number: 6, name: "V0006_expiry", release: "0.2.0", sql: PackageResources.V0006_expiry_sql),
        Migration(number: 7, name: "V0007_functions", release: "0.2.0", sql: PackageResources.V0007_functions_sql),
        Migration(number: 8, name: "V0008_collections", release: "0.2.0", sql: PackageResources.V0008_collections_sql),
        Migration(number: 9, name: "V0009_transfers", release: "0.2.0", sql: PackageResources.V0009_transfers_sql),
        Migration(number: 10, name: "V0010_databases", release: "0.2.0", sql: PackageResources.V0010_databases_sql),
        Migration(number: 11, name: "V0011_key_range", release: "0.3.0", sql: PackageResources.V0011_key_range_sql),
        Migration(number: 12, name: "V0012_field_expiry_views", release: "0.3.0", sql: PackageResources.V0012_field_expiry_views_sql),
        Migration(number: 13, name: "V0013_absent_keys", release: "0.3.0", sql: PackageResources.V0013_absent_keys_sql),
        Migration(
            number: 14, name: "V0014_long_commands_and_values", release: "0.3.0", sql: PackageResources.V0014_long_commands_and_values_sql),
        Migration(number: 15, name: "V0015_transaction_parts", release: "0.3.0", sql: PackageResources.V0015_transaction_parts_sql),
        Migration(number: 16, name: "V0016_merges", release: "0.3.0", sql: PackageResources.V0016_merges_sql),
        Migration(number: 17, name: "V0017_views_by_key", release: "0.3.0", sql: PackageResources.V0017_views_by_key_sql),
        Migration(number: 18, name: "V0018_ttl_counts", release: "0.4.0", sql: PackageResources.V0018_ttl_counts_sql),
        Migration(number: 19, name: "V0019_state_checksum", release: "0.5.0", sql: PackageResources.V0019_state_checksum_sql),
        Migration(number: 20, name: "V0020_guide_and_refusals", release: "0.5.0", sql: PackageResources.V0020_guide_and_refusals_sql),
        Migration(number: 21, name: "V0021_page_sums", release: "0.6.0", sql: PackageResources.V0021_page_sums_sql),
        Migration(number: 22, name: "V0022_table_guards", release: "0.6.0", sql: PackageResources.V0022_table_guards_sql),
        Migration(number: 23, name: "V0023_exact_keys", release: "0.7.0", sql: PackageResources.V0023_exact_keys_sql),
        Migration(number: 24, name: "V0024_keys_by_database", release: "0.7.0", sql: PackageResources.V0024_keys_by_database_sql),
        Migration(
            number: 25, name: "V0025_table_guards_roll_back", release: "0.8.0", sql: PackageResources.V0025_table_guards_roll_back_sql),
    ]
}
