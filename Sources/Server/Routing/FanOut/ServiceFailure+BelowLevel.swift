import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSharding

/// The errors for commands that need a transaction across shards, while the cluster is below feature level 3 and so has no such
/// transactions.
extension ServiceFailure {
    static let crossShardScriptUnsupported: ServiceFailure = crossShardUnsupported("the script uses a key of another shard")
    static let allKeysTransactionUnsupported: ServiceFailure = crossShardUnsupported("the transaction has a command for all keys")

    /// Returns the error for a command that uses `key` and `other`, which lie in different shards.
    static func crossShardUnsupported(_ key: Key, _ other: Key, in cluster: ClusterDescription) -> ServiceFailure {
        let names: [String] = [key, other].map {
            "\(KeyText.quoted(Database.name(of: $0))) is in \(cluster.ordinal(owning: $0).map { cluster.shards[$0].name } ?? "")"
        }
        return crossShardUnsupported(names.joined(separator: " and "))
    }

    private static func crossShardUnsupported(_ cause: String) -> ServiceFailure {
        .keysSpanShards(
            "\(cause): an atomic command can use several shards once every node runs decree \(FeatureLevel.v3.release) or newer")
    }
}
