import Foundation

/// Simulated damage to one file of a stopped server. It hits a stored value, since a server never rereads most random offsets.
package struct FileDamage {
    package enum Kind: String, CaseIterable, Sendable {
        case bit = "changed bit"
        /// A block is reverted to its earlier contents.
        case lostWrite = "lost write"
    }

    /// A file, and the offsets at which it holds one value. All are damaged, since only the server knows which copy is in use.
    package struct Target {
        /// The path within the data directory.
        package let name: String
        let offsets: [Int]
    }

    private static let blockBytes = 4096
    /// Length of the value prefix to search for. It is unique, and rarely spans two pages. No checked value is shorter.
    private static let searchPrefixBytes = 20

    private let path: String
    /// The damaged bytes, by their offset.
    private var damagedBytes: [Int: Data] = [:]

    /// Damages the target. `former` is an earlier copy of the directory.
    package init(_ kind: Kind, at target: Target, in directory: String, former: String) throws {
        path = "\(directory)/\(target.name)"
        let present = try Self.contents(of: path)
        let earlier = try Self.contents(of: "\(former)/\(target.name)")
        for offset in target.offsets {
            let start = offset - offset % Self.blockBytes
            switch kind {
            case .bit:
                let last = min(offset + Self.searchPrefixBytes, present.count) - 1
                damagedBytes[offset] = Data(Array(present[offset..<last]) + [present[last] ^ 1])
            case .lostWrite: damagedBytes[start] = Self.block(of: earlier, at: start).prefix(present.count - start)
            }
        }
        guard try !isOnDisk() else { throw BenchFailure("the damage would not change \(target.name): try another --seed") }
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
        for (offset, bytes) in damagedBytes {
            try file.seek(toOffset: UInt64(offset))
            try file.write(contentsOf: bytes)
        }
        try file.close()
    }

    /// The files that hold a value, in the order of their names.
    package static func targets(holding value: [UInt8], in directory: String) throws -> [Target] {
        let pattern = Data(value.prefix(searchPrefixBytes))
        return try files(in: directory).compactMap { name in
            let bytes = try contents(of: "\(directory)/\(name)")
            var offsets: [Int] = []
            while let found = bytes.range(of: pattern, in: (offsets.last ?? -1) + 1..<bytes.count) { offsets.append(found.lowerBound) }
            return offsets.isEmpty ? nil : Target(name: name, offsets: offsets)
        }
    }

    /// Chooses where to damage a server whose values can't be found, because it compresses or encrypts them. Takes the file with the most
    /// changed blocks, and the middle one of those blocks.
    package static func fallbackTarget(in directory: String, former: String) throws -> Target {
        let changes = try files(in: directory).map { name in
            let present = try contents(of: "\(directory)/\(name)")
            let earlier = try contents(of: "\(former)/\(name)")
            let starts = stride(from: 0, to: present.count, by: blockBytes)
            return Target(name: name, offsets: starts.filter { block(of: present, at: $0) != block(of: earlier, at: $0) })
        }
        guard let most = changes.max(by: { $0.offsets.count < $1.offsets.count }), !most.offsets.isEmpty else {
            throw BenchFailure("its writes have changed no file, so there is nothing to damage: turn on its persistence")
        }
        return Target(name: most.name, offsets: [most.offsets[most.offsets.count / 2]])
    }

    /// Whether all of the damage is still present in the file.
    package func isOnDisk() throws -> Bool {
        let bytes = try Self.contents(of: path)
        return damagedBytes.allSatisfy { bytes.dropFirst($0.key).prefix($0.value.count) == $0.value }
    }

    private static func files(in directory: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: directory).sorted().filter {
            try FileManager.default.attributesOfItem(atPath: "\(directory)/\($0)")[.type] as? FileAttributeType == .typeRegular
        }
    }

    /// A file's contents. Empty if the file does not exist.
    private static func contents(of path: String) throws -> Data {
        do {
            return try Data(contentsOf: URL(fileURLWithPath: path), options: .alwaysMapped)
        } catch CocoaError.fileReadNoSuchFile {
            return Data()
        }
    }

    /// The block at `start`, padded with zeros beyond the end of the file.
    private static func block(of bytes: Data, at start: Int) -> Data {
        let block = Array(bytes.dropFirst(start).prefix(blockBytes))
        return Data(block + Array(repeating: 0, count: blockBytes - block.count))
    }
}
