import DecreePaxos
import DecreeShardState
import DequeModule

/// Compares the tables of a shard's replicas, to detect corruption. Each replica sends its table's hash to the leader, which writes the
/// hash that a quorum agrees on to the log.
final class TableHashExchange {
    /// The most requests of peers that may wait for the table to hash its rows. Further ones are dropped, and the peers retry.
    private static let pendingHashRequestsMax: Int = 16

    private let replica: Replica
    private let table: any TablePort
    private let localClientPort: any ClientPort
    private let messageTransport: ServiceMessageRouter
    private var votes = TableHashVotes()
    /// The peers that have asked for a hash of the rows, in the order in which the table answers.
    private var peersAwaitingHash: Deque<NodeID> = []
    private(set) var newestOwnHash: TableHash?

    init(_ replica: Replica, table: any TablePort, localClientPort: any ClientPort, messageTransport: ServiceMessageRouter) {
        self.replica = replica
        self.table = table
        self.localClientPort = localClientPort
        self.messageTransport = messageTransport
    }

    var deadline: Instant { votes.deadline }
    var hashDispute: TableDispute? { replica.status.leads == nil ? nil : votes.hashDispute }

    func tick(report: (ShardProblem) -> Void) {
        if let dispute = votes.tick(at: replica.timing.now), replica.status.leads != nil { report(.tablesDifferWithoutQuorum(dispute)) }
    }

    /// Sends the table's hash to the leader, which may be this replica.
    func tableWasHashed(_ hash: TableHash) {
        guard !replica.isWitness else { return }
        newestOwnHash = hash
        guard let leader = replica.group.leader else { return }
        messageTransport.send(.tableHash(slot: hash.slot.rawValue, hash: hash.value, isCopy: hash.isFromUnverifiedSnapshot), to: leader)
    }

    func received(_ hash: TableHash, from node: NodeID, report: (ShardProblem) -> Void) {
        guard replica.group.leads != nil, let electorate = replica.votersWithTables else { return }
        let result = votes.add(hash, from: node, electorate, at: replica.timing.now)
        for node in result.nodesWithWrongHash { report(.tableDiffersFromQuorum(node, at: hash.slot)) }
        guard let agreement = result.agreedHashToPropose else { return }
        localClientPort.execute(.mutation(.compareTables(slot: agreement.slot.rawValue, hash: agreement.value)), of: .nodeInternal) { _ in }
    }

    /// Settles a disagreement on hashes, for an operator: declares the table of `node` to be the right one. The replicas whose tables
    /// differ from it discard and rebuild them.
    func declareTableCorrect(_ node: NodeID, in dispute: TableDispute, completion: @escaping (AdministrationReply) -> Void) {
        guard let hash = dispute.reportedHashes.first(where: { $0.node == node })?.hash else {
            return completion(.error("that node's table is not among those that differ"))
        }
        let slot = dispute.slot.rawValue
        localClientPort.execute(
            .mutation(dispute.hashesCoverOnlyRows ? .compareRows(slot: slot, hash: hash) : .compareTables(slot: slot, hash: hash)),
            of: .nodeInternal
        ) {
            completion($0.outcome == nil ? .busy("this could not be written; try again") : .done)
        }
    }

    /// Asks the table for the hash that its rows had at `slot`. The peer `node` needs it to verify its snapshot.
    func requestRowsHash(at slot: Slot, for node: NodeID) {
        guard !replica.isWitness, peersAwaitingHash.count < Self.pendingHashRequestsMax else { return }
        peersAwaitingHash.append(node)
        table.requestTableHash(at: slot)
    }

    func answerOldestHashRequest(_ hash: TableHash?) {
        guard let node = peersAwaitingHash.popFirst(), let hash else { return }
        messageTransport.send(.rowsHash(slot: hash.slot.rawValue, hash: hash.value, isCopy: hash.isFromUnverifiedSnapshot), to: node)
    }
}
