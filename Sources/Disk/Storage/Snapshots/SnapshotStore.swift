package import DecreePaxos
package import DecreeReplica
import DecreeSQLite
import DecreeShardState

/// A replica's snapshots on the disk, with an executor of their own. Most are copies of the table, made for others. One may be a peer's, received to
/// become the table.
package final class SnapshotStore: SnapshotPort, Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let table: TableStore
    let ledger: LedgerStore
    /// The owner and incarnation that a received snapshot gets when it becomes the table. The generation here is that of no table.
    let expected: TableState
    let directory: String
    let desk: GuardedFile<SnapshotStoreState>

    var space: SnapshotSpace { table.writer.snapshotSpace }

    /// How long to wait after an attempt that found the disk full.
    static let retryInterval = TimeSpan.milliseconds(500)

    init(
        _ desk: SnapshotStoreState, directory: String, expected: TableState, table: TableStore, ledger: LedgerStore,
        environment: StorageEnvironment,
        executor: any StorageExecutor, handlers: StorageHandlers
    ) {
        self.executor = executor
        self.handlers = handlers
        self.environment = environment
        self.table = table
        self.ledger = ledger
        self.expected = expected
        self.directory = directory
        var desk: SnapshotStoreState = desk
        let hasFiles: Bool = desk.hasFiles
        desk.isReviewPlanned = hasFiles
        self.desk = GuardedFile(desk, failed: handlers.failed)
        guard hasFiles else { return }
        review()
        watchTransfer()
    }

    package func offer(atLeast: Slot, isFresh: Bool) {
        executor.enqueue { [self] in
            guard !expected.incarnation.isWitness else { return handlers.completed(.snapshotOffered(nil)) }
            // Offers are answered in order, so none overtakes one that waits.
            let found: SnapshotOffer?? = desk.perform { (desk) throws(StorageError) in
                if !isFresh, desk.waiting.isEmpty, let offer = try intactOffer(atLeast: atLeast, &desk) { return offer }
                desk.waiting.append(atLeast)
                return nil
            }
            guard let found else { return }
            if let found { handlers.completed(.snapshotOffered(found)) } else { make() }
        }
    }

    package func read(_ request: ChunkRequest) {
        executor.enqueue { [self] in
            let chunk: SnapshotChunk?? = desk.perform { (desk) throws(StorageError) in
                guard let offer = desk.folder.offer(at: request.slot), request.offset < offer.byteCount,
                    let bytes = try use(offer, &desk, { (desk) throws(StorageError) in try desk.folder.read(offer, at: request.offset) })
                else { return nil }
                return SnapshotChunk(
                    slot: offer.slot.rawValue, byteCount: offer.byteCount, hash: offer.hash, offset: request.offset, bytes: bytes)
            }
            if let chunk { handlers.completed(.snapshotRead(request, chunk)) }
        }
    }

    package func judge(_ slot: Slot, _ judgement: SnapshotJudgement) {
        executor.enqueue { [self] in
            // On a full disk the snapshot stays without its agreement.
            let isOpen: Result<Void, StorageError>? = desk.attempt { (desk) throws(StorageError) in
                switch judgement {
                case .isRight: try desk.folder.agree(on: slot)
                case .isDisputed, .isWrong: try desk.folder.delete(slot)
                case .isDoubted: try checkRows(at: slot, &desk)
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
        executor.enqueue { [self] in
            _ = desk.perform { (desk) throws(StorageError) in
                space.setExpendable([], in: desk.folder.path)
                space.release(desk.folder.adoptingPath)
                space.release(desk.folder.makingPath)
            }
            desk.close()
        }
    }

    private func intactOffer(atLeast: Slot, _ desk: inout SnapshotStoreState) throws(StorageError) -> SnapshotOffer? {
        while let offer = desk.folder.newestAgreed(atLeast: atLeast) {
            if try offerAgain(offer, &desk) { return offer }
        }
        return nil
    }

    /// Checks a kept snapshot for its next reader. If it is damaged, deletes it and returns false.
    private func offerAgain(_ offer: SnapshotOffer, _ desk: inout SnapshotStoreState) throws(StorageError) -> Bool {
        let slot: Slot = offer.slot
        let isOffered: Bool? = try use(offer, &desk) { (desk) throws(StorageError) in
            guard try desk.folder.isIntact(offer) else { return nil }
            // An older release may have copied damage from its table, which the hash does not show.
            let isInherited = desk.folder[slot].stage == .unused && desk.folder[slot].isCovered
            if isInherited, try damage(in: desk.folder.filePath(slot), hasMakersHash: true) != nil { return nil }
            desk.folder[slot].stage = .offered
            return true
        }
        return isOffered != nil
    }

    /// Runs `body`, which reads a kept snapshot, and returns nil if it has deleted it as damaged. The result is also nil if the file is gone.
    private func use<Value>(
        _ offer: SnapshotOffer, _ desk: inout SnapshotStoreState, _ body: (inout SnapshotStoreState) throws(StorageError) -> Value?
    ) throws(StorageError) -> Value? {
        defer { publish(&desk) }
        do throws(StorageError) {
            if desk.folder.exists(offer.slot) {
                if let value = try body(&desk) { return value }
                handlers.noticed(
                    "\(desk.folder.filePath(offer.slot)) is not what was written, and is gone: a new snapshot will be made when needed")
            }
        } catch {
            if desk.folder.exists(offer.slot) {
                // The error ends this process. The file must not end the next one too.
                if desk.folder[offer.slot].isCovered { try? desk.folder.delete(offer.slot) }
                throw error
            }
        }
        try desk.folder.delete(offer.slot)
        return nil
    }

    /// Bad memory or a bug may have changed a page before it got its sum. A snapshot with its hash then has the table's own damage.
    private func checkRows(at slot: Slot, _ desk: inout SnapshotStoreState) throws(StorageError) {
        guard let offer = desk.folder.offer(at: slot) else { return }
        _ = try use(offer, &desk) { (desk) throws(StorageError) -> Bool? in
            guard try desk.folder.isIntact(offer) else { return nil }
            guard let damage = try damage(in: desk.folder.filePath(slot)) else { return true }
            table.damage.suspect("its copy is damaged: \(damage)")
            return nil
        }
    }

    private func damage(in path: String, hasMakersHash: Bool = false) throws(StorageError) -> StorageError? {
        do throws(StorageError) {
            _ = try SnapshotContents(path: path, vfs: environment.vfs, hasMakersHash: hasMakersHash)
            return nil
        } catch {
            guard error.kind == .damaged else { throw error }
            return error
        }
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
            case .success(let copy):
                ledger.perform(
                    { (file) throws(StorageError) in try file.group(upTo: copy.state.appliedUpTo) },
                    then: { [self] group in executor.enqueue { [self] in finish(copy, group) } })
            }
        }
    }

    private func finish(_ copy: TableCopy, _ group: GroupRecord) {
        let outcome = desk.attempt { (desk) throws(StorageError) -> Result<SnapshotOffer, SnapshotFailure> in
            do throws(StorageError) {
                return try keep(copy, group, &desk)
            } catch {
                guard error.kind == .damaged else { throw error }
                if copy.checksums.mismatch == nil { table.damage.suspect("its copy is damaged: \(error)") }
                return .failure(.other(error))
            }
        }
        switch outcome?.mapError(SnapshotFailure.other).flatMap({ $0 }) {
        case nil: return
        case .failure(let failure): giveUp(failure)
        case .success(let offer): answer(offer)
        }
    }

    private func keep(
        _ copy: TableCopy, _ group: GroupRecord, _ desk: inout SnapshotStoreState
    ) throws(StorageError) -> Result<SnapshotOffer, SnapshotFailure> {
        let state = copy.state
        let path: String = desk.folder.makingPath
        // The table is still the same. Keep the old file, since a transfer may be reading it.
        if let offer = desk.folder.offer(at: state.appliedUpTo), try offerAgain(offer, &desk) {
            try desk.folder.clearMaking()
            return .success(offer)
        }
        try SnapshotFile.finish(path, group, vfs: environment.vfs, checksums: copy.checksums)
        let size: UInt64 = try environment.fileSystem.byteCount(of: path) ?? 0
        guard size == copy.checksums.pageCount * DatabaseKind.pageBytes else {
            return .failure(.other(.damaged(path, "it is not what was written")))
        }
        var shortage: DiskShortage?
        let hash: UInt64 = try SnapshotHash.of(path, byteCount: size, environment.fileSystem, checksums: copy.checksums) {
            shortage = space.claim(path, byteCount: size, written: size)
            return shortage == nil
        }
        if let shortage { return .failure(.lacksSpace(shortage)) }
        try environment.fileSystem.sync(path)
        let offer: SnapshotOffer = try desk.folder.keep(state, byteCount: size, hash: hash, countMax: environment.limits.snapshotsMax)
        desk.folder[offer.slot].stage = .offered
        publish(&desk)
        return .success(offer)
    }

    private func giveUp(_ failure: SnapshotFailure) {
        _ = desk.perform { (desk) throws(StorageError) in try desk.folder.clearMaking() }
        switch failure {
        case .lacksSpace(let shortage): handlers.completed(.snapshotLacksSpace(shortage))
        case .other(let error):
            handlers.noticed("no snapshot could be made: \(error)")
            if error.kind == .full { space.deleteIdle() }
        }
        answer(nil)
    }

    private func answer(_ offer: SnapshotOffer?) {
        let waiting = desk.perform { (desk) throws(StorageError) in
            defer { desk.waiting = [] }
            desk.isMaking = false
            space.release(desk.folder.makingPath)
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
    var isReviewPlanned: Bool = false
    var isWatchPlanned: Bool = false
    /// How often the incoming transfer was checked since its last piece was stored.
    var idleChecks: Int = 0

    var hasFiles: Bool { !folder.kept.isEmpty || receiver.incoming != nil }
}
