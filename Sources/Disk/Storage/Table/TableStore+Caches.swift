import DecreeSQLite

/// Keeps a table's caches within its share of the node's memory, and fills its cache of row ids (`RowIDHints`).
extension TableStore {
    /// If the table's share of cache memory shrinks by at least this much, free memory is returned to the system. Less is not worth a walk
    /// through the heap.
    private static let heapTrimThresholdBytes = 4 << 20

    /// Records that the table is in use. If it was idle, this starts the periodic recomputation of its share of the node's cache memory.
    func recordCacheUse() {
        guard let share = writer.cacheShare, share.recordUseAndClaimRenewalTimer() else { return }
        executor.enqueue { [self] in rebalanceCacheMemory(share) }
    }

    /// Recomputes the table's share of the node's cache memory from the size of its files, and resizes its caches. It repeats periodically
    /// until the table is idle.
    private func rebalanceCacheMemory(_ share: TableCacheShare) {
        let before = share.bytesPerCache
        let goesOn = table.perform { (table) throws(StorageError) in
            // Ignore errors, since the file sizes only weight the table's share of cache memory. If the disk fails, the next read or write
            // reports it.
            let sizes = [table.path, table.path + "-wal"].compactMap { try? environment.fileSystem.byteCount(of: $0) }
            let goesOn = share.tryRenewShare(fileBytes: Int(clamping: sizes.reduce(0, +)))
            try table.resizeCaches(byteCount: share.bytesPerCache, isIdle: !goesOn)
            return goesOn
        }
        if before - share.bytesPerCache >= Self.heapTrimThresholdBytes { HeapTrimmer.scheduleTrim() }
        guard goesOn == true else { return }
        executor.enqueue(after: TableCacheShare.renewalInterval) { [weak self] in self?.rebalanceCacheMemory(share) }
        if let scan = table.perform({ (table) throws(StorageError) in table.makeHintScanIfDue() }), let scan { continueHintScan(scan) }
    }

    private func continueHintScan(_ scan: RowIDHintScan) {
        readerExecutor.enqueue { [self] in
            guard !table.isClosing else { return }
            var next = scan
            let hints = next.step()
            executor.enqueue { [self, next] in
                let isOfUse = table.perform { (table) throws(StorageError) in table.tryStoreRowIDHints(hints, from: next) }
                if isOfUse == true, !next.isDone { continueHintScan(next) }
            }
        }
    }
}
