import Synchronization

/// The disk as one process sees it. It is dead once the machine has crashed or the process was killed.
package struct DiskProcess: Sendable {
    let disk: SimulatedDisk
    private let processNumber: UInt64

    package init(_ disk: SimulatedDisk) {
        self.disk = disk
        processNumber = disk.state.withLock { $0.processNumber }
    }

    package var isAlive: Bool { disk.state.withLock { $0.isAlive(processNumber) } }

    /// Creates a directory, or returns false if it already exists. The parent must exist. The name is durable after a `syncDirectory` of
    /// the parent.
    package func makeDirectory(_ path: String) throws(DiskError) -> Bool {
        try perform(.makeDirectory, .other, path) { (state) throws(DiskError) in
            if state.names.contains(directory: path) { return false }
            _ = try state.open(path, kind: .other, creates: true)
            return true
        }
    }

    package func syncDirectory(_ path: String) throws(DiskError) {
        try perform(.syncDirectory, .other, path) { (state) in state.syncDirectory(path) }
    }

    /// The names in a directory, sorted.
    package func names(in directory: String) throws(DiskError) -> [String] {
        try inspect { (state) throws(DiskError) in
            guard state.names.contains(directory: directory) else { throw .missing }
            return state.names.names(in: directory)
        }
    }

    /// Rewrites a whole file with its own contents, in chunks.
    package func renew(_ path: String) throws(DiskError) {
        let file = try file(path)
        let chunkBytes = 1 << 16
        var offset = 0
        while true {
            let start = offset
            let bytes = try perform(.read, .other, path, byteCount: chunkBytes) { (state) in
                Array((state.file(file)?.contents ?? [])[start...].prefix(chunkBytes))
            }
            if bytes.isEmpty { break }
            try perform(.write, .other, path, byteCount: bytes.count) { (state) throws(DiskError) in
                try bytes.span.withUnsafeBytes { (bytes) throws(DiskError) in try state.write(bytes, at: start, to: file) }
            }
            offset += bytes.count
        }
    }

    func sync(_ file: FileID, _ kind: FileKind, _ path: String) throws(DiskError) {
        try perform(
            .sync, kind, path,
            spoiled: { (state) throws(DiskError) in
                state.loseSync(file)
                // The change to the state is kept, even though the closure throws.
                throw .inputOutput
            }, { (state) in state.sync(file) })
    }

    package func rename(_ path: String, to other: String) throws(DiskError) {
        try perform(.makeDirectory, .other, path) { (state) throws(DiskError) in try state.rename(path, to: other) }
    }

    package func delete(_ path: String) throws(DiskError) {
        try perform(.delete, .other, path) { (state) throws(DiskError) in try state.delete(path) }
    }

    /// Runs `body` on the disk's state. It does not count as a disk operation, and fails only if the process is dead.
    func inspect<Result: Sendable>(_ body: (inout DiskState) throws(DiskError) -> Result) throws(DiskError) -> Result {
        try disk.state.withLock { (state) throws(DiskError) -> Result in
            guard state.isAlive(processNumber) else { throw .dead }
            return try body(&state)
        }
    }

    /// Counts the operation, asks the watcher which fault to inject, if any, and performs it.
    func perform<Result: Sendable>(
        _ action: Operation.Action, _ file: FileKind, _ path: String, byteCount: Int = 0,
        spoiled: ((inout DiskState) throws(DiskError) -> Result)? = nil, _ body: (inout DiskState) throws(DiskError) -> Result
    ) throws(DiskError) -> Result {
        let (operation, watch) = try inspect { (state) in
            state.operationCount += 1
            let operation = Operation(number: state.operationCount, action: action, file: file, path: path, byteCount: byteCount)
            state.counters.count(operation)
            return (operation, state.watch)
        }
        let fault = watch?(operation)
        return try inspect { (state) throws(DiskError) in
            switch fault {
            case nil: return try body(&state)
            case .failedSync:
                if let spoiled, action == .sync { return try spoiled(&state) }
                throw .inputOutput
            case .fullAtSync:
                guard action == .sync else { return try body(&state) }
                _ = try? spoiled?(&state)
                throw .full
            case .lostWrite, .misdirectedWrite:
                state.writeFault = fault
                defer { state.writeFault = nil }
                return try body(&state)
            case .error: throw .inputOutput
            case .full: throw action == .write ? .full : .inputOutput
            case .powerLoss:
                // An interrupted sync guarantees no durability. Any other operation has reached the cache.
                if action != .sync, action != .syncDirectory { _ = try body(&state) }
                state.isHalted = true
                throw .dead
            }
        }
    }
}
