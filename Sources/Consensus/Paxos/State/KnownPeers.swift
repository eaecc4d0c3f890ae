/// The incarnation and boot under which this replica addresses each peer, and what it remembers of them for the `Handshake`.
struct KnownPeers: Hashable, Sendable {
    struct Peer: Hashable, Sendable {
        let node: NodeID
        var incarnation = Incarnation.unknown
        /// The peer's process (boot) that messages are addressed to. The ledger has stored it, unless it has no random part.
        var boot = Boot.unknown
        /// A newer boot of the peer, which the ledger is still storing. `unknown` if there is none.
        var pendingBoot = Boot.unknown
        var hasAnsweredHandshake = false
        /// The highest ballot that this replica has promised to this incarnation of the peer.
        var promised = Ballot.zero
        /// The newest acknowledgement received from this incarnation.
        var acknowledgement = Acknowledgement.none
    }

    /// A non-member that has introduced itself. A membership change may add it.
    struct Newcomer: Hashable, Sendable {
        let memberID: MemberID
        let level: FeatureLevel
    }

    private let ownNode: NodeID
    private(set) var peerList: [Peer] = []
    /// For each node, the non-member that last introduced itself from there. Ascending by node.
    private var newcomers: [Newcomer] = []
    /// A configuration that a peer has reported, newer than any known here to be chosen. This replica fetches from its members, but counts
    /// none of their votes.
    private(set) var newerConfiguration: Configuration?

    init(of ownNode: NodeID, nodes: [NodeID], remembering memories: [StoredPeerRecord]) {
        self.ownNode = ownNode
        addPeers(nodes)
        for memory in memories {
            guard let index = index(of: memory.replica.node) else { continue }
            setIdentity(memory.replica, at: index)
            peerList[index].promised = memory.promised
        }
    }

    subscript(node: NodeID) -> Peer? { peerList.first { $0.node == node } }

    var haveAllAnsweredHandshake: Bool { peerList.allSatisfy(\.hasAnsweredHandshake) }

    func newcomer(at node: NodeID) -> Newcomer? { newcomers.first { $0.memberID.node == node } }

    func rememberedVotes(of node: NodeID) -> RememberedVotes {
        self[node].map { RememberedVotes(promised: $0.promised, acknowledgement: $0.acknowledgement) } ?? .nothing
    }

    // MARK: Membership

    mutating func addPeers(_ nodes: [NodeID]) {
        for node in nodes where node != ownNode && self[node] == nil {
            peerList.insert(Peer(node: node), at: peerList.firstIndex { $0.node > node } ?? peerList.count)
        }
    }

    /// Adds the members of a chosen configuration. Messages are addressed to the incarnations in the newest known configuration.
    mutating func addPeers(_ configuration: Configuration) {
        if let newer = newerConfiguration, newer.number <= configuration.number { newerConfiguration = nil }
        addPeers(configuration.members.map(\.node))
        switchToIncarnations((newerConfiguration ?? configuration).members)
    }

    mutating func addPeers(newer configuration: Configuration) {
        guard configuration.number > newerConfiguration?.number ?? 0 else { return }
        addPeers(configuration)
        newerConfiguration = configuration
    }

    mutating func removeAll(except nodes: [NodeID]) {
        let kept = nodes + (newerConfiguration?.members.map(\.node) ?? [])
        peerList.removeAll { !kept.contains($0.node) }
    }

    mutating func record(newcomer replica: ReplicaIdentity, supporting level: FeatureLevel) {
        newcomers.removeAll { $0.memberID.node == replica.node }
        newcomers.append(Newcomer(memberID: replica.memberID, level: level))
        newcomers.sort { $0.memberID.node < $1.memberID.node }
    }

    private mutating func switchToIncarnations(_ members: [Configuration.Member]) {
        for member in members {
            newcomers.removeAll { $0.memberID == member.memberID }
            guard let index = index(of: member.node), peerList[index].incarnation != .unknown,
                peerList[index].incarnation != member.incarnation
            else { continue }
            peerList[index] = Peer(node: member.node, incarnation: member.incarnation)
        }
    }

    // MARK: Starts

    /// Returns whether to accept a message from this process of the peer: it must be the remembered boot. If neither boot has a random
    /// part, a newer one is accepted too, and remembered.
    mutating func acceptSenderBoot(_ sender: ReplicaIdentity) -> Bool {
        guard let index = index(of: sender.node) else { return false }
        let isSameIncarnation = peerList[index].incarnation == sender.incarnation
        if sender.boot.hasRandomPart || peerList[index].boot.hasRandomPart {
            return isSameIncarnation && peerList[index].boot == sender.boot
        }
        if isSameIncarnation, sender.boot < peerList[index].boot { return false }
        setIdentity(sender, at: index)
        return true
    }

    /// Returns what the ledger has to store before messages are addressed to this boot. Nil if it is being stored already.
    mutating func beginStoringBoot(_ replica: ReplicaIdentity) -> StoredPeerRecord? {
        guard let index = index(of: replica.node), peerList[index].pendingBoot != replica.boot else { return nil }
        peerList[index].pendingBoot = replica.boot
        return StoredPeerRecord(
            replica: replica, promised: peerList[index].incarnation == replica.incarnation ? peerList[index].promised : .zero)
    }

    /// Switches to the peer's newly durable boot. Returns false if the peer has restarted or was replaced since the write was issued.
    mutating func finishStoringBoot(_ replica: ReplicaIdentity) -> Bool {
        guard let index = index(of: replica.node), peerList[index].pendingBoot == replica.boot else { return false }
        peerList[index].pendingBoot = .unknown
        setIdentity(replica, at: index)
        return true
    }

    mutating func recordHandshakeAnswer(_ node: NodeID) {
        if let index = index(of: node), !peerList[index].hasAnsweredHandshake { peerList[index].hasAnsweredHandshake = true }
    }

    /// Records that this replica has promised the member's ballot, and returns the record that the ledger has to store. Nil if nothing is
    /// to be stored: the member was replaced, its boot has no random part, or an equal or higher ballot is recorded already.
    mutating func record(promised ballot: Ballot, of memberID: MemberID) -> StoredPeerRecord? {
        guard let index = index(of: memberID), ballot > peerList[index].promised else { return nil }
        peerList[index].promised = ballot
        let boot = peerList[index].pendingBoot == .unknown ? peerList[index].boot : peerList[index].pendingBoot
        let replica = ReplicaIdentity(node: memberID.node, incarnation: memberID.incarnation, boot: boot)
        return boot.hasRandomPart ? StoredPeerRecord(replica: replica, promised: ballot) : nil
    }

    mutating func record(_ message: Acknowledgement, of memberID: MemberID) {
        guard let index = index(of: memberID) else { return }
        let known = peerList[index].acknowledgement
        if (message.ballot, message.upTo) > (known.ballot, known.upTo) { peerList[index].acknowledgement = message }
    }

    private func index(of node: NodeID) -> Int? { peerList.firstIndex { $0.node == node } }
    private func index(of memberID: MemberID) -> Int? {
        peerList.firstIndex { $0.node == memberID.node && $0.incarnation == memberID.incarnation }
    }

    private mutating func setIdentity(_ replica: ReplicaIdentity, at index: Int) {
        if peerList[index].incarnation != replica.incarnation {
            peerList[index].promised = .zero
            peerList[index].acknowledgement = .none
        }
        peerList[index].incarnation = replica.incarnation
        peerList[index].boot = replica.boot
    }
}
