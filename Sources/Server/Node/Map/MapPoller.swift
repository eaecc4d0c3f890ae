package import DecreeClusterFile
package import DecreePaxos
package import DecreeReplica
package import DecreeShardState

/// Polls the map once a second, and writes the first map if the map's table is empty. It does no I/O: `MapTable.watch` and the simulator
/// run its steps.
package struct MapPoller {
    package enum Step {
        /// Execute the command in the map's group, and pass the reply to `received`.
        case execute(Command, isLocal: Bool)
        /// The poll is over. Call `poll` again after the pause.
        case pause(TimeSpan, found: ClusterMap?)
    }

    private let first: ClusterMap
    private var known: ClusterMap?
    /// The read in flight. Nil between polls, and during the write of the first map.
    private var read: MapRead?

    private static let interval: TimeSpan = .milliseconds(1_000)
    /// The shorter interval used until a map is found: a node that has just started may be behind, and a new cluster has no map yet.
    private static let firstInterval: TimeSpan = .milliseconds(100)

    package init(beginningWith first: ClusterMap) { self.first = first }

    /// Starts a poll. Once a map is known, polls ask the local replica first, which needs no network message.
    package mutating func poll() -> Step { query(MapRead(known: known, isLocal: known != nil)) }

    /// Handles the reply to an `execute` step. `noteBackup` gets the time of the last backup, in milliseconds since 1970, if the reply has
    /// it. `peerEpoch` is the highest map epoch that any peer runs with.
    package mutating func received(_ reply: ServiceReply, peerEpoch: Int, noteBackup: (UInt64) -> Void) -> Step {
        guard var current = exchange(&read, with: nil) else { return end((try? MapRows.isReplaced(reply)) == true ? newest : nil) }
        switch try? current.received(reply, noteBackup: noteBackup) {
        case .needsQuery?: return query(current)
        case .done(let map?)?: return end(map)
        case _ where current.isLocal: return query(MapRead(known: known, isLocal: false))
        // A group that was bootstrapped again is also empty. The node with the newest copy must fill it, or the cluster loses its splits.
        case .done(nil)? where peerEpoch > newest.epoch: return end(nil)
        case .done(nil)?: return .execute(MapRows.replacement(of: nil, with: newest), isLocal: false)
        case nil: return end(nil)
        }
    }

    private var newest: ClusterMap { if let known, known.epoch > first.epoch { known } else { first } }

    private mutating func query(_ next: MapRead) -> Step {
        read = next
        return .execute(next.command, isLocal: next.isLocal)
    }

    private mutating func end(_ map: ClusterMap?) -> Step {
        known = map ?? known
        return .pause(known == nil ? Self.firstInterval : Self.interval, found: map)
    }
}
