import DecreeBench
import Foundation
import Testing

@Suite("Damage to a server's file")
final class FileDamageTests {
    private let root = NSTemporaryDirectory() + "decree-damage-\(UUID().uuidString)"
    private let padding = [UInt8](repeating: 7, count: 4096)
    private let old = CheckedValues(size: 4096).value(of: 5, number: 1)
    private let new = CheckedValues(size: 4096).value(of: 5, number: 2)
    private var data: String { root + "/data" }
    private var former: String { root + "/former" }

    init() throws {
        for folder in [data, former] { try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true) }
        let files = ["former/table": padding + old + padding, "data/table": padding + new + padding, "data/log": old + new + new]
        for (name, bytes) in files { try Data(bytes).write(to: URL(fileURLWithPath: "\(root)/\(name)")) }
        try FileManager.default.createSymbolicLink(atPath: data + "/link", withDestinationPath: "table")
    }

    deinit {
        try? FileManager.default.removeItem(atPath: root)
    }

    @Test func damageTargetsListEachFileContainingTheValueOnce() throws {
        #expect(try FileDamage.targets(holding: new, in: data).map(\.name) == ["log", "table"])
    }

    @Test func bitDamageFlipsOneBitInEachCopyOfValue() throws {
        try damage(.bit, "log")
        #expect(try zip(read("log"), old + new + new).map { ($0 ^ $1).nonzeroBitCount }.reduce(0, +) == 2)
    }

    @Test func injectedLostOverwriteLeavesTheOldBytes() throws {
        try damage(.lostWrite, "table")
        #expect(try read("table") == padding + old + padding)
    }

    @Test func injectedLostAppendLeavesZeros() throws {
        try damage(.lostWrite, "log")
        #expect(try read("log") == old + Array(repeating: 0, count: 8192))
    }

    @Test(arguments: FileDamage.Kind.allCases) func damageIsGoneOnceItsFileIsDeleted(kind: FileDamage.Kind) throws {
        let done = try damage(kind, "table")
        #expect(try done.isOnDisk())
        try FileManager.default.removeItem(atPath: data + "/table")
        #expect(try !done.isOnDisk())
    }

    @Test func fallbackFileToDamageIsTheMostChangedOne() throws {
        #expect(try FileDamage.fallbackTarget(in: data, former: former).name == "log")
    }

    @Test func choosingFallbackFileToDamageFailsIfNoFileChanged() {
        #expect(throws: BenchFailure.self) { try FileDamage.fallbackTarget(in: self.data, former: self.data) }
    }

    @discardableResult
    private func damage(_ kind: FileDamage.Kind, _ name: String) throws -> FileDamage {
        let target = try #require(try FileDamage.targets(holding: new, in: data).first { $0.name == name })
        return try FileDamage(kind, at: target, in: data, former: former)
    }

    private func read(_ name: String) throws -> [UInt8] { Array(try Data(contentsOf: URL(fileURLWithPath: "\(data)/\(name)"))) }
}
