import DecreeClusterFile
import DecreeStatus
import Foundation
import Synchronization

/// The files of a running import: its state, and what a live source has sent. One process at a time uses them.
final class ImportFolder {
    private static let lockName: String = "import.lock"
    private static let cutOverLockName: String = "cut-over.lock"

    /// Serializes calls of `isLocked`, which briefly takes the file lock to test it. A concurrent call would see the folder as locked.
    private static let lockProbeMutex = Mutex<Void>(())

    let path: String

    private var lock: Int32 = -1
    /// The file that a process locks to request the cut-over. The lock ends with that process, so no stale request remains.
    private var cutOverLockDescriptor: Int32 = -1

    var snapshotPath: String { path + "/snapshot.rdb" }
    var expiryListPath: String { path + "/expiry-list" }
    var primariesPath: String { path + "/primaries.json" }
    private var statePath: String { path + "/import.json" }
    private var lockPath: String { "\(path)/\(Self.lockName)" }
    private var cutOverLockPath: String { "\(path)/\(Self.cutOverLockName)" }

    /// The file of a scan's digests. Scans alternate between two files, since the previous one is needed until the state is saved.
    func digestsPath(ofScan number: Int) -> String { "\(path)/digests-\(number % 2)" }

    init(_ path: String) throws(ExitFailure) {
        self.path = path
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw OutputFile.failure("make", path) }
        try OutputFile.syncParent(ofDirectory: path)
    }

    deinit { for descriptor in [lock, cutOverLockDescriptor] where descriptor >= 0 { close(descriptor) } }

    /// Returns false if another process has locked the folder.
    func tryToLock() throws(ExitFailure) -> Bool {
        if lock < 0 { lock = try Self.openFile(lockPath) }
        return flock(lock, LOCK_EX | LOCK_NB) == 0
    }

    /// Asks the running import to cut over, and waits until its process has ended.
    func requestCutOver() throws(ExitFailure) {
        cutOverLockDescriptor = try Self.openFile(cutOverLockPath)
        guard flock(cutOverLockDescriptor, LOCK_SH) == 0, flock(lock, LOCK_EX) == 0 else { throw OutputFile.failure("lock", lockPath) }
    }

    var isCutOverRequested: Bool { Self.isCutOverRequested(in: path) }
    var hasImport: Bool { [statePath, primariesPath].contains(where: FileManager.default.fileExists(atPath:)) }

    static func isCutOverRequested(in path: String) -> Bool { isLocked("\(path)/\(cutOverLockName)") }

    static func isInUse(_ path: String) -> Bool { isLocked("\(path)/\(lockName)") }

    private static func isLocked(_ path: String) -> Bool {
        lockProbeMutex.withLock { _ in
            let descriptor = open(path, O_RDONLY | O_CLOEXEC)
            guard descriptor >= 0 else { return false }
            defer { close(descriptor) }
            return flock(descriptor, LOCK_EX | LOCK_NB) != 0
        }
    }

    private static func openFile(_ path: String) throws(ExitFailure) -> Int32 {
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw OutputFile.failure("open", path) }
        return descriptor
    }

    func readState() throws(ExitFailure) -> ImportState? { try Self.read(statePath) }

    static func read<Value: Decodable>(_ path: String) throws(ExitFailure) -> Value? {
        guard let data = FileManager.default.contents(atPath: path) else { return nil }
        guard let value = try? JSONDecoder().decode(Value.self, from: data) else {
            throw .inputOutput("\(path) is damaged: \(ImportState.startOverAdvice)")
        }
        return value
    }

    func save(_ state: ImportState) throws(ExitFailure) {
        let file = try OutputFile(statePath)
        try file.write(Array(JSONText.of(state).utf8))
        try file.finish()
    }

    /// Deletes the import's data files. Its state and any unrelated files stay.
    func removeData() {
        let files: [String] = [
            snapshotPath, expiryListPath, digestsPath(ofScan: 0), digestsPath(ofScan: 1), ChangeSpool.originPath(in: path),
        ]
        for file in files {
            unlink(file)
            unlink(file + ".part")
        }
        for start in ChangeSpool.fileStartOffsets(in: path) { unlink(ChangeSpool.path(start, in: path)) }
    }

    func removeState() {
        unlink(statePath)
        removeData()
    }

    func remove() {
        removeState()
        unlink(cutOverLockPath)
        unlink(lockPath)
        rmdir(path)
    }
}
