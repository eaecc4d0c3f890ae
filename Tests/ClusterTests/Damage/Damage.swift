import DecreeFuzzing
import DecreeProcesses
import DecreeRandomness
import Foundation
import Testing

/// One way to damage the files of a replica.
struct Damage: Sendable, CustomTestStringConvertible {
    /// The state of the node when its files are damaged.
    enum Moment {
        case stopped, killed, running
    }

    let testDescription: String
    let moment: Moment
    let apply: @Sendable (ReplicaFiles) throws -> Void

    init(_ name: String, _ moment: Moment, _ apply: @escaping @Sendable (ReplicaFiles) throws -> Void) {
        (testDescription, self.moment, self.apply) = (name, moment, apply)
    }

    /// By default, one damage for each way in which a node can react. `DECREE_DAMAGES=N` selects all of them, plus N random ones.
    static var selected: [Damage] {
        let environment = ProcessInfo.processInfo.environment
        guard let count = environment["DECREE_DAMAGES"].flatMap({ UInt64($0) }) else {
            let names = ["ledger: cut to half", "ledger: an older copy", "table: a bit of a row", "table WAL: deleted while in use"]
            return all.filter { names.contains($0.testDescription) }
        }
        let first = TestSeeds.first
        return all + (0..<count).map { random(seed: first &+ $0) }
    }

    private static let all: [Damage] =
        ofEach(.ledger) + ofEach(.table) + [
            Damage("ledger: a bit of an old row", .stopped) { try $0.flipRow(of: .ledger, "payload FROM log", order: "ASC") },
            Damage("ledger: a bit of the newest row", .stopped) { try $0.flipRow(of: .ledger, "payload FROM log", order: "DESC") },
            Damage("table: a bit of a row", .stopped) { try $0.flipRow(of: .table, "value FROM key_values", order: "ASC") },
            // A disk that does not honor syncs does this.
            Damage("ledger WAL: the last frames are lost", .killed) { files in
                let log = try files.path(.ledger) + "-wal"
                try edit(log) { $0 = $0.prefix(frameOffset(max(0, frameCount($0) - 3))) }
            },
            Damage("snapshot: a bit in the middle", .stopped) { try edit($0.snapshot()) { $0[$0.count / 2] ^= 1 } },
            Damage("snapshot: a bit in the middle, and no table", .stopped) { files in
                try edit(files.snapshot()) { $0[$0.count / 2] ^= 1 }
                try files.remove(.table, "", "-wal", "-shm")
            },
            Damage("everything: gone", .killed) { try FileManager.default.removeItem(atPath: $0.cluster.data(of: $0.node)) },
        ]

    private static func ofEach(_ kind: ReplicaFiles.Kind) -> [Damage] {
        func file(_ name: String, _ change: @escaping @Sendable (inout Data) -> Void) -> Damage {
            Damage("\(kind): \(name)", .stopped) { try edit($0.path(kind), change) }
        }
        func log(_ name: String, _ change: @escaping @Sendable (inout Data) -> Void) -> Damage {
            Damage("\(kind) WAL: \(name)", .killed) { files in
                try edit(files.path(kind) + "-wal") { if frameCount($0) > 0 { change(&$0) } }
            }
        }
        return [
            file("a bit of a page's header") { $0[$0.count / 2 / 4096 * 4096 + 9] ^= 8 },
            file("a bit of the file's header") { $0[20] ^= 1 },
            file("cut to half") { $0 = $0.prefix($0.count / 2) },
            file("emptied") { $0 = Data() },
            Damage("\(kind): missing", .stopped) { try $0.remove(kind, "") },
            Damage("\(kind): missing, with its WAL", .killed) { try $0.remove(kind, "", "-wal", "-shm") },
            Damage("\(kind): another node's", .stopped) { files in
                try files.replace(kind, with: ReplicaFiles(cluster: files.cluster, node: files.cluster.nodes[1]).saveCopy(of: kind))
            },
            Damage("\(kind): an older copy", .stopped) { try $0.replace(kind, with: $0.copy(of: kind)) },
            log("a bit in the middle") { $0[frameOffset(frameCount($0) / 2) + 2000] ^= 1 },
            log("a bit in the last frame") { $0[frameOffset(frameCount($0) - 1) + 2000] ^= 1 },
            log("cut within a frame") { $0 = $0.prefix($0.count * 7 / 10) },
            Damage("\(kind) WAL: missing", .killed) { try $0.remove(kind, "-wal") },
            Damage("\(kind) WAL: deleted while in use", .running) { try $0.remove(kind, "-wal") },
        ]
    }

