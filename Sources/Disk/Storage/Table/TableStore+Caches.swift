import DecreeSQLite

/// Keeps a table's caches within its share of the node's memory.
extension TableStore {
    /// Less is not worth a walk through the heap.
    private static let releasedBytesMin = 4 << 20

    func noteUse() {
        guard let share = writer.share, share.noteUse() else { return }
        executor.enqueue { [self] in review(share) }
    }

    private func review(_ share: CacheShare) {
        let before = share.byteCount
        let goesOn = table.perform { (table) throws(StorageError) in
            // Only the share depends on the sizes. If the disk fails, the next read or write reports it.
            let sizes = [table.path, table.path + "-wal"].compactMap { try? environment.fileSystem.byteCount(of: $0) }
            let goesOn = share.review(fileBytes: Int(clamping: sizes.reduce(0, +)))
            try table.fitCaches(byteCount: share.byteCount, isIdle: !goesOn)
            return goesOn
        }
        if before - share.byteCount >= Self.releasedBytesMin { FreeMemory.giveBackSoon() }
        if goesOn == true { executor.enqueue(after: CacheShare.reviewInterval) { [weak self] in self?.review(share) } }
    }
}
