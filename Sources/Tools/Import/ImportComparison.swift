import DecreeSharding
import DecreeClient
import DecreeClusterFile
import DecreeHashing
import DecreeRDB
import DecreeRESP
import DecreeRows

/// `decree import --check`: compares a snapshot with the cluster, key by key and element by element.
final class ImportComparison {
    private struct PendingCheck {
        let key: RDBFileReader.Key
        let readCheck: ValueComparison.ReadCheck
        /// Whether this is the last read for its key, which compares the expiry time.
        let isLast: Bool
    }

    private static let reportedDifferencesMax: Int = 100
    /// The most hashes of source keys that are in memory at a time, while looking for keys that only the cluster has.
    private static let keyHashesInMemoryMax: Int = 2_000_000

    private let target: ImportTarget
    private let allowsOtherKeys: Bool
    private var progress = ThrottledProgressLine()
    private var batch: [PendingCheck] = []
    private var batchByteCount: Int = 0
    /// The first difference found for the key that is being compared.
    private var difference: String?
    private var differenceCount: Int = 0
    private var keyCount: Int = 0
    /// Whether an unfinished import has left marker keys or held (postponed) expiry times in the cluster.
    private(set) var hasUnfinishedImport: Bool = false
    /// For each database, the number of source keys found in the cluster. Keys that may expire before the final count are left out.
    private var foundKeyCounts: [UInt64: Int64] = [:]

    init(_ target: ImportTarget, allowsOtherKeys: Bool) {
        self.target = target
        self.allowsOtherKeys = allowsOtherKeys
    }

    /// Returns whether the cluster matches the source. `sources` has the files of each server.
    func run(_ sources: [[SourceFile]]) throws -> Bool {
        let files = try sources.map(Self.snapshot)
        let whole = files.reduce(0) { $0 + $1.byteCount }
        var before = 0
        var libraries: Set<Bytes> = []
        for file in files {
            try file.readSnapshot { item, offset, reader in
                progress.print("has compared \(ThrottledProgressLine.percentText(before + offset, of: whole))")
                switch item {
                case .library(let source): libraries.insert(source)
                case .key(let key): try compare(key, &reader, hasExactTimes: file.hasExactTimes)
                }
            }
            before += file.byteCount
        }
        try flush()
        try compare(libraries)
        for (database, count) in try target.keyCountsByDatabase() where !allowsOtherKeys && count != foundKeyCounts[UInt64(database.number)]
        {
            try findOtherKeys(in: database, than: files)
        }
        printNow(
            "\(counted(keyCount, "key")) and \(counted(libraries.count, "function library", plural: "function libraries")) compared: \(counted(differenceCount, "difference"))"
        )
        return differenceCount == 0
    }

    private static func snapshot(among files: [SourceFile]) throws -> SourceFile {
        let file = files[0]
        if try file.hasSnapshot {
            let end: Int = try file.readSnapshot(verifies: true) { item, _, reader in
                if case .key(let key) = item { _ = try reader.readValue(of: key) { _ in } }
            }
            if try !file.hasCommands(at: end), files.dropFirst().allSatisfy({ $0.byteCount == 0 }) { return file }
        }
        throw ExitFailure.usage("--check can't replay the commands of an AOF: start a Redis with it, and name that with --from")
    }

    private func report(_ messageSubject: String, _ text: String) {
        differenceCount += 1
        if differenceCount <= Self.reportedDifferencesMax { printNow("\(messageSubject) \(text)") }
    }

    private func compare(_ key: RDBFileReader.Key, _ reader: inout RDBFileReader, hasExactTimes: Bool) throws {
        keyCount += 1
        // In servers older than RDB version 10, a replica's TTL starts only when the command arrives, so allow a tolerance.
        var value = ValueComparison(
            key: key.name, toleranceMilliseconds: reader.version < 10 || !hasExactTimes ? 60_000 : 0)
        let hasDatabase = key.database < Database.count
        let foreign: String? = try reader.readValue(of: key) { chunk in
            for readCheck in value.checks(about: chunk) where hasDatabase {
                try add(PendingCheck(key: key, readCheck: readCheck, isLast: false), byteCount: chunk.byteCount)
            }
        }
        guard hasDatabase else { return report(ImportRequest.messageSubject(key: key.name, in: key.database), "is missing") }
        if let readCheck = value.lengthCheck { try add(PendingCheck(key: key, readCheck: readCheck, isLast: false)) }
        let expiry = value.expiryCheck(key.expiresAt)
        let last: ValueComparison.ReadCheck =
            foreign.map { text in .init(words: expiry.words) { _ in "has \(text) in the source" } } ?? expiry
        try add(PendingCheck(key: key, readCheck: last, isLast: true))
    }

