import DecreeCommands
import DecreePaxos
import DecreeRandomness
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeWire
import NIOCore

let one = NodeID(rawValue: 1)
let two = NodeID(rawValue: 2)

func cluster(
    _ name: String = "test", nodes: [String] = ["alpha", "beta", "gamma"], shards: [String] = []
) -> ClusterDescription {
    let address = Address(host: "127.0.0.1", port: 1)
    let described = nodes.enumerated().map { index, name in
        NodeDescription(id: NodeID(rawValue: UInt16(index + 1)), name: name, datacenter: name, peer: address, client: address, http: nil)
    }
    let parts = shards.map { line in
        let words = line.split(separator: ": ").map(String.init)
        let bounds = words[1].split(separator: ".")
        let keys = KeyRange(lower: Array(bounds[0].utf8), upper: Array(bounds[1].utf8), text: words[1])
        return ShardDescription(id: ShardID(name: words[0]), name: words[0], keys: keys, preferredLeader: nil)
    }
    return ClusterDescription(name: name, nodes: described, shards: parts, settings: ClusterSettings())
}

/// Creates messages of every kind, with random contents.
struct MessageMaker {
    var generator: SplitMix64
    /// Version 3 leaves out which feature level a sender supports.
    let version: UInt8

    init(seed: UInt64, version: UInt8 = WireVersion.first) {
        generator = SplitMix64(seed: seed)
        self.version = version
    }

    mutating func level() -> FeatureLevel { version > WireVersion.first ? FeatureLevel(rawValue: UInt16(count(9))) : .floor }

    mutating func number() -> UInt64 { UInt64.random(in: 0...(1 << 60), using: &generator) >> UInt64.random(in: 0..<60, using: &generator) }
    mutating func count(_ limit: Int) -> Int { Int.random(in: 0...limit, using: &generator) }
    mutating func coin() -> Bool { Bool.random(using: &generator) }
    mutating func word() -> UInt64 { generator.next() }
    mutating func slot() -> Slot { Slot(number()) }
    mutating func node() -> NodeID { NodeID(rawValue: UInt16.random(in: 0...9, using: &generator)) }
    mutating func ballot() -> Ballot { Ballot(round: number(), node: node()) }
    mutating func instant() -> Instant { Instant(nanoseconds: Int64(number())) }
    mutating func acknowledgement() -> Acknowledgement { Acknowledgement(ballot: ballot(), upTo: slot()) }
    mutating func bytes(_ limit: Int) -> [UInt8] {
        let length = count(limit)
        return (0..<length).map { _ in UInt8.random(in: 0...255, using: &generator) }
    }

    mutating func members() -> [Configuration.Member] {
        let size = count(4)
        return (0..<size).map {
            Configuration.Member(node: NodeID(rawValue: UInt16($0 * 3)), incarnation: Incarnation(rawValue: word()), isVoter: coin())
        }
    }

    mutating func entry(ballot: Ballot) -> Entry {
        let content: Entry.Content =
            switch count(3) {
            case 0: .noOperation
            case 1: .configuration(Configuration(number: word(), members: members()))
            case 2: .settings(ReplicatedSettings(level: .newest, alpha: 1 + count(9999)))
            default: .command(bytes(40))
            }
        return Entry(ballot: ballot, stamp: Stamp(rawValue: number()), content: content)
    }

    mutating func entries(ballot fixed: Ballot? = nil) -> [Entry] {
        let size = count(5)
        return (0..<size).map { _ in entry(ballot: fixed ?? ballot()) }
    }

    mutating func slotted() -> [SlottedEntry] {
        let start = number() >> 1
        return entries().enumerated().map { SlottedEntry(slot: Slot(start + UInt64($0) * 7), entry: $1) }
    }

    /// Version 3 has no such field.
    mutating func rememberedVotes() -> RememberedVotes? {
        version > 3 ? RememberedVotes(promised: ballot(), acknowledgement: acknowledgement()) : nil
    }

