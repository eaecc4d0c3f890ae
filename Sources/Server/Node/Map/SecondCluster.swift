import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import DecreeTransport
import Foundation

/// Detects that this node has formed a second cluster. That happens if its cluster file predates the cluster's growth, and its directory is
/// empty or equally old. The node finds out when a node that was added later dials it (docs/internals/bootstrap.md, "A second cluster").
struct SecondCluster {
    private let configuration: NodeConfiguration
    private let unknownPeer: UnknownCaller

    /// Returns nil unless the unknown `unknownPeer` proves that this node formed a second cluster. The caller may instead be about to join, or
    /// have been left out on purpose. `ledgers` are this node's.
    init?(shownBy unknownPeer: UnknownCaller, _ configuration: NodeConfiguration, ledgers: [LedgerState]) {
        let wasMember = ledgers.contains { $0.configurations.contains { $0.configuration.member(unknownPeer.node) != nil } }
        guard !wasMember, !Self.isKnownNode(unknownPeer.node, configuration.rows) else { return nil }
        let isAlone = configuration.cluster.nodes.count == 1
        if unknownPeer.cluster != 0, unknownPeer.cluster == unknownPeer.ownCluster {
            // The caller belongs to this cluster. With several nodes, the others may have added it without this node. A single node would
            // have added it itself, so its directory must be an old copy.
            guard isAlone else { return nil }
        } else if ledgers.contains(where: { $0.origin != .empty }) {
            return nil
        } else if isAlone {
            guard unknownPeer.cluster != 0 || unknownPeer.mapEpoch > ClusterMap.firstEpoch else { return nil }
        } else {
            // If the caller's map is at its first epoch, its cluster has never grown, so this node's file can't predate any growth.
            guard unknownPeer.mapEpoch != ClusterMap.firstEpoch else { return nil }
            guard unknownPeer.cluster != 0, unknownPeer.ownCluster != 0, configuration.copy?.map.epoch ?? 0 <= ClusterMap.firstEpoch else {
                return nil
            }
            guard Self.hasFoundingMember(in: configuration.directory) else { return nil }
        }
        self.configuration = configuration
        self.unknownPeer = unknownPeer
    }

    /// Whether any local replica took part in its group's bootstrap. Only such a replica's ledger says whether the group was restored.
    private static func hasFoundingMember(in directory: String) -> Bool {
        ((try? ReplicaPaths.all(in: directory)) ?? []).contains { (try? StoredReplica(directory: $0))?.isVotingBootstrapMember == true }
    }

    /// Whether `rows` list the node, even as removed.
    static func isKnownNode(_ node: NodeID, _ rows: ClusterRows) -> Bool {
        rows.removedNodes[node] != nil || (try? rows.cluster(source: "the map"))?.node(node) != nil
    }

    var advice: String {
        let directory = configuration.directory
        let node = configuration.node.name
        return """
            \(directory) holds a second cluster, and does not serve: a node at \(unknownPeer.host) counts \(node) as part of a larger cluster than \
            \(configuration.path) describes. Move \(directory) away, and keep it: it has the writes that it took meanwhile. Then start with \
            decree serve --join HOST:PORT --node \(node) --data \(directory), or with the cluster's present file, and run \
            decree replace --endpoint HOST:PORT --node \(node), where HOST:PORT is the client address of another node. If this is the cluster that \
            you want, stop the other nodes instead, and remove the file \(Self.markerPath(directory))
            """
    }

    /// Writes the marker file. Without it, the node would serve after each restart until a peer dials it again.
    func writeMarker() throws(ExitFailure) { try OutputFile.write(advice + "\n", to: Self.markerPath(configuration.directory)) }

    static func checkNoMarkerExists(_ directory: String) throws(StorageError) {
        let path = markerPath(directory)
        guard try FileLookup.exists(path) else { return }
        let advice = (try? FileText.read(path))?.split(separator: "\n").first
        throw StorageError(.foreign, advice.map(String.init) ?? "\(path) marks a second cluster: see \"Two clusters\" in docs/running.md")
    }

    private static func markerPath(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/SECOND-CLUSTER" }
}
