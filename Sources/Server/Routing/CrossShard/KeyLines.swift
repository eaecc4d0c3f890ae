import Commands
import DequeModule
import Paxos
import Replica
import Rows
import ShardState
import Sharding

/// Orders a coordinator's writes by their keys, so that they do not conflict with each other. Those that have waited for the same keys go together,
/// as one transaction.
final class KeyLines {
    final class Write {
        let mutation: Mutation
        let keys: [Key]
        let arrivedAt: Instant
        let completion: (ServiceReply) -> Void
        /// Nil if it has to go alone.
        fileprivate var kind: Kind?

        init(_ mutation: Mutation, _ layout: ShardLayout, arrivedAt: Instant, completion: @escaping (ServiceReply) -> Void) {
            (self.mutation, self.arrivedAt, self.completion) = (mutation, arrivedAt, completion)
            var seen: Set<Key> = []
            keys = mutation.keys.all.filter { seen.insert($0).inserted }
            guard let batchKind = BatchKind.of(.mutation(mutation), layout) else { return }
            let needsRoom: Bool = Command.mutation(mutation).asTransaction?.writes.contains { !$0.onlyRemoves } ?? true
            kind = Kind(shards: Set(keys.map(layout.cluster.ordinal)), needsRoom: needsRoom, batchKind: batchKind)
        }
    }

    /// Writes of one kind fail for the same reasons.
    fileprivate struct Kind: Equatable {
        let shards: Set<Int?>
        let needsRoom: Bool
        let batchKind: BatchKind
    }

    final class Batch {
        fileprivate var writes: [Write] = []

        var commands: [Command] { writes.map { .mutation($0.mutation) } }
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
        for (write, own) in zip(batch.writes, batch.commands.replies(from: reply)) { write.completion(own) }
        for write in refused { write.completion(.behindSilentShard) }
        startReady()
    }

    /// They go again, each alone.
    private func separate(_ writes: [Write]) {
        for write in writes.reversed() {
            write.kind = nil
            for key in write.keys { lines[key, default: []].prepend(write) }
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
