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

    private let initialMap: ClusterMap
    private var knownMap: ClusterMap?
    /// The read in flight. Nil between polls, and during the write of the first map.
    private var pendingRead: MapRead?

    private static let pollInterval: TimeSpan = .milliseconds(1_000)
    /// The poll interval until a map is found. It is short, since a restarted node may be outdated, and a new cluster has no map yet.
    private static let startupPollInterval: TimeSpan = .milliseconds(100)

    package init(beginningWith initialMap: ClusterMap) { self.initialMap = initialMap }

    /// Starts a poll. Once a map is known, polls ask the local replica first, which needs no network message.
    package mutating func poll() -> Step { startRead(MapRead(knownMap: knownMap, isLocal: knownMap != nil)) }

    /// Handles the reply to an `execute` step. `recordBackupTime` gets the time of the last backup, in milliseconds since 1970, if the reply has
    /// it. `peerEpoch` is the highest map epoch that any peer runs with.
    package mutating func received(_ reply: ServiceReply, peerEpoch: Int, recordBackupTime: (UInt64) -> Void) -> Step {
        guard var current = exchange(&pendingRead, with: nil) else {
            return finishPoll((try? MapRows.didSwapSucceed(reply)) == true ? newestMap : nil)
        }
        switch try? current.received(reply, recordBackupTime: recordBackupTime) {
        case .needsQuery?: return startRead(current)
        case .done(let map?)?: return finishPoll(map)
        case _ where current.isLocal: return startRead(MapRead(knownMap: knownMap, isLocal: false))
        // Leave an empty map to a peer with a newer copy. If the map was lost, writing an older copy would drop the latest splits.
        case .done(nil)? where peerEpoch > newestMap.epoch: return finishPoll(nil)
        case .done(nil)?: return .execute(MapRows.compareAndSwapCommand(of: nil, with: newestMap), isLocal: false)
        case nil: return finishPoll(nil)
        }
    }

    private var newestMap: ClusterMap { if let knownMap, knownMap.epoch > initialMap.epoch { knownMap } else { initialMap } }

    private mutating func startRead(_ next: MapRead) -> Step {
        pendingRead = next
        return .execute(next.command, isLocal: next.isLocal)
    }

    private mutating func finishPoll(_ map: ClusterMap?) -> Step {
        knownMap = map ?? knownMap
        return .pause(knownMap == nil ? Self.startupPollInterval : Self.pollInterval, found: map)
    }
}