    /// One message of each kind.
    mutating func messages() -> [Message] {
        let proposed = ballot()
        let chosen = slot()
        let stage = Stage(rawValue: UInt8(count(3))) ?? .bootstrapped
        let lease = TimeSpan(nanoseconds: Int64(number() % 3_600_000_000_000))
        return [
            .introduction(
                Introduction(
                    stage: stage, members: members(), origin: BootstrapOrigin(slot: slot(), hash: word()), supportedLevel: level(),
                    rememberedVotes: rememberedVotes(), wantsAnswer: coin())),
            .preVote(PreVote(ballot: ballot(), chosenUpTo: slot())),
            .preVoteReply(PreVoteReply(ballot: ballot(), isGranted: coin(), promised: ballot())),
            .prepare(
                Prepare(
                    ballot: ballot(), from: slot(), releasedBallot: coin() ? ballot() : nil,
                    received: version > 3 && coin() ? UInt16(count(4)) : nil)),
            .promise(
                Promise(ballot: ballot(), chosenUpTo: slot(), part: UInt16(count(4)), parts: UInt16(5 + count(4)), entries: slotted())),
            .rejection(Rejection(ballot: ballot(), promised: ballot())),
            .accept(
                Accept(ballot: proposed, ballotFirstSlot: slot(), chosenUpTo: slot(), first: slot(), entries: entries(ballot: proposed))),
            .accepted(Accepted(acknowledgement: acknowledgement(), hasGap: coin())),
            .heartbeat(
                Heartbeat(
                    ballot: ballot(), ballotFirstSlot: slot(), chosenUpTo: chosen, sentAt: instant(), lease: lease,
                    lastAcknowledged: acknowledgement(), echoedProbe: coin() ? instant() : nil,
                    quiescenceOffer: version > 3 && coin() ? HeartbeatGroupID(process: word(), number: UInt16(count(1023))) : nil,
                    storedByAllUpTo: version > 3 && coin() ? slot() : nil, horizon: version > 3 ? chosen.advanced(by: count(4096)) : .none)),
            .heartbeatReply(
                HeartbeatReply(
                    ballot: ballot(), sentAt: instant(), acknowledgement: acknowledgement(), chosenUpTo: slot(), appliedUpTo: slot(),
                    probe: instant(), hasFreeSpace: coin(), supportedLevel: level(), connectedVoterCount: version > 3 ? UInt8(count(9)) : 0,
                    isQuiescent: version > 3 && coin(), storedUpTo: version > 3 && coin() ? slot() : nil,
                    syncTime: version > 3 ? .milliseconds(Int64(count(9000))) : nil, withholdsGrant: coin())),
            .fetch(Fetch(from: slot(), through: slot(), messageCount: version > 3 ? UInt16(count(9)) : 1)),
            .chosenEntries(
                ChosenEntries(
                    first: slot(), entries: entries(), chosenUpTo: slot(), compactedUpTo: slot(), hasMoreMessages: version > 3 && coin())),
            .handover(Handover(ballot: ballot())),
            .mark(Mark(ballot: ballot(), upTo: slot(), leaseHolders: members().map(\.node))),
            .readGrant(ReadGrant(ballot: ballot(), probe: instant(), lease: lease, requiredSlot: slot())),
        ]
    }

    mutating func identity(_ node: NodeID) -> ReplicaIdentity {
        ReplicaIdentity(node: node, incarnation: Incarnation(rawValue: word()), boot: Boot(rawValue: word()))
    }

    mutating func services() -> [ServiceMessage] {
        let session = SessionID(rawValue: word())
        let outcomes: [Outcome] = [
            .done, .set(isApplied: coin(), previous: coin() ? bytes(9) : nil), .value(bytes(20)), .values([bytes(3), nil]),
            .integer(Int64(bitPattern: word())), .page(next: word(), keys: [bytes(5)]), .type("string"), .failed(.overflow),
        ]
        return outcomes.map { .outcome(session: session, sequence: word(), $0) } + [
            .propose(session: session, sequence: word(), previous: word(), command: bytes(50)),
            .refused(session: session, sequence: word(), .notLeader(two.rawValue)),
            .refused(session: session, sequence: word(), .notLeader(nil)),
            .query(
                token: word(), .get(key: bytes(9)), connection: version > 3 ? word() : nil,
                vote: version > 5 && coin() ? QueryVote(ballotRound: number(), incarnation: word()) : nil),
            .query(token: word(), .scan(after: word(), count: 3, pattern: nil)),
            .answer(token: word(), .value(nil)), .answerTooLarge(token: word(), byteCount: number()),
            .queryRefused(token: word(), .busy), .queryRefused(token: word(), .diskFull), .snapshotUnavailable, .snapshotInProgress,
            .tableHash(slot: number(), hash: word(), isCopy: coin() && version > WireVersion.first), .rowsHashWanted(slot: number()),
            .rowsHash(slot: number(), hash: word(), isCopy: coin()), .noReplica, version > 5 ? .replicaIsOpening : .noReplica, .leads,
            .changesWanted,
            .waiting(session: session, sequence: word()), .level(level().rawValue),
            .changes(number: word(), nil), .changes(number: word(), KeyChanges(isFlushed: coin())),
            .changes(
                number: word(),
                KeyChanges([KeyChange(key: bytes(9), events: [.string("set"), .generic("expire")]), KeyChange(key: [], events: [])])),
            .snapshotWanted(SnapshotRequest(atLeast: number(), slot: number(), offset: number(), supportedLevel: level().rawValue)),
            .snapshotWanted(SnapshotRequest(atLeast: number(), slot: 0, offset: 0, supportedLevel: level().rawValue, isFromWitness: true)),
            .snapshotChunk(
                SnapshotChunk(slot: number(), byteCount: number(), hash: word(), offset: number(), bytes: bytes(40))),
        ]
    }

