package import DecreeGateway
package import DecreePaxos
import DecreeReplica
import DecreeRouting
package import DecreeShardState

/// The executor and the server of each group on one event loop, by the ordinals of `NodeGroups`. `ShardHost` changes the table.
/// Confined to that loop.
package final class GroupTable {
    package private(set) var groups: NodeGroups
    private let loopIndex: Int
    var executors: [any CommandExecutor] = []
    private(set) var servers: [ShardServer?] = []
    /// The `ShardAccess` of each group, or nil if another loop owns the group.
    var shardAccesses: [ShardAccess?] = []
    /// The groups whose replicas are closed for a table check or rebuild. Some may already be in this state at startup.
    var reopeningOrdinals: Set<Int> = []
    /// Those of `reopeningOrdinals` that the start has deferred, until the first attempt to open them.
    var unopenedOrdinals: Set<Int> = []
    var onMessageForClosedReplica: (_ ordinal: Int) -> Void = { _ in }
    /// The peers with TCP connections. The transport reports only changes, so this is kept for replicas that are added later.
    package var connectedPeers: [NodeID]?
    /// Whether `ShardHost.clusterMapBecameKnown` was called. This is kept for servers that start later.
    var knowsMap = false
    var isDirectoryClaimed: Bool = false
    package weak var gateway: Gateway?
    weak var router: Router?

    package init(_ groups: NodeGroups, loopIndex: Int) {
        self.groups = groups
        self.loopIndex = loopIndex
        use(groups)
    }

    func use(_ next: NodeGroups) {
        groups = next
        servers += repeatElement(nil, count: next.all.count - servers.count)
        shardAccesses += repeatElement(nil, count: next.all.count - shardAccesses.count)
    }

    func owns(_ ordinal: Int) -> Bool { groups.loopIndexes[ordinal] == loopIndex }

    /// Installs or clears a group's server. The server gets any pending storage completions before its first work.
    func set(_ server: ShardServer?, at ordinal: Int) {
        servers[ordinal] = server
        if let connectedPeers { server?.connectedPeersChanged(with: connectedPeers) }
        if knowsMap { server?.clusterMapBecameKnown(isDirectoryClaimed: isDirectoryClaimed) }
    }

    /// Calls `toServer` if the group has a replica here, and otherwise passes the envelope to its `ShardAccess`.
    package func dispatch(_ envelope: Envelope, _ ordinal: Int, toServer: () -> Void) {
        guard servers[ordinal] == nil else { return toServer() }
        // Never answer "no replica" for a removed or reopening group. If all other nodes did, a peer would bootstrap a new group.
        if unopenedOrdinals.contains(ordinal) { shardAccesses[ordinal]?.received(envelope, isOpening: true) }
        if reopeningOrdinals.contains(ordinal) { return onMessageForClosedReplica(ordinal) }
        if !groups.isRemoved(ordinal) { shardAccesses[ordinal]?.received(envelope) }
    }

    /// Calls `toServer` if the group has a replica here, and otherwise passes the message to its `ShardAccess`.
    package func dispatch(_ message: ServiceMessage, from node: NodeID, _ ordinal: Int, toServer: () -> Void) {
        if servers[ordinal] == nil { shardAccesses[ordinal]?.received(message, from: node) } else { toServer() }
    }
}
