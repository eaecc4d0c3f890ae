import Foundation

/// Tracks what would survive a power cut in some directories.
///
/// Syncing a file makes its bytes durable, and syncing a directory makes its entries durable. Either also makes the path to it durable.
/// POSIX does not promise the latter, but Linux's file systems do it for a new file, and etcd and Valkey rely on it.
struct SyncedTree {
    /// A note for reports on what the simulated power cut covers.
    static let limitationsNote: String =
        "The power cut takes back every write, rename and deletion that was not synced, and evicts the files from the page cache. "
        + "Before it the syncs stall, and the last ones never end. "
        + "It leaves out torn or reordered writes, and disks that lie. It does not see overwrites by mmap, "
        + "writev, O_TRUNC or io_uring, and counts only fsync and fdatasync as syncs."

    private var roots: [(path: String, directory: SyncedFile)] = []
    private var files: [SyncedFile.Identity: SyncedFile] = [:]
    /// The first error in recording a sync. `restore` throws it, since the lost data would otherwise be blamed on the server.
    private var failure: (any Error)?

    init(roots paths: [String]) throws {
        for path in paths {
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
            guard let directory = try track(path), let resolved = Self.target(of: directory.procPath) else { continue }
            roots.append((resolved, directory))
        }
    }

    /// The tracked file at `path`. Nil if nothing of it is synced.
    func file(at path: String) -> SyncedFile? { SyncedFile.Identity(path).flatMap { files[$0] } }

    /// Records a sync of an open file or directory. `procPath` is its descriptor's entry in `/proc`.
    mutating func recordSync(of procPath: String) {
        do {
            guard !roots.isEmpty, let path = Self.target(of: procPath),
                let root = roots.first(where: { (path + "/").hasPrefix($0.path + "/") }), let file = try track(procPath)
            else { return }
            if file.isDirectory { try markEntriesDurable(of: file) } else { file.recordSync() }
            var parent: SyncedFile? = root.directory
            for name in path.dropFirst(root.path.count).split(separator: "/") {
                parent = try parent.flatMap { try markEntryDurable(String(name), of: $0) }
            }
        } catch {
            failure = failure ?? error
        }
    }

    func restore() throws {
        if let failure { throw failure }
        for (path, directory) in roots {
            try FileManager.default.moveItem(atPath: path, toPath: path + ".cut")
            try directory.restore(at: path)
            try FileManager.default.removeItem(atPath: path + ".cut")
        }
    }

    private mutating func markEntriesDurable(of directory: SyncedFile) throws {
        guard !directory.isDeleted else { return }
        let names = try FileManager.default.contentsOfDirectory(atPath: directory.procPath + "/.")
        for name in names { _ = try markEntryDurable(name, of: directory) }
        directory.entries = directory.entries.filter { names.contains($0.key) }
        // Stop tracking deleted files. One that a synced directory entry still names stays alive through that entry.
        files = files.filter { !$0.value.isDeleted }
    }

    private mutating func markEntryDurable(_ name: String, of directory: SyncedFile) throws -> SyncedFile? {
        guard let file = try track("\(directory.procPath)/\(name)") else { return nil }
        if directory.entries[name] !== file, !file.hasSeveralNames {
            // A rename is atomic, so remove the former name.
            for other in files.values { other.entries = other.entries.filter { $0.value !== file } }
        }
        directory.entries[name] = file
        return file
    }

    private mutating func track(_ path: String) throws -> SyncedFile? {
        if let known = file(at: path) { return known }
        guard SyncedFile.Identity(path) != nil, let file = try SyncedFile(path), let identity = SyncedFile.Identity(file.procPath) else {
            return nil
        }
        files[identity] = files[identity] ?? file
        return files[identity]
    }

    /// The path of an open file. Nil if its process has ended.
    private static func target(of procPath: String) -> String? {
        var bytes = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(procPath, &bytes, bytes.count)
        return count > 0 ? String(decoding: bytes[..<count], as: UTF8.self) : nil
    }
}
