import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

/// Files of a released version, in one archive of `Tests/Released`: directories of stopped and of killed nodes, backups, and their contents.
struct ReleasedFiles: Equatable, Sendable, CustomTestStringConvertible {
    /// A command, and the reply that the release gave to it.
    struct Answer {
        let database: Int
        let words: [[UInt8]]
        let reply: Reply
    }

    let commit: String

    static let first = ReleasedFiles(commit: "18473a9")
    static let second = ReleasedFiles(commit: "ef82275")
    static let third = ReleasedFiles(commit: "b5edd57")
    static let fourth = ReleasedFiles(commit: "0684cbd")
    static let fifth = ReleasedFiles(commit: "44203d5b")
    static let sixth = ReleasedFiles(commit: "d045a711")
    static let seventh = ReleasedFiles(commit: "f5c6db21")
    static let all = [first, second, third, fourth, fifth, sixth, seventh]

    var testDescription: String { commit }

    private func tar(_ words: String...) throws -> String {
        let archive = NSString.path(withComponents: URL(fileURLWithPath: #filePath).pathComponents.dropLast(3) + ["Released", commit])
        let (ending, output) = try Program.run(["tar", "-Jf", archive + ".tar.xz"] + words, seconds: 60)
        guard ending == .exited(0) else { throw HarnessFailure(description: "tar: \(ending) \(output)") }
        return output
    }

    func text(_ name: String) throws -> String { try tar("-xO", "./" + name) }

    /// The expected value of each key.
    func expected() throws -> [String: String] {
        let encoded = try JSONDecoder().decode([String: String].self, from: Data(try text("expected.json").utf8))
        return encoded.compactMapValues { Data(base64Encoded: $0).map { String(decoding: $0, as: UTF8.self) } }
    }

    func answers() throws -> [Answer] {
        try JSONDecoder().decode([Recorded].self, from: Data(try text("answers.json").utf8)).map { row in
            let parts = row.value.items
            guard parts.count == 3, case .integer(let database) = parts[0] else {
                throw HarnessFailure(description: "answers.json has \(row.value.shown)")
            }
            let words: [[UInt8]] = parts[1].items.map { if case .bulk(let bytes) = $0 { bytes } else { Array($0.shown.utf8) } }
            return Answer(database: Int(database), words: words, reply: parts[2])
        }
    }

    /// Gives the cluster the release's cluster file, with the cluster's own addresses, and unpacks `killed`, `stopped`, `backup` or `followed`.
    func unpack(_ folder: String, for cluster: Cluster) throws {
        let lines = try text("cluster.yaml").split(separator: "\n").map { line in
            cluster.nodes.first { line.hasPrefix("  \($0.name):") }.map(cluster.line) ?? String(line)
        }
        try lines.joined(separator: "\n").write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
        _ = try tar("-x", "--strip-components=2", "-C", cluster.directory, "./" + folder)
    }
}

/// A reply as JSON. Each character of a string is one byte (Latin-1).
private struct Recorded: Decodable {
    let value: Reply

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            value = .null
        } else if let text = try? container.decode(String.self) {
            value = .bulk(text.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) })
        } else if let number = try? container.decode(Int64.self) {
            value = .integer(number)
        } else {
            value = .array(try container.decode([Recorded].self).map(\.value))
        }
    }
}
