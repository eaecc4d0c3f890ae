import DecreeSharding
import DecreeClient
package import DecreeClusterFile
import DecreeNodeDirectory
import DecreeStorage
import Foundation

/// `decree verify` of a backup in any form. It reads all files that a restore reads, and prints a line for each finding.
package struct BackupVerification {
    private let root: String
    /// Replaces `root` in the output, since a stream's files have temporary paths.
    private let displayedRootPath: String
    private let environment: StorageEnvironment = .onRealFileSystem()
    private var problemCount: Int = 0

    /// Returns whether the backup is intact. `kind` is the classification of `root`.
    package static func run(_ kind: DataPath, at root: String, shownAs name: String) throws(ExitFailure) -> Bool {
        var verification = BackupVerification(root, shownAs: name)
        let subject = try mapToExitFailure { try verification.checkBackup(kind) }
        let count = verification.problemCount
        printNow("\(subject): \(count == 0 ? "sound" : counted(count, "problem"))")
        return count == 0
    }

    private init(_ root: String, shownAs displayedRootPath: String) {
        self.root = root
        self.displayedRootPath = displayedRootPath
    }

    private static func isFile(_ path: String) -> Bool {
        var isDirectory: ObjCBool = false
        return FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory) && !isDirectory.boolValue
    }

    /// Checks the backup, and returns a description of it for the summary line.
    private mutating func checkBackup(_ kind: DataPath) throws -> String {
        if let part = kind.warning { reportProblem("INCOMPLETE", part) }
        switch kind {
        case .file(let path, _), .tableWithoutLog(let path): return checkFile(path)
        case .continuousBackup: return try checkContinuousBackup()
        case .backup(let path), .node(let path), .replica(let path): return try checkPlainBackup(path)
        }
    }

    private mutating func checkFile(_ path: String) -> String {
        checkAndReport(path) {
            try Self.checkRows(path)
            _ = try SavedUsers(backup: path)
        }
        return "a backup in one file"
    }

    private mutating func checkPlainBackup(_ directory: String) throws -> String {
        let manifest: BackupManifest
        do { manifest = try BackupManifest.read(directory) } catch {
            throw ExitFailure.inputOutput(error.description.replacing(root, with: displayedRootPath))
        }
        for shard in manifest.shards {
            let path = "\(directory)/\(shard.file)"
            checkAndReport(path) {
                try RestorePlan.check(path, shard)
                try Self.checkRows(path)
            }
        }
        if manifest.usersVersion ?? 0 > 0 { checkAndReport("\(directory)/\(SavedUsers.name)") { _ = try SavedUsers(backup: directory) } }
        checkClusterFile(in: directory, of: manifest)
        if let warning = manifest.warning { printFinding("note", warning) }
        return "a backup of cluster \(manifest.cluster), taken at \(manifest.takenAt)"
    }

    private mutating func checkContinuousBackup() throws -> String {
        let listed = try GenerationManifest.all(inCopy: root)
        for path in GenerationManifest.generations(in: root) where !listed.contains(where: { $0.directory == path }) {
            if listed.isEmpty || GenerationManifest.isTruncated(in: path) {
                reportProblem("INCOMPLETE", "\(path) has no complete \(GenerationManifest.name)")
            } else {
                printFinding("note", "\(path) has not begun, and a restore leaves it out")
            }
        }
        let until = try listed.compactMap { try checkGeneration($0.manifest, in: $0.directory) }.max()
        return "a followed backup that reaches \(until.map(TimeText.of) ?? "no instant")"
    }

    /// Checks one generation, and returns the latest time that it can restore. Nil if it is unusable.
    private mutating func checkGeneration(_ listed: GenerationManifest, in directory: String) throws -> UInt64? {
        for path in try RoundFiles(in: directory, environment.fileSystem).damagedPaths() {
            reportProblem("DAMAGED", "\(path) has a damaged line")
        }
        if GenerationManifest.first(in: directory, environment.fileSystem) == nil {
            let path = "\(directory)/\(GenerationManifest.name)"
            reportProblem(
                Self.isFile(path) && !GenerationManifest.isTruncated(in: directory) ? "DAMAGED" : "INCOMPLETE", "\(path) can't be read")
        }
        let copy = try GenerationContents(listed, in: directory, environment: environment)
        if let incompleteReason = copy.incompleteReason {
            reportProblem(
                copy.isDamaged ? "DAMAGED" : "INCOMPLETE", "\(directory) does not reach \(TimeText.of(listed.until)): \(incompleteReason)")
        }
        guard let held = copy.manifest else { return nil }
        let formerCount = problemCount
        for shard in held.shards where shard.slot > 0 {
            let path = GenerationManifest.tablePath(of: shard.name, in: directory)
            checkAndReport(path) {
                try BackupGeneration(held, in: directory).checkSnapshot(of: shard)
                try Self.checkRows(path)
            }
        }
        if let version = held.usersVersion { checkUsers(SavedUsers.name(ofVersion: version), in: directory) }
        if let text = held.clusterFile {
            do { _ = try ParsedFile(text: text, name: "the cluster file of \(directory)") } catch { reportProblem("DAMAGED", "\(error)") }
        } else {
            checkClusterFile(in: directory)
        }
        guard problemCount == formerCount else { return nil }
        printFinding("ok", "\(directory): its logs reach from \(TimeText.of(held.since)) to \(TimeText.of(held.until))")
        return held.until
    }

    private mutating func checkUsers(_ name: String, in directory: String) {
        checkAndReport("\(directory)/\(name)") { _ = try SavedUsers(in: directory, named: name) }
    }

    private mutating func checkClusterFile(in directory: String, of manifest: BackupManifest? = nil) {
        let path = "\(directory)/\(SavedClusterFile.name)"
        guard Self.isFile(path) || manifest?.hashes?[SavedClusterFile.name] != nil else {
            return printFinding("note", "\(path) is not there: a restore needs --config")
        }
        checkAndReport(path) {
            _ = try ParsedFile(path: path)
            try manifest?.checkHash(of: SavedClusterFile.name, in: directory)
        }
    }

    private static func checkRows(_ path: String) throws(ExitFailure) {
        guard let problem = SnapshotVerification.findings(inSnapshot: path).first(where: { $0.severity != .intact }) else { return }
        throw .inputOutput(problem.message)
    }

    private mutating func checkAndReport(_ path: String, _ body: () throws -> Void) {
        guard access(path, R_OK) == 0 else {
            return reportProblem(errno == ENOENT ? "INCOMPLETE" : "UNCHECKED", OutputFile.failure("read", path).description)
        }
        do { try body() } catch { return reportProblem("DAMAGED", "\(error)") }
        printFinding("ok", "\(path): sound")
    }

    private mutating func reportProblem(_ label: String, _ line: String) {
        problemCount += 1
        printFinding(label, line)
    }

    private func printFinding(_ label: String, _ line: String) {
        printNow(label.padding(toLength: 12, withPad: " ", startingAt: 0) + line.replacing(root, with: displayedRootPath))
    }
}
