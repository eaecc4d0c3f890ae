import DecreeBench
import Foundation
import Testing

@Suite("What a device has done")
final class BlockDeviceTests {
    /// A disk with one partition, as sysfs shows them.
    private let disk: String = NSTemporaryDirectory() + "decree-sysfs-\(UUID().uuidString)"

    init() throws {
        for folder in ["mq", "queue", "part1"] {
            try FileManager.default.createDirectory(atPath: "\(disk)/\(folder)", withIntermediateDirectories: true)
        }
        try write("1\n", to: "\(disk)/queue/iostats")
    }

    deinit {
        try? FileManager.default.removeItem(atPath: disk)
    }

    @Test func diskReportsBytesAndIOsPerOperation() throws {
        let expected: [String: Double] = [
            "written per operation": 4096, "disk reads per operation": 0.5, "disk writes per operation": 2,
            "disk flushes per operation": 0.1,
        ]
        #expect(try costsOfTenOperations(at: disk) == expected)
    }

    @Test func partitionReportsReadsAndWritesButNoFlushes() throws {
        let names: [String] = try costsOfTenOperations(at: "\(disk)/part1").keys.sorted()
        #expect(names == ["disk reads per operation", "disk writes per operation", "written per operation"])
    }

    @Test func diskWithIOStatisticsOffIsUnknown() throws {
        try write("0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n", to: "\(disk)/stat")
        try write("0\n", to: "\(disk)/queue/iostats")
        #expect(BlockDevice(folder: disk) == nil)
    }

    @Test func fileSystemWithoutDeviceHasNoIOStatistics() {
        #expect(BlockDevice(holding: "/proc") == nil)
        #expect(BlockDevice.note(for: "/proc").contains("are unknown"))
    }

    private func costsOfTenOperations(at folder: String) throws -> [String: Double] {
        try write("     100 1 1 1      200 1   3000 1 0 1 1 1 1 1 1 40 1\n", to: "\(folder)/stat")
        let device = try #require(BlockDevice(folder: folder))
        let before = try #require(device.read())
        try write("     105 9 9 9      220 9   3080 9 0 9 9 9 9 9 9 41 9\n", to: "\(folder)/stat")
        let figures: [Figure] = try #require(device.read()).figures(since: before, operations: 10)
        return Dictionary(uniqueKeysWithValues: figures.map { ($0.name, $0.value) })
    }

    private func write(_ text: String, to path: String) throws { try text.write(toFile: path, atomically: true, encoding: .utf8) }
}
