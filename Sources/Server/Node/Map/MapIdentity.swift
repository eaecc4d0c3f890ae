import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding
import DecreeStatus

/// A random number that tells this cluster from others of the same name, also at a node without a replica of the map or of the identifying
/// shard (docs/internals/bootstrap.md, "The map's identity"). The map records it, and each node keeps a copy for its hellos.
struct MapIdentity: Sendable {
    private let directory: String
    /// The node's copy when it started.
    private let copy: MapIdentityCopy?
    /// Whether the node had run with a map before this start.
    private let hadMap: Bool

    init(in directory: String, hadMap: Bool) {
        self.directory = directory
        self.hadMap = hadMap
        copy = MapIdentityCopy.read(directory)
    }

    /// 0 if the node had no identity when it started.
    var stored: UInt64 { copy?.number ?? 0 }

    /// Takes the identity from the map, and proposes one if the map has none. Returns false if it is too early for that.
    func agree(among peers: [NodeID], _ runtime: NodeRuntimeHandle) async throws(ExitFailure) -> Bool {
        let table = MapTable(runtime)
        var recorded = try await table.identity()
        if recorded == nil, let proposal = proposal(among: peers, heard: await runtime.mapIdentitiesOfPeers()) {
            recorded = try await table.claimIdentity(hexadecimal(proposal))
        }
        guard let recorded, let identity = UInt64(recorded, radix: 16) else { return false }
        if MapIdentityCopy.read(directory) != .known(identity) { try MapIdentityCopy.known(identity).write(directory) }
        await runtime.use(mapIdentity: identity)
        return true
    }

    /// A map that has been founded again has to get the former identity, or the nodes that remember it would be refused. So a new node
    /// invents one only after it has heard from all peers.
    private func proposal(among peers: [NodeID], heard: [NodeID: UInt64]) -> UInt64? {
        guard copy != .awaitsNew else { return UInt64.random(in: 1 ... .max) }
        if let known = ([stored] + peers.compactMap { heard[$0] }).first(where: { $0 != 0 }) { return known }
        return hadMap || peers.allSatisfy { heard[$0] != nil } ? UInt64.random(in: 1 ... .max) : nil
    }
}
