import DecreePaxos
import DecreeReplica
import DecreeSQLite
package import DecreeShardState

/// Stores the pieces of a peer's snapshot. A transfer begins once the whole snapshot fits, and is abandoned if clients' writes need the space.
extension SnapshotStore {
    /// A transfer that has not moved for five minutes starts over. Its sender may be gone, or have a smaller snapshot by then.
    private static let idleChecksMax: Int = 600

    package func store(_ chunk: SnapshotChunk) {
        executor.enqueue { [self] in
            _ = desk.perform { (desk) throws(StorageError) in
                desk.chunks.removeAll { $0.slot != chunk.slot || $0.hash != chunk.hash }
                desk.chunks.append(chunk)
            }
            storeChunks()
            watchTransfer()
        }
    }

    /// Retries the chunks that wait, and renews the claim of a transfer whose sender is silent.
    func watchTransfer() {
        let isDue: Bool? = desk.perform { (desk) throws(StorageError) in
            (!desk.chunks.isEmpty || desk.receiver.incoming?.isWhole == false) && !exchange(&desk.isWatchPlanned, with: true)
        }
        guard isDue == true else { return }
        executor.enqueue(after: Self.retryInterval) { [weak self] in
            guard let self else { return }
            if let event = desk.perform(checkTransfer), let event { handlers.completed(event) }
            storeChunks()
            watchTransfer()
        }
    }

    private func checkTransfer(_ desk: inout SnapshotStoreState) throws(StorageError) -> StorageEvent? {
        desk.isWatchPlanned = false
        desk.idleChecks += 1
        let partial: SnapshotReceiver.Incoming? = desk.receiver.incoming.flatMap { $0.isWhole ? nil : $0 }
        guard let slot = partial?.offer.slot ?? desk.chunks.first.map({ Slot($0.slot) }) else { return nil }
        guard desk.idleChecks < Self.idleChecksMax else { return try abandon(slot, "its transfer has not moved for five minutes", &desk) }
        guard let partial, let shortage = claim(partial.offer.byteCount, desk) else { return nil }
        return try abandon(slot, "the disk needs \(shortage)", &desk)
    }

    private func storeChunks() {
        while let event = desk.perform(storeFirstChunk), let event {
            handlers.completed(event)
            guard case .snapshotStored = event else { return }
        }
    }

    private func storeFirstChunk(_ desk: inout SnapshotStoreState) throws(StorageError) -> StorageEvent? {
        guard let chunk = desk.chunks.first else { return nil }
        let offer = SnapshotOffer(slot: Slot(chunk.slot), byteCount: chunk.byteCount, hash: chunk.hash)
        if let incoming = desk.receiver.incoming, incoming.offer != offer { try dropIncoming(&desk) }
        var shortage = claim(offer.byteCount, desk)
        if shortage != nil {
            // A table that was given up is not the only copy once a peer sends its own.
            try TableFiles(directory, environment.fileSystem).delete { $0 < expected.generation }
            shortage = claim(offer.byteCount, desk)
        }
        if let shortage {
            guard desk.receiver.incoming != nil else { return .snapshotLacksSpace(shortage) }
            return try abandon(offer.slot, "the disk needs \(shortage)", &desk)
        }
        do throws(StorageError) {
            let upTo: UInt64 = try desk.receiver.store(chunk)
            desk.chunks.removeFirst()
            desk.idleChecks = 0
            if upTo == offer.byteCount { space.release(desk.folder.adoptingPath) } else { _ = claim(offer.byteCount, desk) }
            return .snapshotStored(slot: offer.slot, upTo: upTo)
        } catch {
            guard error.kind == .full else { throw error }
            space.deleteIdle()
            return .snapshotLacksSpace(DiskShortage(bytes: offer.byteCount - (desk.receiver.incoming?.stored ?? 0)))
        }
    }

    /// A witness needs no claim. It gets a few bytes, which let it give up its log.
    private func claim(_ byteCount: UInt64, _ desk: SnapshotStoreState) -> DiskShortage? {
        guard !expected.incarnation.isWitness, desk.receiver.incoming?.isWhole != true else { return nil }
        return space.claim(desk.folder.adoptingPath, byteCount: byteCount, written: desk.receiver.incoming?.stored ?? 0)
    }

    private func abandon(_ slot: Slot, _ reason: String, _ desk: inout SnapshotStoreState) throws(StorageError) -> StorageEvent {
        desk.chunks = []
        try dropIncoming(&desk)
        return .snapshotRefused(slot: slot, reason)
    }

    func dropIncoming(_ desk: inout SnapshotStoreState) throws(StorageError) {
        try desk.receiver.drop()
        desk.idleChecks = 0
        space.release(desk.folder.adoptingPath)
    }
}
