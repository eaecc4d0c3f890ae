internal import DequeModule
import KeyValue
package import Paxos
import Sharding

/// Requests of operators to a shard, and the comparison of its replicas' tables.
extension ShardServer {
    package func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        let name = settings.shard.name
        let tooMany = AdministrationReply.busy("\(name) is making or reading other snapshots; try again")
        switch task {
        case .makeSnapshot:
            let none = AdministrationReply.unavailable(
                "this node's replica of \(name) has no table to copy, or one that others contradict: look with decree status, and ask another node"
            )
            let isTaken = snapshots.makeSnapshot { completion($0.map(AdministrationReply.snapshot) ?? none) }
            if !isTaken { completion(tooMany) }
        case .readSnapshot(let slot, let offset):
            let gone = AdministrationReply.error("the snapshot at slot \(slot) is not kept any more: make a new one")
            let isTaken = snapshots.readSnapshot(slot: slot, offset: offset) { completion($0.map { .bytes($0.bytes) } ?? gone) }
            if !isTaken { completion(tooMany) }
        case .replace(let node): completion(change { $0.replace(node) })
        case .setMembers(let nodes): completion(change { $0.want(members: nodes) })
        case .trust(let node): trust(node, completion)
        case .giveKeys(let receiver): completion(giveKeys(to: receiver))
        }
        timing.requestIteration()
    }

    private func giveKeys(to receiver: ShardID) -> AdministrationReply {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        guard replica.status.level >= .third else {
            return .busy("not every node runs this release yet, or the shard's leader has not heard so; try again")
        }
        defer { followInterest() }
        return senders.start(receiver)
    }

    private func change(_ ask: (Replica) -> [Notice]) -> AdministrationReply {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        defer { carryOutRequests() }
        for notice in ask(replica) {
            if let refusal = notice.refusalOfChange { return refusal }
        }
        return .done
    }

    /// The node's program can't read this node's snapshot. It gets one from a node of its own release, or after its own upgrade.
    func refuseSnapshot(to node: NodeID) {
        loopback.send(.snapshotUnavailable, to: node)
        if refusedReaders.insert(node).inserted { onProblem(.tooOldForSnapshot(node)) }
    }

    func sendLogStart(atLeast slot: Slot, to witness: NodeID) {
        let isLogFull = overtakenPeers.remove(witness) != nil
        let start = replica.group.logStart(for: witness, atLeast: slot, isLogFull: isLogFull)
        loopback.send(start.map { .snapshotChunk(SnapshotChunk($0)) } ?? .snapshotUnavailable, to: witness)
    }

    // MARK: Table hashes

    /// Sends the hash to the leader, which may be this replica.
    func tell(_ hash: TableHash) {
        guard let leader = replica.group.leader else { return }
        loopback.send(.tableHash(slot: hash.slot.rawValue, hash: hash.value, isCopy: hash.isCopy), to: leader)
    }

    func vote(_ hash: TableHash, from node: NodeID) {
        guard replica.group.leads != nil, let electorate = replica.tableElectorate else { return }
        let result = hashVotes.heard(hash, from: node, electorate, at: timing.now)
        for node in result.differing { onProblem(.differs(node, at: hash.slot)) }
        guard let agreement = result.agreement else { return }
        clients.execute(.mutation(.compareTables(slot: agreement.slot.rawValue, hash: agreement.value))) { _ in }
    }

    /// An operator says which of the differing tables is right while no quorum has the same. All others are discarded and made again.
    private func trust(_ node: NodeID, _ completion: @escaping (AdministrationReply) -> Void) {
        guard let dispute = report.dispute else {
            return completion(.error("this node knows of no tables of \(settings.shard.name) that differ: look with decree status"))
        }
        guard let table = dispute.tables.first(where: { $0.node == node }) else {
            return completion(.error("that node's table is not among those that differ"))
        }
        let slot = dispute.slot.rawValue
        let verdict: Mutation = dispute.isOfRows ? .compareRows(slot: slot, hash: table.hash) : .compareTables(slot: slot, hash: table.hash)
        clients.execute(.mutation(verdict)) { reply in
            guard case .outcome = reply else { return completion(.busy("this could not be written; try again")) }
            completion(.done)
        }
    }

    /// Answers a peer that compares a snapshot. Beyond a few open questions this replica ignores new ones; the peer asks again.
    func hashRows(at slot: Slot, for node: NodeID) {
        guard !isWitness, rowsHashAskers.count < Self.rowsHashAskersMax else { return }
        rowsHashAskers.append(node)
        replica.hashRows(at: slot)
    }

    private static let rowsHashAskersMax = 16

    func tellRows(_ hash: TableHash?) {
        guard let node = rowsHashAskers.popFirst(), let hash else { return }
        loopback.send(.rowsHash(slot: hash.slot.rawValue, hash: hash.value, isCopy: hash.isCopy), to: node)
    }
}

/// A problem with tables or snapshots that an operator should know of. The group's own notices are separate.
package enum ShardProblem: Hashable, Sendable {
    /// A node's table differs from those of a quorum.
    case differs(NodeID, at: Slot)
    /// Tables differ, and no quorum says which is right.
    case disputed(TableDispute)
    /// Other replicas had other rows at the slot of a snapshot of this replica's table.
    case snapshotContradicted(Slot, byQuorum: Bool)
    case snapshotRefused(Slot, String)
    /// A node needs a snapshot, and its program can't read those of this node.
    case tooOldForSnapshot(NodeID)
}

extension SnapshotChunk {
    fileprivate init(_ start: LogStart) {
        let bytes = start.bytes
        var hash = ChecksumStream()
        hash.add(bytes)
        self.init(slot: start.slot.rawValue, byteCount: UInt64(bytes.count), hash: hash.checksum, offset: 0, bytes: bytes)
    }
}

extension Notice {
    /// Why a change of members was refused; nil for all other notices.
    fileprivate var refusalOfChange: AdministrationReply? {
        switch self {
        case .replacement(_, .refused(let refusal)), .membersWanted(_, let refusal?): AdministrationReply(refusal)
        case .replacement(_, .proposed), .membersWanted(_, nil), .changesMembers, .waitingFor, .groupBootstrapped, .isNotMember,
            .isCandidate, .leads, .steppedDown, .follows,
            .handsOver,
            .reachesMore, .raisesLevel, .promotes, .awaitsSnapshot, .snapshotInstalled, .logTooLarge, .joined, .differsInOrigin,
            .tooManyWitnesses:
            nil
        }
    }
}

extension AdministrationReply {
    fileprivate init(_ refusal: ReplacementRefusal) {
        self =
            switch refusal {
            case .doesNotLead: .busy("this node has just begun to lead, or is handing over; try again")
            case .isNoMember: .error("the node that leads can't be replaced, nor one that is in no configuration")
            case .hasNoNewcomer:
                .error(
                    "no new directory of that node has been heard of: start it with an empty one first, and see that it reaches its peers")
            case .mayBeAlive: .busy("the member that would be replaced may be alive: it has to be silent for a while; try again")
            case .isTooOld(let level):
                .error(
                    "that node runs a release that does not know this group's feature level \(level): upgrade it to \(level.release) first")
            case .changeUnderWay: .busy("another change of members, or an upgrade of the group, is under way; try again")
            case .tooManyWitnesses: .error("the witnesses alone would be a majority: the shard needs another full replica first")
            case .hasNoRoom: .busy("too many slots are open; try again")
            case .levelIsTooLow: .busy("not every node runs this release yet, or the shard's leader has not heard so; try again")
            }
    }
}
