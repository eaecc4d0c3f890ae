import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSharding

/// Refusals of commands across shards below feature level 3.
extension ServiceFailure {
    static let needsOtherShardBelowLevel: ServiceFailure = crossShardBelowLevel("the script uses a key of another shard")
    static let allKeysBelowLevel: ServiceFailure = crossShardBelowLevel("the transaction has a command for all keys")

    /// Names two keys of different shards.
    static func crossShardBelowLevel(_ key: Key, _ other: Key, in cluster: ClusterDescription) -> ServiceFailure {
        let names: [String] = [key, other].map {
            "\(KeyText.quoted(Database.name(of: $0))) is in \(cluster.ordinal(owning: $0).map { cluster.shards[$0].name } ?? "")"
        }
        return crossShardBelowLevel(names.joined(separator: " and "))
    }

    private static func crossShardBelowLevel(_ cause: String) -> ServiceFailure {
        .crossShard("\(cause): an atomic command can use several shards once every node runs decree \(FeatureLevel.v3.release) or newer")
    }
}
