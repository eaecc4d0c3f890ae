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
    /// Nil for the groups of other loops.
    var accesses: [ShardAccess?] = []
    /// The groups whose replicas are closed, to check or rebuild a table. A start may leave some so.
    var reopening: Set<Int> = []
    /// The transport reports only changes, and a replica may be added later.
    package var nodesWithStreams: [NodeID]?
    /// Kept for the replicas that are added later. See `ShardHost.mapIsKnown`.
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
        accesses += repeatElement(nil, count: next.all.count - accesses.count)
    }

    func owns(_ ordinal: Int) -> Bool { groups.owners[ordinal] == loopIndex }

    /// Storage may already have completions for the server. The server gets them with its first piece of work.
    func set(_ server: ShardServer?, at ordinal: Int) {
        servers[ordinal] = server
        if let nodesWithStreams { server?.connectedPeersChanged(with: nodesWithStreams) }
        if knowsMap { server?.clusterMapBecameKnown(isDirectoryClaimed: isDirectoryClaimed) }
    }

    /// Calls `toServer` if the group's replica has to get the envelope.
    package func dispatch(_ envelope: Envelope, _ ordinal: Int, toServer: () -> Void) {
        guard servers[ordinal] == nil else { return toServer() }
        // A new group begins once all other nodes say that they have no replica. A removed one must not begin again.
        if !groups.isRemoved(ordinal), !reopening.contains(ordinal) { accesses[ordinal]?.received(envelope) }
    }

    /// Calls `toServer` if the group's replica has to get the message.
    package func dispatch(_ message: ServiceMessage, from node: NodeID, _ ordinal: Int, toServer: () -> Void) {
        if servers[ordinal] == nil { accesses[ordinal]?.received(message, from: node) } else { toServer() }
    }
}