    private func add(_ asked: PendingCheck, byteCount: Int = 0) throws {
        if batch.count >= 1000 || batchByteCount >= 1 << 20 || batch.last?.key.database != asked.key.database { try flush() }
        batch.append(asked)
        batchByteCount += byteCount
    }

    private func flush() throws {
        guard let first = batch.first else { return }
        let replies = try target.ask(batch.map(\.readCheck.words), in: ImportLimits.database(first.key.database))
        for (asked, reply) in zip(batch, replies) {
            let found = asked.readCheck.describeDifference(reply)
            let isMissing = asked.isLast && (reply == .integer(-2) || reply.errorText != nil)
            difference = isMissing ? found : difference ?? found
            guard asked.isLast else { continue }
            if case .integer(let time) = reply, HeldExpiryTimes.range ~= time { hasUnfinishedImport = true }
            if reply == .integer(-1) { foundKeyCounts[asked.key.database, default: 0] += 1 }
            let isLasting = asked.key.expiresAt.map { $0 > ValueComparison.now + 86_400_000 } ?? false
            if isLasting, !isMissing, reply != .integer(-1) { foundKeyCounts[asked.key.database, default: 0] += 1 }
            guard let text = difference.take(), asked.key.expiresAt ?? .max > ValueComparison.now else { continue }
            report(ImportRequest.messageSubject(key: asked.key.name, in: asked.key.database), text)
        }
        batch = []
        batchByteCount = 0
    }

    private func compare(_ libraries: Set<Bytes>) throws {
        let reply = try target.ask([["FUNCTION", "LIST", "WITHCODE"].map(Bytes.init(word:))], in: .first)[0]
        let own = Set<Bytes>(reply.items.compactMap { $0.items.last?.bulk })
        func messageSubject(_ source: Bytes) -> String {
            "the library \(String(decoding: source.prefix { $0 != 10 }.prefix(80), as: UTF8.self))"
        }
        for source in libraries.subtracting(own) { report(messageSubject(source), "is missing or has other code") }
        for source in own.subtracting(libraries) where !allowsOtherKeys { report(messageSubject(source), "is only in the cluster") }
    }

    private func findOtherKeys(in database: Database, than files: [SourceFile]) throws {
        let passCount = UInt64(keyCount / Self.keyHashesInMemoryMax + 1)
        let marker = Bytes(ImportWriter.markerKeyPrefix.utf8)
        for pass in 0..<passCount {
            var hashes: Set<UInt64> = []
            for file in files {
                try file.readSnapshot { item, _, reader in
                    guard case .key(let key) = item else { return }
                    _ = try reader.readValue(of: key) { _ in }
                    if key.database == database.number, case let hash = Checksum.of(key.name), hash % passCount == pass {
                        hashes.insert(hash)
                    }
                }
            }
            try target.forEachPageOfKeys(in: database) { keys in
                if keys.contains(where: { $0.firstRange(of: marker) != nil }) { hasUnfinishedImport = true }
                let others: [Bytes] = keys.filter {
                    let hash = Checksum.of($0)
                    return hash % passCount == pass && !hashes.contains(hash) && $0.firstRange(of: marker) == nil
                }
                for (key, reply) in zip(others, try target.ask(others.map { [Bytes(word: "PEXPIRETIME"), $0] }, in: database)) {
                    // Skip a key whose true expiry time has passed, since its deletion may not have arrived from the source yet.
                    guard case .integer(let time) = reply, time == -1 || HeldExpiryTimes.trueTime(time) > ValueComparison.now else {
                        continue
                    }
                    report(ImportRequest.messageSubject(key: key, in: database.number), "is only in the cluster")
                }
            }
        }
    }
}

extension RDBChunk {
    fileprivate var byteCount: Int {
        switch self {
        case .string(let string): string.count
        case .hash(let fields): fields.reduce(0) { $0 + $1.name.count + $1.value.count + 32 }
        case .set(let items), .list(let items): items.reduce(0) { $0 + $1.count + 16 }
        case .sortedSet(let members): members.reduce(0) { $0 + $1.name.count + 32 }
        case .entries(let entries): entries.lazy.flatMap(\.fields).reduce(0) { $0 + $1.count + 16 }
        case .streamEnd: 16 << 10
        }
    }
}
