import Commands
import DequeModule
import Paxos
import Replica
import Rows
import ShardState
import Sharding

/// Orders a coordinator's writes by their keys. So they keep the order of their pipelines, and do not conflict with each other. Those that have
/// waited for the same keys go together, as one transaction.
final class KeyLines {
    final class Write {
        let mutation: Mutation
        let keys: [Key]
        let arrivedAt: Instant
        let completion: (ServiceReply) -> Void
        /// Nil if it has to go alone: it has conditions, or its answer may be too long. So does one that reads in one shard what it needs in
        /// another. Its effects may be of any size, and a common run would report only the last change of each key. Neither holds for the pop
        /// of one element.
        fileprivate var kind: Kind?

        init(_ mutation: Mutation, _ layout: ShardLayout, arrivedAt: Instant, completion: @escaping (ServiceReply) -> Void) {
            (self.mutation, self.arrivedAt, self.completion) = (mutation, arrivedAt, completion)
            var seen: Set<Key> = []
            keys = mutation.keys.all.filter { seen.insert($0).inserted }
            let isPlain: Bool =
                Command.mutation(mutation).asTransaction.map {
                    $0.conditions.isEmpty && $0.commands.allSatisfy { $0.operation?.hasShortAnswer ?? false }
                        && ShardParts($0, layout) != nil
                }
                ?? false
            let needsRoom: Bool = Command.mutation(mutation).asTransaction?.writes.contains { !$0.onlyRemoves } ?? true
            let isPop: Bool = (Command.mutation(mutation).operation as? any PopOperation)?.mayAnswerManyElements == false
            guard isPop || isPlain && !mutation.isFlush else { return }
            kind = Kind(shards: Set(keys.map(layout.cluster.ordinal)), needsRoom: needsRoom, isPop: isPop)
        }

        fileprivate var commands: [Command] { Command.mutation(mutation).asTransaction?.commands ?? [] }
    }

    /// Writes of one kind fail for the same reasons.
    fileprivate struct Kind: Equatable {
        let shards: Set<Int?>
        let needsRoom: Bool
        let isPop: Bool
    }

    final class Batch {
        fileprivate var writes: [Write] = []

        var command: Command {
            .mutation(
                writes.count == 1 ? writes[0].mutation : .transaction(Transaction(conditions: [], commands: writes.flatMap(\.commands))))
        }
    }

    private static let batchBytesMax: Int = 64 << 10

    var start: (Batch) -> Void = { _ in }
    private var owners: [Key: Batch] = [:]
    private var lines: [Key: Deque<Write>] = [:]
    /// A batch may finish while it is started. This queue keeps the stack flat.
    private var ready: Deque<Batch> = []
    private var isStarting: Bool = false

    func add(_ write: Write) {
        for key in write.keys { lines[key, default: []].append(write) }
        admit(write)
        startReady()
    }

    /// Writes that have waited for it since before `moment` get its failure too.
    func finish(_ batch: Batch, with reply: ServiceReply, refusingBefore moment: Instant?) {
        let keys: [Key] = batch.writes.flatMap(\.keys)
        for key in keys { owners[key] = nil }
        if batch.writes.count > 1, reply.isTooLarge { separate(exchange(&batch.writes, with: [])) }
        var (free, refused): ([Key], [Write]) = (keys.reversed(), [])
        while let key = free.popLast() {
            guard let next = lines[key]?.first else { continue }
            if let moment, next.arrivedAt < moment, isNext(next, in: nil) {
                leaveLines(next)
                refused.append(next)
                free += next.keys
            } else {
                admit(next)
            }
        }
        answer(batch, reply)
        for write in refused { write.completion(.failed(.unavailable("a shard of these keys does not answer: nothing happened"))) }
        startReady()
    }

    /// They go again, each alone.
    private func separate(_ writes: [Write]) {
        for write in writes.reversed() {
            write.kind = nil
            for key in write.keys { lines[key, default: []].prepend(write) }
        }
    }

    private func answer(_ batch: Batch, _ reply: ServiceReply) {
        guard batch.writes.count > 1, case .outcome(.transaction(let all?)) = reply else {
            for write in batch.writes { write.completion(reply) }
            return
        }
        var rest: ArraySlice<Outcome> = all[...]
        for write in batch.writes {
            let own: [Outcome] = Array(rest.prefix(write.commands.count))
            rest = rest.dropFirst(own.count)
            write.completion(.outcome(Command.mutation(write.mutation).outcome(ofParts: own)))
        }
    }

    private func isNext(_ write: Write, in batch: Batch?) -> Bool {
        write.keys.allSatisfy { lines[$0]?.first === write && (owners[$0] == nil || owners[$0] === batch) }
    }

    private func admit(_ first: Write) {
        guard isNext(first, in: nil) else { return }
        let batch: Batch = Batch()
        var (next, byteCount): (Write?, Int) = (first, 0)
        while let write = next {
            leaveLines(write)
            for key in write.keys { owners[key] = batch }
            batch.writes.append(write)
            byteCount += write.mutation.byteCount
            next = write.keys.lazy.compactMap { self.lines[$0]?.first }.first {
                $0.kind != nil && $0.kind == first.kind && byteCount + $0.mutation.byteCount <= Self.batchBytesMax && isNext($0, in: batch)
            }
        }
        ready.append(batch)
    }

    private func leaveLines(_ write: Write) {
        for key in write.keys {
            lines[key]?.removeFirst()
            if lines[key]?.isEmpty == true { lines[key] = nil }
        }
    }

    private func startReady() {
        guard !exchange(&isStarting, with: true) else { return }
        while let batch = ready.popFirst() { start(batch) }
        isStarting = false
    }
}
