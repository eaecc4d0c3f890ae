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
    /// Ascending by key range.
    package var shards: [Shard]
    /// Every other node.
    package var peers: [Peer]
    package var transport: Transport
    /// Nil from release 0.1.0.
    package var map: Map?
    /// How long ago the last write was acknowledged that the newest backup surely has. Nil if this node knows of no backup.
    package var backupAgeSeconds: Int64?
    /// How often this process has closed a replica, to check its table or to make it again.
    package var tableFailures: Int?
    /// Nil without TLS.
    package var certificate: Certificate?
    /// True with `replace: automatic`. Nil otherwise.
    package var replacesAutomatically: Bool?

    /// Negative once it has expired.
    package struct Certificate: Codable, Hashable, Sendable {
        package var expiresInSeconds: Int64
        package var authorityExpiresInSeconds: Int64?
    }

    /// The cluster's map, as far as this node knows it.
    package struct Map: Codable, Hashable, Sendable {
        /// That of the node's copy. 0 without one.
        package var epoch: Int
        /// What `decree apply` has begun and not finished.
        package var change: String?
        /// Why the node does not run as the map says, and what to do.
        package var difference: String?
        package var replica: Shard?
        /// True from a `decree recover` until the next `decree apply`. Nil otherwise.
        package var isRecovered: Bool?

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
        /// As far as this replica knows.
        package var leader: String?
        package var preferredLeader: String?
        package var promised: Ballot
        package var chosenUpTo: UInt64
        package var appliedUpTo: UInt64
        /// The last slot for which this replica has an entry.
        package var lastSlot: UInt64
        /// The hash of the whole table at a slot where all replicas compute one, so that they can be compared. Nil until the first one is
        /// due after the start.
        package var tableHash: TableHash?
        /// Set while replicas' tables differ and no majority has the same. An operator has to say which is right (`decree trust`).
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
        /// Whether the node's heartbeats replace those of this group; nil from release 0.1.0, and without a replica.
        package var isQuiescent: Bool?
        /// The greatest age that this table may have; nil if nothing bounds it.
        package var stalenessMilliseconds: Double?
        /// The voters and learners of the configuration in force.
        package var members: [GroupMember]?
        /// True while an earlier configuration still governs open slots. Until then, its majority is needed too.
        package var isConfigurationPending: Bool?
        /// The log holds no slots up to here, or soon will not.
        package var compactedUpTo: UInt64?
        /// False if this node's disk has less free space than its reserve.
        package var hasRoom: Bool?
        /// Set while this replica waits for a peer's snapshot, or receives it.
        package var fetching: Fetching?
        /// The last snapshot that was made or named here since the process started.
        package var snapshot: Snapshot?
        /// Set if the disk had no room to make or receive a snapshot in the last 30 s.
        package var snapshotLacks: Shortage?
        /// Filled in by the leader: how far the other replicas have come.
        package var followers: [Follower]
        /// The feature level that all replicas of the shard support together; nil from release 0.1.0, where it is 1.
        package var featureLevel: UInt16?
        /// α: a change of members takes effect this many slots later.
        package var alpha: Int?
        /// The nodes on which the cluster file places replicas. Nil from releases that have one on each node.
        package var nodes: [String]?
        /// The size of the replica's files, as of the last scan.
        package var fileBytes: UInt64?
        /// True if the group does without this replica, so that its files can go.
        package var isDispensable: Bool?
        /// Set if this directory is an older copy of itself, which does not vote: which node remembers more, and what to do.
        package var olderCopy: String?
        /// Filled in by the leader: keys that move to other shards, or have moved.
        package var keyMoves: [KeyMove]?
        /// True if this replica votes and keeps the log, and has no keys. Nil otherwise.
        package var isWitness: Bool?
        /// How many transactions across shards have waited here for more than a second, and the oldest of them. Nil if there are none.
        package var undecidedCount: Int?
        package var undecided: [Transaction]?
        /// Tells this group from one that a restore has made. Nil before the bootstrap, and before release 0.3.0.
        package var genesis: String?
        /// How far the time by which keys expire is ahead of this node's wall clock. Nil without a recent table.
        package var clockLeadMilliseconds: Int64?
        /// The keys of all databases in this replica's table, and the size of its file.
        package var keyCount: UInt64?
        package var tableBytes: UInt64?
        /// Another program that keeps this replica from writing its files.
        package var stall: String?
        /// Another program whose open transaction makes a write-ahead log grow.
        package var longReader: String?
        /// True while the replica is closed, to check its table or to make it again.
        package var isCheckingTable: Bool?
        /// How far that check has come. Nil while it waits for its turn, and before release 0.7.0.
        package var checkProgress: String?
        /// Why the replica stays closed, and what to do. Nil before release 0.7.0.
        package var stoppedByDamage: String?
        /// Whether a restart would find the newest configuration in force. Nil before release 0.4.0.
        package var isConfigurationStored: Bool?
        /// Set while the disk is slow: how long a sync of the ledger takes.
        package var slowSyncMilliseconds: Int?
        /// Set while the ledger stalls: how long it has owed a sync.
        package var unsyncedMilliseconds: Int?
        /// Set while the table stalls: how long it has owed an entry or a read without progress.
        package var tableStallMilliseconds: Int?
        /// `lease`, `quorum` or `everywhere`, as this node's cluster file has it for the shard. Nil before release 0.4.0.
        package var reads: String?
        /// Whether this follower answers linearizable reads. Nil without a replica, and before release 0.4.0.
        package var holdsReadLease: Bool?
        /// Filled in by the leader: the followers that it has granted read leases. Writes wait for them. Nil if there are none.
        package var readLeaseHolders: [String]?
        /// How many reads of this node's clients have gone to a leader on another node since the replica started.
        package var forwardedReadCount: Int?
        /// Set if the bootstrap will not end by itself: the reason.
        package var bootstrapObstacle: String?
        /// Set while the leader keeps changing: the elections of the last two minutes.
        package var recentElections: Int?
        /// Set while the replica has backed off: how many times longer than usual it waits for its peers.
        package var timeoutFactor: Int?
        /// Set while this leader has backed off: how long it still keeps leadership from the preferred one.
        package var handoverDelaySeconds: Int?
        /// Set while this leader slows writes down: the follower that has to catch up.
        package var slowsWritesFor: String?
        /// Set while a shard that has begun empty does not know its keys: how long its leader has waited. 0 at a follower.
        package var rangeWaitMilliseconds: Int?
        /// Set by the leader while no shard serves keys that this one should get by a split or a merge: the shard that had them.
        package var awaitsKeysFrom: String?
    }

    package struct Transaction: Codable, Hashable, Sendable {
        package var id: String
        package var participants: [String]
        /// Filled in by the leader: those that do not answer.
        package var waitingFor: [String]
        /// The first keys that it locks in this shard, quoted.
        package var keys: [String]
        package var ageSeconds: Int
    }

    package struct KeyMove: Codable, Hashable, Sendable {
        /// The shard that gets the keys.
        package var shard: String
        /// `copying`, `handingOver`, `handedOver`, `finished` or `calledOff`.
        package var stage: String
        /// How many keys this leader has copied.
        package var copiedCount: Int
        /// True if the shard gives all its keys away.
        package var isMerge: Bool?
        /// True while such a shard remembers a transaction across shards.
        package var hasParts: Bool?

        package static let finished = "finished"

        package var isOver: Bool { stage == Self.finished || stage == "calledOff" }
    }

    package struct GroupMember: Codable, Hashable, Sendable {
        package var node: String
        package var incarnation: String
        /// False for a learner.
        package var isVoter: Bool

        package var isWitness: Bool { UInt64(incarnation, radix: 16).map { Incarnation(rawValue: $0).isWitness } ?? false }
    }

    package struct Fetching: Codable, Hashable, Sendable {
        /// The node that sends the snapshot; nil while none has answered.
        package var source: String?
        package var slot: UInt64
        package var storedBytes: UInt64
        /// 0 while the size is not known.
        package var byteCount: UInt64
    }

    package struct Shortage: Codable, Hashable, Sendable {
        package var bytes: UInt64
        package var inodes: UInt64
    }

    package struct Snapshot: Codable, Hashable, Sendable {
        package var slot: UInt64
        package var byteCount: UInt64
        /// 16 hexadecimal digits.
        package var hash: String
    }

    package struct TableHash: Codable, Hashable, Sendable {
        package var slot: UInt64
        /// 16 hexadecimal digits.
        package var hash: String
    }

    package struct Dispute: Codable, Hashable, Sendable {
        package var slot: UInt64
        package var tables: [Table]

        package struct Table: Codable, Hashable, Sendable {
            package var node: String
            /// 16 hexadecimal digits.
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
        /// Whether anything arrives on the connection that the peer has made.
        package var hearsByTCP: Bool?
        /// Whether the peer answers on the connection that this node has made.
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
        /// What arrived and was rejected, by reason.
        package var dropped: [String: UInt64]
        package var queueDropped: UInt64
        package var oversizeDropped: UInt64
        package var reconnects: UInt64
        package var sendErrors: UInt64
    }
}

extension StatusDocument.Shard {
    /// The role where a node has no replica of the shard.
    package static let withoutReplica = "none"

    package var hasReplica: Bool { role != Self.withoutReplica }
    /// Nil for the default.
    package var unusualReads: String? { reads == ReadMode.lease.rawValue ? nil : reads }
    package var hasKeys: Bool { hasReplica && isWitness != true }

    /// Whether the node's replica is new, and has yet to find out that this one's group has another member there.
    func hasLostMember(on node: String, to replica: StatusDocument.Shard) -> Bool {
        replica.role == "unborn" && members?.contains { $0.node == node && $0.incarnation != replica.incarnation } == true
    }
    /// A reader or a full disk also stalls the ledger. They are reported as such.
    package var isDiskHung: Bool { unsyncedMilliseconds != nil && stall == nil && hasRoom != false }
    package var isTableStuck: Bool { tableStallMilliseconds != nil && unsyncedMilliseconds == nil && stall == nil && hasRoom != false }
    package var hasSlowDisk: Bool { isDiskHung || slowSyncMilliseconds != nil }
}
