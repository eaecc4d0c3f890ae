import DecreeRandomness

/// A disk's contents and the machine's cache over it. Every method does its work or throws and changes nothing.
struct DiskState {
    private(set) var names = NameSpace()
    private var files: [FileID: SimulatedFile] = [:]
    private var lastFile: FileID = 0
    /// Counts the starts of the machine, or of its one process. Handles from before the last start are dead.
    private(set) var processNumber: UInt64 = 1
    /// The power has failed, and has not come back.
    var isHalted = false
    var random: SplitMix64
    var counters = DiskCounters()
    var operationCount: UInt64 = 0
    /// The limit in bytes for all files together. Nil means no limit.
    var capacity: Int?
    /// The silent fault to inject into the current write.
    var writeFault: Fault?
    var watch: (@Sendable (Operation) -> Fault?)?

    init(seed: UInt64) { random = SplitMix64(seed: seed) }

    func isAlive(_ processNumber: UInt64) -> Bool { processNumber == self.processNumber && !isHalted }

    func file(_ file: FileID) -> SimulatedFile? { files[file] }

    /// Returns the file's ID. If there is no such file, `creates` says whether to create it.
    mutating func open(_ path: String, kind: FileKind, creates: Bool) throws(DiskError) -> FileID {
        if let file = names.names[path] { return file }
        guard creates, names.contains(directory: NameSpace.directory(of: path)) else { throw .missing }
        let file = makeFile(kind)
        names.change(.link(name: path, file))
        return file
    }

    /// Creates an unnamed file, which disappears when the process ends.
    mutating func makeFile(_ kind: FileKind) -> FileID {
        lastFile += 1
        files[lastFile] = SimulatedFile(kind: kind)
        return lastFile
    }

    mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: Int, to file: FileID) throws(DiskError) {
        let growth = offset + bytes.count - (files[file]?.contents.count ?? 0)
        if let capacity, growth > 0, usedBytes + growth > capacity { throw .full }
        guard let writeFault, let length = files[file]?.contents.count else { return files[file]?.write(bytes, at: offset) ?? () }
        // The file system records the new length, even if the disk loses the bytes.
        if growth > 0 { files[file]?.truncate(to: length + growth) }
        guard writeFault == .misdirectedWrite else { return }
        let page = Int.random(in: 0...(length + max(growth, 0) - bytes.count) / 4096, using: &random)
        files[file]?.write(bytes, at: page * 4096)
    }

    mutating func truncate(_ file: FileID, to length: Int) { files[file]?.truncate(to: length) }

    mutating func sync(_ file: FileID) { files[file]?.sync() }

    mutating func isSynced(_ file: FileID) -> Bool { files[file]?.isSynced() ?? true }

    mutating func loseSync(_ file: FileID) { files[file]?.loseSync(using: &random) }

    mutating func syncDirectory(_ path: String) { names.sync(directory: path) }

    mutating func delete(_ path: String) throws(DiskError) {
        guard names.names[path] != nil else { throw .missing }
        names.change(.unlink(name: path))
    }

    mutating func rename(_ path: String, to other: String) throws(DiskError) {
        guard let file = names.names[path] else { throw .missing }
        names.change(.rename(from: path, to: other, file))
    }

    mutating func flip(bit: Int, ofByte offset: Int, in file: FileID) { files[file]?.flip(bit: bit, ofByte: offset) }

    mutating func crash(using random: inout some RandomNumberGenerator) {
        for id in files.keys.sorted() { files[id]?.crash(using: &random) }
        names.crash(using: &random)
        beginProcess()
    }

    /// Starts the process again. Unsynced data stays in the machine's cache.
    mutating func beginProcess() {
        processNumber += 1
        isHalted = false
        let kept = names.reachable
        files = files.filter { kept.contains($0.key) }
    }

    var usedBytes: Int { names.names.values.reduce(0) { $0 + (files[$1]?.contents.count ?? 0) } }
}
