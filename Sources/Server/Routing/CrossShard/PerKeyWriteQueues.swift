import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DequeModule

/// Queues a coordinator's writes by key, so that they do not conflict with each other. A write starts once it is first in the queues of all
/// its keys, and no running write uses those keys. Writes that have waited for the same keys run as a batch, in one transaction.
final class PerKeyWriteQueues {
    final class Write {
        let mutation: Mutation
        let connection: ConnectionID
        let keys: [Key]
        /// The names of the shards that served the write's keys when it arrived.
        let shardNames: Set<String>
        let arrivedAt: Instant
        let completion: (ServiceReply) -> Void
        fileprivate let byteCount: Int
        /// The properties that another write must share to be batched with this one. Nil if this write has to run alone.
        fileprivate var batchCriteria: BatchCriteria?
        /// The index in `keys` of the key on which the write was last found to be blocked. `canStart` resumes there, instead of checking
        /// all keys again on each call.
        fileprivate var awaitedKeyIndex: Int = 0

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
            shardNames = Set(keys.compactMap(layout.servingShard))
            guard let batchKind = CrossShardBatchKind.classify(.mutation(mutation), layout) else { return }
            let needsDiskSpace = Command.mutation(mutation).asTransaction?.writes.contains { !$0.onlyRemoves } ?? true
            batchCriteria = BatchCriteria(shardNames: shardNames, needsDiskSpace: needsDiskSpace, batchKind: batchKind)
        }
    }

    /// The properties that all writes in a batch must share. They ensure that anything that fails one of the writes would fail the others
    /// too, so that no write fails only because it was batched.
    fileprivate struct BatchCriteria: Equatable {
        let shardNames: Set<String>
        let needsDiskSpace: Bool
        let batchKind: CrossShardBatchKind
    }

    final class Batch {
        fileprivate var writes: [Write] = []

        var commands: [Command] { writes.map { .mutation($0.mutation) } }
        var connection: ConnectionID { writes[0].connection }
    }

    private static let batchBytesMax: Int = 64 << 10

    var startBatch: (Batch) -> Void = { _ in }
    private var runningBatchByKey: [Key: Batch] = [:]
    private var writeQueueByKey: [Key: Deque<Write>] = [:]
    /// All queued writes, each with its position in the order of arrival.
    private var queuedWrites: [ObjectIdentifier: (number: Int, write: Write)] = [:]
    private var lastArrivalNumber: Int = 0
    /// The batches that are ready to start. They are started from a loop to avoid recursion, since a batch can finish inside `startBatch`
    /// and make others ready.
    private var readyBatches: Deque<Batch> = []
    private var isStartingBatches: Bool = false

    func add(_ write: Write) {
        registerQueuedWrite(write)
        for key in write.keys { writeQueueByKey[key, default: []].append(write) }
        formBatchIfReady(write)
        startReadyBatches()
    }

    func finish(_ batch: Batch, with reply: ServiceReply) {
        let keys = batch.writes.flatMap(\.keys)
        if batch.writes.count > 1, reply.isTooLarge { requeueIndividually(exchange(&batch.writes, with: [])) }
        releaseKeys(keys, of: batch)
        for (write, own) in zip(batch.writes, batch.commands.repliesPerCommand(from: reply)) { write.completion(own) }
        startReadyBatches()
    }

    /// Frees the keys of a running batch that waits for an unresponsive shard, so that later writes can go ahead.
    func releaseKeysEarly(_ batch: Batch) {
        releaseKeys(batch.writes.flatMap(\.keys), of: batch)
        startReadyBatches()
    }

    /// Removes the matching writes from the queues, and returns them in the order of their arrival. The caller has to answer or start them.
    func removeWrites(where isRemoved: (Write) -> Bool) -> [Write] {
        let removed = queuedWrites.values.filter { isRemoved($0.write) }.sorted { $0.number < $1.number }.map(\.write)
        for write in removed { queuedWrites[ObjectIdentifier(write)] = nil }
        var seen: Set<Key> = []
        let keys = removed.flatMap(\.keys).filter { seen.insert($0).inserted }
        for key in keys {
            writeQueueByKey[key]?.removeAll { queuedWrites[ObjectIdentifier($0)] == nil }
            if writeQueueByKey[key]?.isEmpty == true { writeQueueByKey[key] = nil }
        }
        formNextBatches(of: keys)
        startReadyBatches()
        return removed
    }

    func waitingCommands(at now: Instant) -> [WaitingCommand] {
        queuedWrites.values.map(\.write).map {
            WaitingCommand(
                .coordinator, for: .earlierWriterOfSameKeys, timeWaited: now - $0.arrivedAt, firstKey: $0.keys[$0.awaitedKeyIndex],
                connection: $0.connection)
        }
    }

    private func registerQueuedWrite(_ write: Write) {
        lastArrivalNumber += 1
        queuedWrites[ObjectIdentifier(write)] = (lastArrivalNumber, write)
    }

    private func releaseKeys(_ keys: [Key], of batch: Batch) {
        for key in keys where runningBatchByKey[key] === batch { runningBatchByKey[key] = nil }
        formNextBatches(of: keys)
    }

    private func formNextBatches(of keys: [Key]) {
        for key in keys { if let next = writeQueueByKey[key]?.first { formBatchIfReady(next) } }
    }

    /// Puts the writes of a batch that was too large back at the front of their queues, to be retried one by one.
    private func requeueIndividually(_ writes: [Write]) {
        for write in writes.reversed() {
            write.batchCriteria = nil
            registerQueuedWrite(write)
            for key in write.keys { writeQueueByKey[key, default: []].prepend(write) }
        }
    }

    private func canStart(_ write: Write, in batch: Batch?) -> Bool {
        for _ in write.keys {
            let key = write.keys[write.awaitedKeyIndex]
            guard writeQueueByKey[key]?.first === write, runningBatchByKey[key] == nil || runningBatchByKey[key] === batch else {
                return false
            }
            write.awaitedKeyIndex = (write.awaitedKeyIndex + 1) % write.keys.count
        }
        return true
    }

    private func formBatchIfReady(_ first: Write) {
        guard canStart(first, in: nil) else { return }
        let batch = Batch()
        var next: Write? = first
        var byteCount = 0
        while let write = next {
            dequeue(write)
            for key in write.keys { runningBatchByKey[key] = batch }
            batch.writes.append(write)
            byteCount += write.byteCount
            next = write.keys.lazy.compactMap { self.writeQueueByKey[$0]?.first }.first {
                $0.batchCriteria != nil && $0.batchCriteria == first.batchCriteria && byteCount + $0.byteCount <= Self.batchBytesMax
                    && canStart($0, in: batch)
            }
        }
        readyBatches.append(batch)
    }

    private func dequeue(_ write: Write) {
        invariant(queuedWrites[ObjectIdentifier(write)] != nil, "only a queued write joins a batch")
        queuedWrites[ObjectIdentifier(write)] = nil
        for key in write.keys {
            writeQueueByKey[key]?.removeFirst()
            if writeQueueByKey[key]?.isEmpty == true { writeQueueByKey[key] = nil }
        }
    }

    private func startReadyBatches() {
        guard !exchange(&isStartingBatches, with: true) else { return }
        while let batch = readyBatches.popFirst() { startBatch(batch) }
        isStartingBatches = false
    }
}
