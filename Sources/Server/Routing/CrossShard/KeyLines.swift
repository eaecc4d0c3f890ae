import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DequeModule

/// Keeps a queue of a coordinator's writes for each key, so that they do not conflict with each other. A write starts once it is first in
/// the queues of all its keys, and no running batch uses them. Writes that have waited for the same keys run as a batch, in one
/// transaction.
final class KeyLines {
    final class Write {
        let mutation: Mutation
        let connection: ConnectionID
        let keys: [Key]
        /// The names of the shards that served the write's keys when it arrived.
        let shards: Set<String>
        let arrivedAt: Instant
        let completion: (ServiceReply) -> Void
        fileprivate let byteCount: Int
        /// Only writes of equal kind can share a batch. Nil if this write has to run alone.
        fileprivate var kind: Kind?
        /// The index in `keys` of the key that last kept the write from starting. The next check begins there, so that all checks together
        /// take time linear in the number of keys.
        fileprivate var blockedAt: Int = 0

        init(
            _ mutation: Mutation, of connection: ConnectionID, _ layout: ShardLayout, arrivedAt: Instant,
            completion: @escaping (ServiceReply) -> Void
        ) {
            self.mutation = mutation
            self.connection = connection
            self.arrivedAt = arrivedAt
            self.completion = completion
            byteCount = mutation.byteCount
            var seen: Set<Key> = []
            keys = mutation.keys.all.filter { seen.insert($0).inserted }
            shards = Set(keys.compactMap(layout.holder))
            guard let batchKind = BatchKind.of(.mutation(mutation), layout) else { return }
            let needsDiskSpace: Bool = Command.mutation(mutation).asTransaction?.writes.contains { !$0.onlyRemoves } ?? true
            kind = Kind(shards: shards, needsDiskSpace: needsDiskSpace, batchKind: batchKind)
        }
    }

    /// What the writes of a batch must have in common. They then fail for the same reasons, so that none fails only because of another.
    fileprivate struct Kind: Equatable {
        let shards: Set<String>
        let needsDiskSpace: Bool
        let batchKind: BatchKind
    }

    final class Batch {
        fileprivate var writes: [Write] = []

        var commands: [Command] { writes.map { .mutation($0.mutation) } }
        var connection: ConnectionID { writes[0].connection }
    }

    private static let batchBytesMax: Int = 64 << 10

    var start: (Batch) -> Void = { _ in }
    private var owners: [Key: Batch] = [:]
    private var lines: [Key: Deque<Write>] = [:]
    /// All queued writes, each with its position in the order of arrival.
    private var waiting: [ObjectIdentifier: (number: Int, write: Write)] = [:]
    private var lastNumber: Int = 0
    /// The batches that may start. A batch can finish inside `startBatch` and make others ready, so they are started from a loop, which
    /// avoids recursion.
    private var ready: Deque<Batch> = []
    private var isStarting: Bool = false

    func add(_ write: Write) {
        enter(write)
        for key in write.keys { lines[key, default: []].append(write) }
        admit(write)
        startReady()
    }

    func finish(_ batch: Batch, with reply: ServiceReply) {
        let keys: [Key] = batch.writes.flatMap(\.keys)
        if batch.writes.count > 1, reply.isTooLarge { separate(exchange(&batch.writes, with: [])) }
        free(keys, of: batch)
        for (write, own) in zip(batch.writes, batch.commands.replies(from: reply)) { write.completion(own) }
        startReady()
    }

    /// Frees the keys of a running batch that waits for an unresponsive shard, so that later writes can go ahead.
    func release(_ batch: Batch) {
        free(batch.writes.flatMap(\.keys), of: batch)
        startReady()
    }

    /// Removes the matching writes from the queues, and returns them in the order of their arrival. The caller has to answer or start them.
    func remove(where isRemoved: (Write) -> Bool) -> [Write] {
        let removed: [Write] = waiting.values.filter { isRemoved($0.write) }.sorted { $0.number < $1.number }.map(\.write)
        for write in removed { waiting[ObjectIdentifier(write)] = nil }
        var seen: Set<Key> = []
        let keys: [Key] = removed.flatMap(\.keys).filter { seen.insert($0).inserted }
        for key in keys {
            lines[key]?.removeAll { waiting[ObjectIdentifier($0)] == nil }
            if lines[key]?.isEmpty == true { lines[key] = nil }
        }
        admitNext(of: keys)
        startReady()
        return removed
    }

    func waits(at now: Instant) -> [Wait] {
        waiting.values.map(\.write).map {
            Wait(.coordinator, for: .earlierWriter, age: now - $0.arrivedAt, key: $0.keys[$0.blockedAt], connection: $0.connection)
        }
    }

    private func enter(_ write: Write) {
        lastNumber += 1
        waiting[ObjectIdentifier(write)] = (lastNumber, write)
    }

    private func free(_ keys: [Key], of batch: Batch) {
        for key in keys where owners[key] === batch { owners[key] = nil }
        admitNext(of: keys)
    }

    private func admitNext(of keys: [Key]) { for key in keys { if let next = lines[key]?.first { admit(next) } } }

    /// Puts the writes of a batch that was too large back at the front of their queues, to be retried one by one.
    private func separate(_ writes: [Write]) {
        for write in writes.reversed() {
            write.kind = nil
            enter(write)
            for key in write.keys { lines[key, default: []].prepend(write) }
        }
    }

    private func isNext(_ write: Write, in batch: Batch?) -> Bool {
        for _ in write.keys {
            let key: Key = write.keys[write.blockedAt]
            guard lines[key]?.first === write, owners[key] == nil || owners[key] === batch else { return false }
            write.blockedAt = (write.blockedAt + 1) % write.keys.count
        }
        return true
    }

    private func admit(_ first: Write) {
        guard isNext(first, in: nil) else { return }
        let batch = Batch()
        var next: Write? = first
        var byteCount: Int = 0
        while let write = next {
            leaveLines(write)
            for key in write.keys { owners[key] = batch }
            batch.writes.append(write)
            byteCount += write.byteCount
            next = write.keys.lazy.compactMap { self.lines[$0]?.first }.first {
                $0.kind != nil && $0.kind == first.kind && byteCount + $0.byteCount <= Self.batchBytesMax && isNext($0, in: batch)
            }
        }
        ready.append(batch)
    }

    private func leaveLines(_ write: Write) {
        invariant(waiting[ObjectIdentifier(write)] != nil, "only a queued write joins a batch")
        waiting[ObjectIdentifier(write)] = nil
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
