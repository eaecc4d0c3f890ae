package import Paxos
package import Replica
package import ShardState

/// A replica's snapshots on the disk, with an executor of their own. Most are copies of the table, made for others. One may be a peer's, received to
/// become the table.
package final class SnapshotStore: SnapshotPort, Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let medium: StorageMedium
    let table: TableStore
    let ledger: LedgerStore
    /// The owner and incarnation that a received snapshot gets when it becomes the table. The generation here is that of no table.
    let expected: TableState
    let directory: String
    let desk: GuardedFile<SnapshotStoreState>

    /// How long to wait after an attempt that found the disk full.
    static let retryInterval = TimeSpan.milliseconds(500)

    init(
        _ desk: SnapshotStoreState, directory: String, expected: TableState, table: TableStore, ledger: LedgerStore, medium: StorageMedium,
        executor: any StorageExecutor, handlers: StorageHandlers
    ) {
        self.executor = executor
        self.handlers = handlers
        self.medium = medium
        self.table = table
        self.ledger = ledger
        self.expected = expected
        self.directory = directory
        self.desk = GuardedFile(desk, failed: handlers.failed)
    }

    package func offer(atLeast: Slot, isFresh: Bool) {
        executor.enqueue { [self] in
            guard !expected.incarnation.isWitness else { return handlers.completed(.snapshotOffered(nil)) }
            // Offers are answered in order, so none overtakes one that waits.
            let found: SnapshotOffer?? = desk.perform { (desk) throws(StorageError) in
                if !isFresh, desk.waiting.isEmpty, let offer = try soundOffer(atLeast: atLeast, &desk) { return offer }
                desk.waiting.append(atLeast)
                return nil
            }
            guard let found else { return }
            if let found { handlers.completed(.snapshotOffered(found)) } else { make() }
        }
    }

    package func read(_ request: SnapshotPiece) {
        executor.enqueue { [self] in
            let chunk: SnapshotChunk?? = desk.perform { (desk) throws(StorageError) in
                guard let offer = desk.folder.offer(at: request.slot), request.offset < offer.byteCount,
                    try isSound(offer, &desk)
                else { return nil }
                let bytes = try desk.folder.read(offer, at: request.offset)
                return SnapshotChunk(
                    slot: offer.slot.rawValue, byteCount: offer.byteCount, hash: offer.hash, offset: request.offset, bytes: bytes)
            }
            if let chunk { handlers.completed(.snapshotRead(request, chunk)) }
        }
    }

    package func store(_ chunk: SnapshotChunk) {
        executor.enqueue { [self] in
            let isFirst = desk.perform { (desk) throws(StorageError) in
                desk.chunks.append(chunk)
                return desk.chunks.count == 1
            }
            if isFirst == true { storeChunks() }
        }
    }

    package func judge(_ slot: Slot, _ judgement: SnapshotJudgement) {
        executor.enqueue { [self] in
            let isOpen: Void? = desk.perform { (desk) throws(StorageError) in
                switch judgement {
                case .isRight: try desk.folder.agree(on: slot)
                case .isDisputed, .isWrong: try desk.folder.delete(slot)
                }
            }
            if isOpen != nil, judgement == .isWrong {
                table.giveUp("differs from what a quorum has at slot \(slot): a snapshot of it has other rows")
            }
        }
    }

    /// Ends the work under way, then closes what is open.
    package func close() {
        desk.beginClosing()
        executor.enqueue { [self] in desk.close() }
    }

    /// Stores the chunks one after the other. If the disk is full, the rest waits.
    private func storeChunks() {
        while true {
            let stored: (slot: Slot, upTo: UInt64)?? = desk.perform { (desk) throws(StorageError) in
                guard let chunk = desk.chunks.first else { return nil }
                do throws(StorageError) {
                    let upTo = try desk.receiver.store(chunk)
                    desk.chunks.removeFirst()
                    return (Slot(chunk.slot), upTo)
                } catch {
                    guard error.kind == .full else { throw error }
                    executor.enqueue(after: Self.retryInterval) { [weak self] in self?.storeChunks() }
                    return nil
                }
            }
            guard let stored, let stored else { return }
            handlers.completed(.snapshotStored(slot: stored.slot, upTo: stored.upTo))
        }
    }

    private func soundOffer(atLeast: Slot, _ desk: inout SnapshotStoreState) throws(StorageError) -> SnapshotOffer? {
        while let offer = desk.folder.newestAgreed(atLeast: atLeast) {
            if try isSound(offer, &desk) { return offer }
        }
        return nil
    }

    private func isSound(_ offer: SnapshotOffer, _ desk: inout SnapshotStoreState) throws(StorageError) -> Bool {
        if try desk.folder.isSound(offer) { return true }
        handlers.noticed(
            "\(desk.folder.filePath(offer.slot)) is not what was written, and is gone: a new snapshot will be made when needed")
        return false
    }

    // MARK: Making

    /// Call it on the executor. It makes one snapshot at a time, and requests that come meanwhile get the same one.
    func make() {
        let path: String?? = desk.perform { (desk) throws(StorageError) in
            guard !desk.isMaking, !desk.waiting.isEmpty, !desk.isInstalling else { return nil }
            desk.isMaking = true
            try desk.folder.clearMaking()
            return desk.folder.makingPath
        }
        guard let path, let path else { return }
        table.makeSnapshot(at: path) { [self] result in
            switch result {
            case .failure(let error): executor.enqueue { [self] in giveUp(error) }
            case .success(let state):
                ledger.perform(
                    { (file) throws(StorageError) in try file.group(upTo: state.appliedUpTo) },
                    then: { [self] group in executor.enqueue { [self] in finish(state, group) } })
            }
        }
    }

    private func finish(_ state: TableState, _ group: GroupRecord) {
        let outcome: Result<SnapshotOffer, StorageError>? = desk.attempt { (desk) throws(StorageError) in
            // The table is still the same. Keep the old file, since a transfer may be reading it.
            if let offer = desk.folder.offer(at: state.appliedUpTo), try isSound(offer, &desk) {
                try desk.folder.clearMaking()
                return offer
            }
            try SnapshotFile.finish(desk.folder.makingPath, group, vfs: medium.vfs)
            return try desk.folder.keep(state, countMax: medium.limits.snapshotsMax)
        }
        switch outcome {
        case nil: return
        case .failure(let error): giveUp(error)
        case .success(let offer): answer(offer)
        }
    }

    private func giveUp(_ error: StorageError) {
        handlers.noticed("no snapshot could be made: \(error)")
        _ = desk.perform { (desk) throws(StorageError) in try desk.folder.clearMaking() }
        answer(nil)
    }

    private func answer(_ offer: SnapshotOffer?) {
        let waiting = desk.perform { (desk) throws(StorageError) in
            defer { desk.waiting = [] }
            desk.isMaking = false
            return desk.waiting
        }
        // If the table is below the slot that was asked for, its snapshot is of no use there.
        for atLeast in waiting ?? [] { handlers.completed(.snapshotOffered(offer.flatMap { $0.slot >= atLeast ? $0 : nil })) }
    }
}

/// The state of a snapshot store.
struct SnapshotStoreState: Sendable {
    var folder: SnapshotFolder
    var receiver: SnapshotReceiver
    /// Chunks that are not stored yet, in order. The sender limits how many there are.
    var chunks: [SnapshotChunk] = []
    var isMaking = false
    var isInstalling = false
    /// The lowest slot that each unanswered request for an offer accepts.
    var waiting: [Slot] = []
}
