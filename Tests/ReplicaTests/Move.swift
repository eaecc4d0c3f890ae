import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// Moves keys between two shards that are in-memory tables. Each request of the sender waits until the test runs it.
final class Move: TimingPort {
    private static let receiver = ShardID(name: "new")

    var source = ShardTable()
    var target = ShardTable()
    /// The source table before a deletion. Reads still find the deleted elements in it.
    var deleted: ReferenceTable?
    private(set) var sender: KeySender!
    private var pending: [() -> Void] = []
    var receiverLevel = FeatureLevel.floor
    /// Changes the source's answers, as damage would.
    var distort: (Query, Outcome) -> Outcome = { $1 }
    private(set) var checked: [MissingRows] = []
    var isLockedUnlessHeld = false
    var transactionsEndAt = Instant.zero
    var hasLongScript = false
    var now = Instant.zero
    /// The bandwidth of the link to the receiver. If set, each write also takes 100 ms.
    var bytesPerMillisecond: Int64?

    init(elementsPerBatch: Int = 10, electionTimeout: TimeSpan = .milliseconds(300)) throws {
        let shard = ShardDescription(id: Self.receiver, name: "new", keys: try KeyRange(text: "m*"), preferredLeader: nil)
        let access = KeyMoveOperations(
            mergeSourceShardID: nil,
            write: { [unowned self] mutation, completion in
                if case .transfer(.handOver) = mutation, now < transactionsEndAt || isLockedUnlessHeld && !sender.delaysClientWrites {
                    return pending.append { completion(.outcome(.failed(.locked))) }
                }
                pending.append { [unowned self] in completion(reply { try self.source.run(mutation) }) }
            },
            readOwnTable: { [unowned self] query, completion in
                pending.append { [unowned self] in completion(reply { try self.read(query) }) }
            },
            executeAtReceiver: { [unowned self] command, completion in
                guard case .mutation(let mutation) = command else {
                    return pending.append { [unowned self] in completion(reply { try self.readReceiver(command) }) }
                }
                guard mutation.neededLevel <= receiverLevel.rawValue else {
                    return pending.append { completion(.failed(.featureLevelNotReached(FeatureLevel(rawValue: mutation.neededLevel)))) }
                }
                if let bytesPerMillisecond { now = now + .milliseconds(100 + Int64(mutation.byteCount) / bytesPerMillisecond) }
                pending.append { [unowned self] in completion(reply { try self.target.run(mutation) }) }
            }, checkMissingRowsForDamage: { [unowned self] in checked.append($0) }, groupClockMilliseconds: { 0 },
            hasTransactionLocks: { [unowned self] _ in now < transactionsEndAt },
            isScriptWithExtraTimeRunning: { [unowned self] in hasLongScript })
        var limits = ShardLimits()
        limits.keyMoveElementsPerReadMax = elementsPerBatch
        sender = KeySender(shard, access, self, limits: limits, clientWriteDelayMax: .milliseconds(1_000), electionTimeout: electionTimeout)
    }

    var isIdle: Bool { pending.isEmpty && sender.deadline == .distantFuture }

    /// Runs pending events one at a time until `isReached`. Returns false if that takes more than `steps`.
    func run(steps: Int = 1_000, until isReached: () throws -> Bool) rethrows -> Bool {
        for _ in 0..<steps {
            if try isReached() { return true }
            if pending.isEmpty {
                now = max(now, min(sender.deadline, now + .milliseconds(1_000)))
                sender.tick()
            } else {
                pending.removeFirst()()
            }
        }
        return false
    }

    private func reply(_ outcome: () throws -> Outcome) -> ServiceReply {
        do { return .outcome(try outcome()) } catch {
            Issue.record(error)
            return .failed(.unavailable("the table failed"))
        }
    }

    private func readReceiver(_ command: Command) throws -> Outcome {
        guard case .query(let query) = command, query != .featureLevel else { return .integer(Int64(receiverLevel.rawValue)) }
        return try target.table.answer(query)
    }

    private func read(_ query: Query) throws -> Outcome {
        let outcome = distort(query, try source.table.answer(query))
        guard let deleted, case .transaction(let parts?) = outcome, case .transaction(let former?) = try deleted.answer(query) else {
            return outcome
        }
        return .transaction(zip(parts, former).map { $0 == .values([]) ? $1 : $0 })
    }

    var wallClockStamp: Stamp { .zero }
    func random() -> UInt64 { 4 }
    func scheduleEndOfIteration() {}
    func wake(at instant: Instant) {}
}
