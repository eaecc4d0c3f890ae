import DecreePaxos
import DecreeReplica
import DecreeSQLite
package import DecreeShardState

/// Stores the chunks of a peer's snapshot. A transfer begins once the whole snapshot fits on the disk, and is abandoned if clients' writes
/// need the space.
extension SnapshotStore {
    /// A transfer is abandoned and starts over after this many checks without progress, which take five minutes. Its sender may be gone, or
    /// have a smaller snapshot by then.
    private static let idleChecksMax: Int = 600

    package func store(_ chunk: SnapshotChunk) {
        executor.enqueue { [self] in
            _ = state.perform { (state) throws(StorageError) in
                state.chunks.removeAll { $0.slot != chunk.slot || $0.hash != chunk.hash }
                state.chunks.append(chunk)
            }
            storeChunks()
            watchTransfer()
        }
    }

    /// Schedules the next check of an unfinished transfer, unless one is scheduled. The check retries the chunks that did not fit on the
    /// disk, and renews the transfer's claim on disk space even while its sender is silent.
    func watchTransfer() {
        let isDue: Bool? = state.perform { (state) throws(StorageError) in
            (!state.chunks.isEmpty || state.receiver.incoming?.isWhole == false) && !exchange(&state.isWatchPlanned, with: true)
        }
        guard isDue == true else { return }
        executor.enqueue(after: Self.retryInterval) { [weak self] in
            guard let self else { return }
            if let event = state.perform(checkTransfer), let event { handlers.completed(event) }
            storeChunks()
            watchTransfer()
        }
    }

    private func checkTransfer(_ state: inout SnapshotStoreState) throws(StorageError) -> StorageEvent? {
        state.isWatchPlanned = false
        state.idleChecks += 1
        let partial: SnapshotReceiver.Incoming? = state.receiver.incoming.flatMap { $0.isWhole ? nil : $0 }
        guard let slot = partial?.offer.slot ?? state.chunks.first.map({ Slot($0.slot) }) else { return nil }
        guard state.idleChecks < Self.idleChecksMax else { return try abandon(slot, "its transfer has not moved for five minutes", &state) }
        guard let partial, let shortage = claim(partial.offer.byteCount, state) else { return nil }
        return try abandon(slot, "the disk needs \(shortage)", &state)
    }

    private func storeChunks() {
        executor.assertOwnedByCaller()
        while let event = state.perform(storeFirstChunk), let event {
            handlers.completed(event)
            guard case .snapshotStored = event else { return }
        }
    }

    private func storeFirstChunk(_ state: inout SnapshotStoreState) throws(StorageError) -> StorageEvent? {
        guard let chunk = state.chunks.first else { return nil }
        let offer = SnapshotOffer(slot: Slot(chunk.slot), byteCount: chunk.byteCount, hash: chunk.hash)
        if let incoming = state.receiver.incoming, incoming.offer != offer { try dropIncoming(&state) }
        var shortage = claim(offer.byteCount, state)
        if shortage != nil {
            // Free space by deleting abandoned tables. They were kept as possibly the only copy, but now a peer is sending its own.
            try TableFiles(directory, environment.fileSystem).delete { $0 < expected.generation }
            shortage = claim(offer.byteCount, state)
        }
        if let shortage {
            guard state.receiver.incoming != nil else { return .snapshotLacksSpace(shortage) }
            return try abandon(offer.slot, "the disk needs \(shortage)", &state)
        }
        do throws(StorageError) {
            let upTo: UInt64 = try state.receiver.store(chunk)
            state.chunks.removeFirst()
            state.idleChecks = 0
            if upTo == offer.byteCount { space.release(state.folder.adoptingPath) } else { _ = claim(offer.byteCount, state) }
            return .snapshotStored(slot: offer.slot, upTo: upTo)
        } catch {
            guard error.kind == .full else { throw error }
            space.deleteIdle()
            return .snapshotLacksSpace(DiskShortage(bytes: offer.byteCount - (state.receiver.incoming?.stored ?? 0)))
        }
    }

    /// Claims disk space for the incoming snapshot, and returns what is lacking, or nil on success. A witness needs no claim: its snapshot
    /// is only a few bytes, which let it drop its log.
    private func claim(_ byteCount: UInt64, _ state: SnapshotStoreState) -> DiskShortage? {
        guard !expected.incarnation.isWitness, state.receiver.incoming?.isWhole != true else { return nil }
        return space.claim(state.folder.adoptingPath, byteCount: byteCount, written: state.receiver.incoming?.stored ?? 0)
    }

    private func abandon(_ slot: Slot, _ reason: String, _ state: inout SnapshotStoreState) throws(StorageError) -> StorageEvent {
        state.chunks = []
        try dropIncoming(&state)
        return .snapshotRefused(slot: slot, reason)
    }

    func dropIncoming(_ state: inout SnapshotStoreState) throws(StorageError) {
        try state.receiver.drop()
        state.idleChecks = 0
        space.release(state.folder.adoptingPath)
    }
}
