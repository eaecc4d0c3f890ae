import DecreeHashing
package import DecreePaxos
package import DecreeRows

/// A command that is held up, and where and why it waits, as `DECREE WAITS` lists it (docs/internals/waiting.md).
package struct WaitingCommand: Hashable, Sendable {
    package enum Location: String, Sendable {
        case connection, coordinator, leader, log
    }

    package enum Reason: String, Sendable {
        case earlierCommand = "an earlier command of its connection"
        case queueCapacity = "room"
        case elementForBlockingCommand = "an element"
        case earlierWriterOfSameKeys = "an earlier writer of its keys"
        case unresponsiveShard = "a silent shard"
        case answersFromShards = "answers of its shards"
        case lockedKeys = "locked keys"
        case scriptUsingSameKeys = "a script that has its keys"
        case keyCopyToOtherShard = "the copy of moving keys"
        case slowScriptThread = "the thread for slow scripts"
        case ownScriptIsRunning = "its own run"
    }

    package let location: Location
    package let reason: Reason
    package let timeWaited: TimeSpan
    package var shardName: String?
    /// The command's first key in its stored form, which encodes its database number too.
    package var firstKey: Key?
    /// The node that has sent the command. Set only if the command waits at the leader.
    package var originNode: NodeID?
    /// The connection that has sent the command. Set only if this node is the one to which the client is connected.
    package var connection: ConnectionID?

    package init(_ place: Location, for reason: Reason, timeWaited: TimeSpan, firstKey: Key?, connection: ConnectionID? = nil) {
        self.location = place
        self.reason = reason
        self.timeWaited = timeWaited
        self.firstKey = firstKey
        self.connection = connection
    }
}

/// A client's connection to this node, by its `CLIENT ID`. The writes of one connection keep their order within a shard.
package struct ConnectionID: CheaplyHashed, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// A pseudo-connection for the commands that the node issues itself. The IDs of real clients begin at 1.
    package static let nodeInternal = ConnectionID(rawValue: 0)
    /// A pseudo-connection for the reads that are sent through the log because their keys were locked. Sharing one ID keeps them in order,
    /// whichever connections they came from.
    package static let queriesSentThroughLog = ConnectionID(rawValue: .max)

    package var hashedBits: UInt64 { rawValue }
    package var isRealClientConnection: Bool { self != .nodeInternal && self != .queriesSentThroughLog }
}
