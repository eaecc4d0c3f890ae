import DecreeRandomness
import Foundation

/// The ways in which a disk may damage a table's file.
enum PageDamage: CaseIterable {
    case bit, zeroedSector, olderPage, swappedPages, olderFile

    private static let pageBytes = 4096

    /// Damages the file in place, since a node may have it open. Returns a description of the damage.
    func apply(to path: String, older olderPath: String, using random: inout SplitMix64) throws -> String {
        let older = try Data(contentsOf: URL(fileURLWithPath: olderPath))
        let file = try FileHandle(forUpdating: URL(fileURLWithPath: path))
        defer { try? file.close() }
        let bytes = try file.readToEnd() ?? Data()
        func put(_ data: Data, at offset: Int) throws {
            try file.seek(toOffset: UInt64(offset))
            try file.write(contentsOf: data)
        }
        func pick(_ size: Int, where isChanged: (Range<Int>) -> Bool) throws -> Range<Int> {
            let all = (0..<bytes.count / size).map { $0 * size..<($0 + 1) * size }
            guard let range = all.shuffled(using: &random).first(where: isChanged) else { throw HarnessFailure(description: "no \(self)") }
            return range
        }
        func name(_ range: Range<Int>) -> String { "page \(range.lowerBound / Self.pageBytes + 1)" }
        switch self {
        case .bit:
            let sector = try pick(512) { bytes[$0] != Data(count: 512) }
            let offset = sector.lowerBound + random.number(below: 512)
            try put(Data([bytes[offset] ^ (1 << (random.next() % 8))]), at: offset)
            return "a bit of byte \(offset % Self.pageBytes) in \(name(sector))"
        case .zeroedSector:
            let sector = try pick(512) { bytes[$0] != Data(count: 512) }
            try put(Data(count: 512), at: sector.lowerBound)
            return "zeros at byte \(sector.lowerBound % Self.pageBytes) of \(name(sector))"
        case .olderPage:
            let page = try pick(Self.pageBytes) { $0.upperBound <= older.count && older[$0] != bytes[$0] }
            try put(older[page], at: page.lowerBound)
            return "an older \(name(page))"
        case .swappedPages:
            let first = try pick(Self.pageBytes) { _ in true }
            let second = try pick(Self.pageBytes) { bytes[$0] != bytes[first] }
            try put(bytes[first], at: second.lowerBound)
            try put(bytes[second], at: first.lowerBound)
            return "\(name(first)) swapped with \(name(second))"
        case .olderFile:
            try put(older, at: 0)
            try file.truncate(atOffset: UInt64(older.count))
            return "an older file beneath its -wal"
        }
    }
}
