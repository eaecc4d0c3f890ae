import DecreeHashing
package import DecreePaxos
package import DecreeRows

/// A command that is held up, and where and why it waits, as `DECREE WAITS` lists it (docs/internals/waiting.md).
package struct Wait: Hashable, Sendable {
    package enum Place: String, Sendable {
        case connection, coordinator, leader, log
    }

    package enum Reason: String, Sendable {
        case earlierCommand = "an earlier command of its connection"
        case capacity = "room"
        case elements = "an element"
        case earlierWriter = "an earlier writer of its keys"
        case silentShard = "a silent shard"
        case shards = "answers of its shards"
        case locks = "locked keys"
        case script = "a script that has its keys"
        case copy = "the copy of moving keys"
        case thread = "the thread for slow scripts"
        case run = "its own run"
    }

    package let place: Place
    package let reason: Reason
    package let age: TimeSpan
    package var shard: String?
    /// The command's first key in its stored form, which encodes its database number too.
    package var key: Key?
    /// The node that has sent the command. Set only if the command waits at the leader.
    package var node: NodeID?
    /// The connection that has sent the command. Set only if this node is the one to which the client is connected.
    package var connection: ConnectionID?

    package init(_ place: Place, for reason: Reason, age: TimeSpan, key: Key?, connection: ConnectionID? = nil) {
        self.place = place
        self.reason = reason
        self.age = age
        self.key = key
        self.connection = connection
    }
}

/// A client's connection to this node, by its `CLIENT ID`. The writes of one connection keep their order within a shard.
package struct ConnectionID: CheaplyHashed, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// A pseudo-connection for the commands that the node issues itself. The IDs of real clients begin at 1.
    package static let node = ConnectionID(rawValue: 0)
    /// A pseudo-connection for the reads that are sent through the log because their keys were locked. Sharing one ID keeps them in order,
    /// whichever connections they came from.
    package static let loggedQueries = ConnectionID(rawValue: .max)

    package var hashedBits: UInt64 { rawValue }
    package var isClient: Bool { self != .node && self != .loggedQueries }
}