    mutating func processTime() -> ProcessTime { ProcessTime(process: word(), instant: instant()) }

    mutating func nodeMessages() -> [Section] {
        let heartbeat = NodeHeartbeat(
            sentAt: processTime(), lease: .milliseconds(Int64(count(999))), groups: GroupBitSet(bytes: bytes(9)),
            echoedProbe: coin() ? processTime() : nil,
            withoutLease: version > 5 && coin()
                ? GroupsWithoutLease(groups: GroupBitSet(bytes: bytes(9)), echoedProbe: coin() ? processTime() : nil) : nil)
        let reply = NodeHeartbeatReply(sentAt: processTime(), groups: GroupBitSet(bytes: bytes(9)), probe: processTime())
        let round = RoundID(number: number(), sentAt: processTime())
        let votes = (0..<count(4)).map { _ in
            ShardVote(
                shard: ShardID(rawValue: UInt32(truncatingIfNeeded: word())),
                vote: coin() ? ReadVote(ballot: ballot(), incarnation: Incarnation(rawValue: word())) : nil)
        }
        return [
            .node(.heartbeat(heartbeat)), .node(.reply(reply)), .node(.round(.request(round, shards: votes.map(\.shard)))),
            .node(.round(.reply(round, votes: votes))),
        ]
    }

    /// At least one section of every kind, from node 1 to node 2.
    mutating func sections() -> [Section] {
        let shard = ShardID(rawValue: UInt32(truncatingIfNeeded: word()))
        let envelopes = messages().map {
            Section.envelope(Envelope(from: identity(one), to: identity(two), configuration: number(), message: $0), shard)
        }
        let hello = Hello(
            newestVersion: UInt8(1 + count(9)), supportedLevel: level(), cluster: word(), shards: word(),
            name: UInt32(truncatingIfNeeded: word()), mapEpoch: coin() ? word() : 0, mapIdentity: coin() ? word() : 0,
            mapGenesis: coin() ? word() : 0)
        let links: [LinkMessage] = [
            .greeting, .probe(number: word(), hello: nil, padding: count(30)), .probe(number: word(), hello: hello, padding: count(30)),
            .echo(number: word()),
        ]
        let publication = Publication(channel: bytes(9), payload: bytes(40), isSharded: coin())
        return envelopes + services().map { .service($0, shard) } + links.map { .link($0) } + nodeMessages()
            + [Broadcast.published(publication), .script(bytes(40)), .scriptsFlushed, .scriptsKilled, .pubSub(publication.payload)].map {
                .broadcast($0)
            }
    }
}

extension FrameCodec {
    func frame(of sections: [Section], to receiver: NodeID = two) -> ByteBuffer {
        var buffer = ByteBuffer()
        let frame = openFrame(to: receiver, in: &buffer)
        for section in sections {
            switch section {
            case .envelope(let envelope, let shard): buffer.writeSection(envelope, shard: shard, version: frame.version)
            case .service(let body, let shard): buffer.writeSection(body, shard: shard, version: frame.version)
            case .node(let message): buffer.writeSection(message, version: frame.version)
            case .link(let message): buffer.writeSection(message)
            case .broadcast(let message): buffer.writeSection(message)
            }
        }
        closeFrame(frame, in: &buffer)
        return buffer
    }

    func sections(in datagram: ByteBuffer) throws(WireError) -> [Section] {
        var frame = try frame(datagram: datagram)
        var sections: [Section] = []
        while let section = try frame.nextSection() { sections.append(section) }
        return sections
    }
}
