import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding
import DecreeStatus

/// A random number that distinguishes clusters of the same name, even at a node with no replica of the map or of the identifying shard
/// (docs/internals/bootstrap.md, "The map's identity"). The map records it, and each node sends its copy when it connects.
struct MapIdentity: Sendable {
    private let directory: String
    /// The identity that was stored in the node's directory at startup.
    private let storedCopy: MapIdentityCopy?
    private let hadMapAtStartup: Bool

    init(in directory: String, hadMapAtStartup: Bool) {
        self.directory = directory
        self.hadMapAtStartup = hadMapAtStartup
        storedCopy = MapIdentityCopy.read(directory)
    }

    /// The identity that the node had stored when it started, or 0 if it had none.
    var identityAtStartup: UInt64 { storedCopy?.number ?? 0 }

    /// Adopts the identity that the map records, or proposes one if there is none. Returns false if more peers must be heard from first.
    func synchronizeWithMap(among peers: [NodeID], _ runtime: NodeRuntimeHandle) async throws(ExitFailure) -> Bool {
        let table = MapTable(runtime)
        var recorded = try await table.identity()
        if recorded == nil, let identityToPropose = identityToPropose(among: peers, heard: await runtime.mapIdentitiesOfPeers()) {
            recorded = try await table.claimIdentity(hexadecimal(identityToPropose))
        }
        guard let recorded, let identity = UInt64(recorded, radix: 16) else { return false }
        if MapIdentityCopy.read(directory) != .known(identity) { try MapIdentityCopy.known(identity).write(directory) }
        await runtime.use(mapIdentity: identity)
        return true
    }

    /// Returns the identity to propose, or nil to wait. A map that was lost must get its former identity back, or the nodes that remember
    /// that identity would be refused. So a new node generates a fresh one only after it has heard from all peers.
    private func identityToPropose(among peers: [NodeID], heard: [NodeID: UInt64]) -> UInt64? {
        guard storedCopy != .needsNewIdentity else { return UInt64.random(in: 1 ... .max) }
        if let known = ([identityAtStartup] + peers.compactMap { heard[$0] }).first(where: { $0 != 0 }) { return known }
        return hadMapAtStartup || peers.allSatisfy { heard[$0] != nil } ? UInt64.random(in: 1 ... .max) : nil
    }
}
