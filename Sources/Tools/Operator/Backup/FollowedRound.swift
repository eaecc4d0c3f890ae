import Foundation
import Storage

/// A line of a generation's `rounds.jsonl`: what one round has changed in `follow.json`. If a copy of the directory has older logs than its
/// `follow.json`, these lines say which instant it has.
struct FollowedRound: Codable {
    let until: UInt64
    /// The shards whose logs have grown.
    let ends: [String: UInt64]
    let usersVersion: Int?

    private static let name: String = "rounds.jsonl"

    /// `former` is nil in the first round.
    init(from former: FollowManifest?, to manifest: FollowManifest) {
        let before: [String: UInt64] = former?.ends ?? [:]
        ends = manifest.ends.filter { before[$0.key] != $0.value }
        until = manifest.until
        usersVersion = manifest.usersVersion
    }

    /// Returns the offset of the next line.
    func write(in directory: String, at offset: UInt64, _ fileSystem: any StorageFileSystem) throws -> UInt64 {
        let encoder: JSONEncoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        let line: [UInt8] = Array(try encoder.encode(self)) + [UInt8(ascii: "\n")]
        try fileSystem.write(line, to: "\(directory)/\(Self.name)", at: offset)
        try fileSystem.sync("\(directory)/\(Self.name)")
        return offset + UInt64(line.count)
    }

    /// Passes the rounds within the first `byteCount` bytes to `body`, until that returns false or a line is cut short.
    static func read(in directory: String, byteCount: UInt64, _ fileSystem: any StorageFileSystem, while body: (FollowedRound) -> Bool)
        throws(StorageError)
    {
        let path: String = "\(directory)/\(name)"
        let decoder: JSONDecoder = JSONDecoder()
        guard let size = try fileSystem.byteCount(of: path), size > 0 else { return }
        for line in try fileSystem.read(path, at: 0, count: Int(min(size, byteCount))).split(separator: UInt8(ascii: "\n")) {
            guard let round = try? decoder.decode(FollowedRound.self, from: Data(line)), body(round) else { return }
        }
    }
}
