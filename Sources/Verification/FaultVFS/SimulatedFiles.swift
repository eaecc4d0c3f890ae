package import DecreeSQLite
package import DecreeStorage

/// A simulated disk, as `Storage` uses it for everything that does not go through SQLite.
package struct SimulatedFiles: StorageFileSystem {
    let process: DiskProcess

    /// The number that `freeInodes` reports. The disk does not enforce it.
    package var freeInodeCount: UInt64?

    /// Whether `freeBytes` ignores the disk's capacity, as a file system does with some quotas.
    package var hidesCapacity = false

    package init(process: DiskProcess) { self.process = process }

    package func makeDirectory(_ path: String) throws(StorageError) {
        try storing("make directory", path) { () throws(DiskError) in
            _ = try process.makeDirectory(path)
            let parent = path[..<(path.lastIndex(of: "/") ?? path.startIndex)]
            try process.syncDirectory(parent.isEmpty ? "/" : String(parent))
        }
    }

    package func names(in directory: String) throws(StorageError) -> [String] {
        try storing("list directory", directory) { () throws(DiskError) in try process.names(in: directory) }
    }

    package func rewriteInPlaceIfExists(_ path: String) throws(StorageError) -> Bool {
        try storing("renew", path) { () throws(DiskError) in
            do throws(DiskError) { try process.renew(path) } catch {
                guard error == .missing else { throw error }
                return false
            }
            return true
        }
    }

    package func byteCount(of path: String) throws(StorageError) -> UInt64? {
        try storing("look at", path) { () throws(DiskError) in try process.byteCount(of: path).map(UInt64.init) }
    }

    package func read(_ path: String, at offset: UInt64, count: Int) throws(StorageError) -> [UInt8] {
        try storing("read", path) { () throws(DiskError) in try process.read(path, at: Int(offset), count: count) }
    }

    package func empty(_ path: String) throws(StorageError) {
        guard try byteCount(of: path) != nil else { return }
        try storing("truncate", path) { () throws(DiskError) in try process.empty(path) }
        try sync(path)
    }

    /// A plain read, padded with zeros. A simulated disk has no bad sectors: its errors end the process.
    package func readPastBadSectors(_ path: String, at offset: Int, count: Int) throws(StorageError) -> [UInt8] {
        let bytes = try read(path, at: UInt64(offset), count: count)
        return bytes + repeatElement(0, count: count - bytes.count)
    }

    package func write(_ bytes: [UInt8], to path: String, at offset: UInt64) throws(StorageError) {
        try storing("write", path) { () throws(DiskError) in try process.write(bytes, to: path, at: Int(offset)) }
    }

    /// Does nothing, since a crash may keep any unsynced write anyway.
    package func startWriteback(_ path: String, upTo end: UInt64) throws(StorageError) {}

    package func sync(_ path: String) throws(StorageError) {
        try storing("sync", path) { () throws(DiskError) in try process.sync(path) }
    }

    package func rename(_ path: String, to other: String) throws(StorageError) {
        try storing("rename", path) { () throws(DiskError) in try process.rename(path, to: other) }
    }

    /// Does nothing: links exist only for other programs, and a simulated disk has none.
    package func symlinkDatabase(_ path: String, to target: String) {}

    package func tryHardLink(_ path: String, as link: String) {}

    package func makeSmallFile(_ path: String) -> any SmallFile { SimulatedSmallFile(path: path, process: process) }

    package func delete(_ path: String) throws(StorageError) {
        try storing("delete", path) { () throws(DiskError) in
            do throws(DiskError) { try process.delete(path) } catch { if error != .missing { throw error } }
        }
    }

    package func syncDirectory(_ path: String) throws(StorageError) {
        try storing("sync directory", path) { () throws(DiskError) in try process.syncDirectory(path) }
    }

    package func fileIdentity(of path: String) -> FileIdentity? { process.fileNumber(of: path).map { FileIdentity(device: 1, inode: $0) } }

    /// A disk without a capacity reports more free space than any replica needs.
    package func freeBytes(in directory: String) -> UInt64? { UInt64((hidesCapacity ? nil : process.freeBytes) ?? 1 << 40) }

    package func freeInodes(in directory: String) -> UInt64? { freeInodeCount }

    package func preallocateFile(_ path: String, byteCount: UInt64) throws(StorageError) {
        do throws(StorageError) {
            try storing("make", path) { () throws(DiskError) in try process.fill(path, byteCount: Int(byteCount)) }
        } catch {
            _ = tryDeleteFile(path)
            throw error
        }
    }

    /// Does nothing: a simulated `-shm` file is in memory.
    package func prepareWALIndex(of database: String) {}

    package func tryDeleteFile(_ path: String) -> Bool { (try? process.delete(path)) != nil }
    package func lockHolders(of path: String) -> [LockHolder] { [] }

    private func storing<Result>(_ action: String, _ path: String, _ body: () throws(DiskError) -> Result) throws(StorageError) -> Result {
        do throws(DiskError) { return try body() } catch {
            throw StorageError(error == .full ? .full : .inputOutput, "can't \(action) \(path): \(error)")
        }
    }
}

private struct SimulatedSmallFile: SmallFile {
    let path: String
    let process: DiskProcess

    func tryOverwrite(with bytes: UnsafeRawBufferPointer) { try? process.write(Array(bytes), to: path, at: 0) }
}
