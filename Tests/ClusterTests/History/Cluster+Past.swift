import DecreeProcesses
import Foundation
import Testing

/// The output of `decree undo --json`.
struct PrintedUndo: Decodable {
    struct Command: Decodable {
        let name: String
        let isTransaction: Bool
    }

    struct Key: Decodable {
        let key: String
        let action: String
    }

    let commands: [Command]
    let keys: [Key]
    let notes: [String]

    func keys(to action: String) -> [String] { keys.filter { $0.action == action }.map(\.key) }
}

extension Cluster {
    /// Returns a time after all writes so far and before any later one, once the continuous backup covers it.
    @discardableResult func reachedInstant() -> String {
        let now = Date().timeIntervalSince1970 + 0.002
        expect(Deadline(60).wait { followedUntil(followed) > now + 0.002 }, "the follower does not keep up")
        return "\(now)"
    }

    func history(of key: String, in path: String, _ options: String = "") throws -> PrintedHistory {
        try json(of: "history \(key) --from \(path) \(options)", endsWith: 0)
    }

    /// The name of the last command that changed the key, such as `low:12.3`.
    func lastCommand(of key: String) throws -> String { try history(of: key, in: "dc1").changes.last?.name ?? "" }

    @discardableResult func undo(_ options: String, from path: String = "followed", endsWith code: Int32 = 0) throws -> PrintedUndo {
        try json(of: "undo \(options) --from \(path) --endpoint \(nodes[0].client)", endsWith: code)
    }

    private func json<Value: Decodable>(of command: String, endsWith code: Int32) throws -> Value {
        try script("mkdir -p scratch; decree \(command) --json > printed.json", endsWith: code, says: "")
        return try JSONDecoder().decode(Value.self, from: Data(contentsOf: URL(fileURLWithPath: directory + "/printed.json")))
    }
}
