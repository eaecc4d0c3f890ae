import DecreePaxos

/// A node's report about itself, its replicas and its peers. It is the answer to `DECREE STATUS`, as JSON. Fields are only ever added.
package struct StatusDocument: Codable, Hashable, Sendable {
    package var version: String
    /// The feature level that this program supports; nil from release 0.1.0, which supports 1.
    package var supportedFeatureLevel: UInt16?
    package var cluster: String
    /// This node's name.
    package var node: String
    package var datacenter: String
    package var processID: Int32
    package var uptimeSeconds: Int64
    /// The node's wall clock, in milliseconds since 1970. Nil before release 0.3.0.
    package var clockMilliseconds: UInt64?
    package var clients: Int
    /// The node's `maxclients`. Nil before release 0.7.0.
    package var clientsMax: Int?
    /// Every node of the cluster file, in its order.
    package var nodes: [Member]
    /// The cluster's shards, in key order.
    package var shards: [Shard]
    /// The connection to each other node.
    package var peers: [Peer]
    package var transport: Transport
    /// The node's view of the cluster map. Nil if the node runs release 0.1.0.
    package var map: Map?
    /// The age of the newest backup, counted from the last acknowledged write that it surely has. Nil if this node knows of no backup.
    package var backupAgeSeconds: Int64?
    /// How often this process closed a replica to check or rebuild its table.
    package var tableFailures: Int?
    /// When the node's certificates expire. Nil without TLS.
    package var certificate: Certificate?
    /// True with `replace: automatic`. Nil otherwise.
    package var replacesAutomatically: Bool?
    /// Nil before release 0.8.0.
    package var start: Start?

    /// The time until the certificates expire. A negative value means expired.
    package struct Certificate: Codable, Hashable, Sendable {
        package var expiresInSeconds: Int64
        package var authorityExpiresInSeconds: Int64?
    }

    /// The cluster's map, as far as this node knows it.
    package struct Map: Codable, Hashable, Sendable {
        /// The epoch of the node's copy, or 0 without one.
        package var epoch: Int
        /// Describes a `decree apply` that has not finished.
        package var change: String?
        /// Why the node's configuration differs from the cluster map, and what the operator should do.
        package var difference: String?
        package var replica: Shard?
        /// True from a `decree recover` until the next `decree apply`. Nil otherwise.
        package var isRecovered: Bool?
        /// Tells clusters of the same name apart. Nil until the node has read it from the map, and before release 0.8.0.
        package var identity: String?

        package init(epoch: Int = 0, change: String? = nil, difference: String? = nil, isRecovered: Bool? = nil) {
            (self.epoch, self.change, self.difference, self.isRecovered) = (epoch, change, difference, isRecovered)
        }
    }

    package struct Member: Codable, Hashable, Sendable {
        package var name: String
        package var datacenter: String
        package var peer: String
        package var client: String
    }

    package struct Ballot: Codable, Hashable, Sendable {
        package var round: UInt64
        package var node: String
    }

    /// This node's replica of a shard.
    package struct Shard: Codable, Hashable, Sendable {
        package var name: String
        package var keys: String
        /// `leader`, `follower`, `unborn` (its group is bootstrapping, and waits for `waitingFor`), `stranger` (not a member, does not
        /// vote) or `none` (this node has no replica; `leader` says where its clients' commands go, and most other fields say nothing).
        package var role: String
        /// The leader, as far as this replica knows.
        package var leader: String?
        package var preferredLeader: String?
        package var promised: Ballot
        package var chosenUpTo: UInt64
        package var appliedUpTo: UInt64
        /// The last slot for which this replica has an entry.
        package var lastSlot: UInt64
        /// The latest hash of the whole table. All replicas compute one at the same slots, for comparison. Nil until the first such slot
        /// after the node's start.
        package var tableHash: TableHash?
        /// Set while the replicas' tables differ, and no majority agrees. An operator has to say which is right (`decree trust`).
        package var dispute: Dispute?
        package var incarnation: String
        /// How many times this incarnation has been started.
        package var boot: UInt64
        /// The number of the configuration in force; 0 before the group is bootstrapped.
        package var configuration: UInt64
        package var voters: [String]
        /// The nodes that still have to make contact before the group is bootstrapped.
        package var waitingFor: [String]
        package var holdsLease: Bool
        package var isHandingOver: Bool
        /// Whether the group is idle, and relies on node-level heartbeats. Nil without a replica, or if the node runs release 0.1.0.
        package var isQuiescent: Bool?
        /// An upper bound on how stale this replica's table is. Nil if no bound is known.
        package var stalenessMilliseconds: Double?
        /// The voters and learners of the configuration in force.
        package var members: [GroupMember]?
        /// True while a membership change has not fully taken effect. A majority of the previous configuration is then still needed too.
        package var isConfigurationPending: Bool?
        /// The log is compacted up to this slot, or soon will be.
        package var compactedUpTo: UInt64?
        /// False if this node's disk has less free space than its reserve.
        package var hasRoom: Bool?
        /// Set while this replica waits for a peer's snapshot, or receives it.
        package var fetching: Fetching?
        /// The newest snapshot that this replica has reported since the process started.
        package var snapshot: Snapshot?
        /// Set if making or receiving a snapshot failed for lack of disk space in the last 30 s: how much space was missing.
        package var snapshotLacks: Shortage?
        /// Filled in by the leader: the progress of the other replicas.
        package var followers: [Follower]
        /// The feature level that all replicas of the shard support together; nil from release 0.1.0, where it is 1.
        package var featureLevel: UInt16?
        /// α: a change of members takes effect this many slots later.
        package var alpha: Int?
        /// The nodes on which the cluster file places the shard's replicas. Nil from releases that always have a replica on every node.
        package var nodes: [String]?
        /// The size of the replica's files, as of the last scan.
        package var fileBytes: UInt64?
        /// True if the group no longer needs this replica, so that its files can be deleted.
        package var isDispensable: Bool?
        /// Set if this directory was rolled back to an older copy, and so does not vote. It says which node detected that, and what to do.
        package var olderCopy: String?
        /// The key ranges that are moving, or have moved, to other shards. Only the leader reports them.
        package var keyMoves: [KeyMove]?
        /// True if this replica votes and keeps the log, and has no keys. Nil otherwise.
        package var isWitness: Bool?
        /// How many cross-shard transactions have waited here for their decision for over a second. `undecided` lists the oldest of them.
        /// Both fields are nil if there are none.
        package var undecidedCount: Int?
        package var undecided: [Transaction]?
        /// Distinguishes this group from one that a restore created. Nil before the bootstrap, and before release 0.3.0.
        package var genesis: String?
        /// How far the shard's clock, by which keys expire, is ahead of this node's wall clock. Nil unless the replica's table is recent.
        package var clockLeadMilliseconds: Int64?
        /// The number of keys in all databases of this replica's table. `tableBytes` is the size of its file.
        package var keyCount: UInt64?
        package var tableBytes: UInt64?
        /// Describes another program that keeps this replica from writing its files.
        package var stall: String?
        /// Describes another program whose open transaction makes a write-ahead log grow.
        package var longReader: String?
        /// True while the replica has yet to open after the start, or is closed to check or rebuild its table.
        package var isCheckingTable: Bool?
        /// The progress of that check. Nil while it is queued, and before release 0.7.0.
        package var checkProgress: String?
        /// Why the replica stays closed, and what to do. Nil before release 0.7.0.
        package var stoppedByDamage: String?
        /// Whether the last membership change has taken effect and is durable, so that it survives a restart. Nil before release 0.4.0.
        package var isConfigurationStored: Bool?
        /// Set while the disk is slow: how long a sync of the ledger takes.
        package var slowSyncMilliseconds: Int?
        /// Set while the ledger stalls: how long a sync has been outstanding.
        package var unsyncedMilliseconds: Int?
        /// Set while the table stalls: how long an entry or a read has been outstanding without progress.
        package var tableStallMilliseconds: Int?
        /// `lease`, `quorum` or `everywhere`, as this node uses it for the shard. Nil before release 0.4.0.
        package var reads: String?
        /// Whether this follower answers linearizable reads. Nil without a replica, and before release 0.4.0.
        package var holdsReadLease: Bool?
        /// Filled in by the leader: the followers to which it granted read leases. Writes wait for them. Nil if there are none.
        package var readLeaseHolders: [String]?
        /// How many reads of this node's clients have gone to a leader on another node since the replica started.
        package var forwardedReadCount: Int?
        /// Why the group's bootstrap can't finish without an operator. Nil if nothing blocks it.
        package var bootstrapObstacle: String?
        /// Set while the leader keeps changing: the number of elections in the last two minutes.
        package var recentElections: Int?
        /// Set while the replica has backed off: how many times longer than usual it waits for its peers.
        package var timeoutFactor: Int?
        /// How long this leader still delays its handover to the preferred leader. Nil unless the leader has backed off.
        package var handoverDelaySeconds: Int?
        /// The name of the follower for which this leader is slowing writes down, so that it can catch up.
        package var slowsWritesFor: String?
        /// How long the leader of a shard that started empty has waited to learn its key range. 0 at a follower, and nil once it is known.
        package var rangeWaitMilliseconds: Int?
        /// The source shard of a split or merge whose keys should come to this shard, while no shard serves them. Only the leader sets it.
        package var awaitsKeysFrom: String?
    }

    package struct Transaction: Codable, Hashable, Sendable {
        package var id: String
        package var participants: [String]
        /// The participating shards that do not answer. Only the leader reports them.
        package var waitingFor: [String]
        /// The first few keys that the transaction has locked in this shard, quoted.
        package var keys: [String]
        package var ageSeconds: Int
    }

    package struct KeyMove: Codable, Hashable, Sendable {
        /// The shard that gets the keys.
        package var shard: String
        /// The stage of the move: `copying`, `handingOver`, `handedOver`, `finished` or `calledOff`.
        package var stage: String
        /// How many keys this leader has copied.
        package var copiedCount: Int
        /// True if the move is a merge, in which the shard gives all its keys away.
        package var isMerge: Bool?
        /// True while a merging shard still has a record of a cross-shard transaction.
        package var hasParts: Bool?

        package static let finished = "finished"

        package var isOver: Bool { stage == Self.finished || stage == "calledOff" }
    }

    package struct GroupMember: Codable, Hashable, Sendable {
        package var node: String
        package var incarnation: String
        /// Whether the member votes. A learner does not.
        package var isVoter: Bool

        package var isWitness: Bool { UInt64(incarnation, radix: 16).map { Incarnation(rawValue: $0).isWitness } ?? false }
    }

    package struct Fetching: Codable, Hashable, Sendable {
        /// The node that sends the snapshot; nil while none has answered.
        package var source: String?
        package var slot: UInt64
        package var storedBytes: UInt64
        /// The snapshot's size, or 0 while it is not known.
        package var byteCount: UInt64
    }

    package struct Shortage: Codable, Hashable, Sendable {
        package var bytes: UInt64
        package var inodes: UInt64
    }

    package struct Snapshot: Codable, Hashable, Sendable {
        package var slot: UInt64
        package var byteCount: UInt64
        /// The hash, as 16 hexadecimal digits.
        package var hash: String
    }

    package struct TableHash: Codable, Hashable, Sendable {
        package var slot: UInt64
        /// The hash, as 16 hexadecimal digits.
        package var hash: String
    }

    package struct Dispute: Codable, Hashable, Sendable {
        package var slot: UInt64
        package var tables: [Table]

        package struct Table: Codable, Hashable, Sendable {
            package var node: String
            /// The hash, as 16 hexadecimal digits.
            package var hash: String
        }
    }

    package struct Follower: Codable, Hashable, Sendable {
        package var node: String
        package var acknowledgedUpTo: UInt64
        package var appliedUpTo: UInt64
        /// The number of chosen slots that the follower has not acknowledged.
        package var lag: UInt64
        /// How long the follower has lacked a slot that the leader has applied. Nil until it has answered, and before release 0.8.0.
        package var lagMilliseconds: Int?
    }

    /// The connection to another node. Messages are counted since the start.
    package struct Peer: Codable, Hashable, Sendable {
        package var node: String
        /// `udp`, `tcp` (UDP does not get through, or is turned off) or `down`.
        package var path: String
        package var isConnected: Bool
        package var sentByDatagram: UInt64
        package var receivedByDatagram: UInt64
        package var sentByStream: UInt64
        package var receivedByStream: UInt64
        package var queuedBytes: Int
        /// The version of the protocol between nodes that is used with this peer.
        package var protocolVersion: UInt8?
        /// Whether datagrams from the peer have arrived in the last seconds. Nil if the cluster file allows only TCP. This field and the
        /// next three are also nil from release 0.1.0.
        package var hearsByUDP: Bool?
        /// Whether the peer has answered a datagram.
        package var reachesByUDP: Bool?
        /// Whether anything arrives on the connection that the peer opened.
        package var hearsByTCP: Bool?
        /// Whether the peer answers on the connection that this node opened.
        package var reachesByTCP: Bool?
    }

    /// Totals for all peers since the start.
    package struct Transport: Codable, Hashable, Sendable {
        package var datagramsSent: UInt64
        package var datagramsReceived: UInt64
        package var datagramBytesSent: UInt64
        package var datagramBytesReceived: UInt64
        package var streamFramesSent: UInt64
        package var streamFramesReceived: UInt64
        package var streamBytesSent: UInt64
        package var streamBytesReceived: UInt64
        /// The counts of received messages that were rejected, by reason.
        package var dropped: [String: UInt64]
        package var queueDropped: UInt64
        package var oversizeDropped: UInt64
        package var reconnects: UInt64
        package var sendErrors: UInt64
    }
}

extension StatusDocument.Shard {
    /// The value of `role` if the node has no replica of the shard.
    package static let noReplicaRole = "none"

    package var hasReplica: Bool { role != Self.noReplicaRole }
    package var hasKeys: Bool { hasReplica && isWitness != true }

    /// Whether `node` has lost its replica of this group: its current `replica` is bootstrapping, and the group lists an earlier one.
    func hasLostMember(on node: String, to replica: StatusDocument.Shard) -> Bool {
        replica.role == "unborn" && members?.contains { $0.node == node && $0.incarnation != replica.incarnation } == true
    }
    /// Whether the ledger stalls because of the disk itself. A stall that a reader or a full disk causes is reported separately.
    package var isDiskHung: Bool { unsyncedMilliseconds != nil && stall == nil && hasRoom != false }
    package var isTableStuck: Bool { tableStallMilliseconds != nil && unsyncedMilliseconds == nil && stall == nil && hasRoom != false }
    package var hasSlowDisk: Bool { isDiskHung || slowSyncMilliseconds != nil }
}