    /// Flipped bits, a truncation or a block of zeros in any file of the replica.
    private static func random(seed: UInt64) -> Damage {
        Damage("random, DECREE_SEED=\(seed)", seed.isMultiple(of: 2) ? .stopped : .killed) { files in
            var random = SplitMix64(seed: seed)
            let paths = files.cluster.databases(of: files.node).filter { $0.contains("/shard1/") }.flatMap { [$0, $0 + "-wal"] }
            let filled = paths.filter { FileManager.default.contents(atPath: $0)?.isEmpty == false }
            try edit(filled[random.number(below: filled.count)]) { bytes in
                let offset = random.number(below: bytes.count)
                switch random.number(below: 5) {
                case 0: bytes = bytes.prefix(offset)
                case 1: bytes.resetBytes(in: offset..<min(bytes.count, offset + 512))
                case let kind:
                    for _ in 0..<[1, 2, 8][kind - 2] { bytes[random.number(below: bytes.count)] ^= 1 << random.number(below: 8) }
                }
            }
        }
    }

    static func edit(_ path: String, _ change: (inout Data) throws -> Void) throws {
        var bytes = try Data(contentsOf: URL(fileURLWithPath: path))
        try change(&bytes)
        try bytes.write(to: URL(fileURLWithPath: path))
    }

    private static func frameOffset(_ frame: Int) -> Int { 32 + frame * (24 + 4096) }

    /// Counts the valid frames of a write-ahead log: those that have the salt of its header.
    private static func frameCount(_ log: Data) -> Int {
        var count = 0
        while frameOffset(count + 1) <= log.count, log.dropFirst(frameOffset(count) + 8).prefix(8) == log[16..<24] { count += 1 }
        return count
    }
}

/// The files of a node's replica of `shard1`.
struct ReplicaFiles {
    enum Kind: CaseIterable {
        case ledger, table
    }

    let cluster: Cluster
    let node: Cluster.Node

    func path(_ kind: Kind) throws -> String { try newest("\(kind)") }
    func snapshot() throws -> String { try newest("snapshots/") }

    private func newest(_ name: String) throws -> String {
        if let path = cluster.databases(of: node).last(where: { $0.contains("/shard1/\(name)") }) { return path }
        throw HarnessFailure(description: "\(node.name) has no \(name)")
    }

    func query(_ kind: Kind, _ statements: String...) throws -> String { try Program.sqlite(path(kind), statements) }

    /// Where `saveCopy` puts its copy.
    func copy(of kind: Kind) -> String { "\(cluster.directory)/\(node.name)-\(kind).copy" }

    @discardableResult
    func saveCopy(of kind: Kind) throws -> String {
        unlink(copy(of: kind))
        _ = try query(kind, ".backup '\(copy(of: kind))'")
        return copy(of: kind)
    }

    func remove(_ kind: Kind, _ suffixes: String...) throws {
        let path = try path(kind)
        for suffix in suffixes { unlink(path + suffix) }
    }

    func replace(_ kind: Kind, with other: String) throws {
        let path = try path(kind)
        try remove(kind, "", "-wal", "-shm")
        try FileManager.default.copyItem(atPath: other, toPath: path)
    }

    /// Flips a bit within a long value of a column, which it finds in the file by its content.
    func flipRow(of kind: Kind, _ column: String, order: String) throws {
        let select = "SELECT hex(bytes) FROM (SELECT rowid AS id, \(column.replacing(" FROM", with: " AS bytes FROM")))"
        let values = try query(kind, "\(select) WHERE length(bytes) > 30 ORDER BY id \(order) LIMIT 50").split(separator: "\n").map { hex in
            let digits = hex.compactMap(\.hexDigitValue)
            return Data(stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) })
        }
        try Damage.edit(path(kind)) { bytes in
            let file = bytes
            guard let found = values.lazy.compactMap({ file.range(of: $0) }).first else { throw HarnessFailure(description: "no such row") }
            bytes[found.lowerBound + found.count / 2] ^= 1
        }
    }
}
