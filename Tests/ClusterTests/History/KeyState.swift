import DecreeRESP
import DecreeRESPWriter
import Foundation

/// A key's value in a common form, whether it came from a node, `decree history` or `decree sql`.
struct KeyState: Equatable {
    var type = "none"
    /// The elements, each as `name=value`. Sorted, unless the key is a list.
    var items: [String] = []
    /// In seconds since 1970.
    var expiresAt: Int?

    var unordered: KeyState { KeyState(type: type, items: items.sorted(), expiresAt: expiresAt) }

    static func read(_ key: String, _ client: RESPClient) throws -> KeyState {
        func ask(_ name: String, _ rest: String...) throws -> Reply { try client.ask([name, key] + rest) }
        func pairs(_ reply: Reply) -> [String] {
            let words = reply.items.compactMap(\.text)
            return stride(from: 0, to: words.count, by: 2).map { "\(words[$0])=\(words[$0 + 1])" }
        }
        var state = KeyState(type: try ask("TYPE").text ?? "")
        if case .integer(let time) = try ask("EXPIRETIME"), time > 0 { state.expiresAt = Int(time) }
        switch state.type {
        case "string": state.items = ["=\(try ask("GET").text ?? "")"]
        case "hash": state.items = pairs(try ask("HGETALL"))
        case "zset": state.items = pairs(try ask("ZRANGE", "0", "-1", "WITHSCORES"))
        case "set": state.items = try ask("SMEMBERS").items.map { "=\($0.text ?? "")" }
        case "list": state.items = try ask("LRANGE", "0", "-1").items.map { "=\($0.text ?? "")" }
        case "stream":
            state.items = try ask("XRANGE", "-", "+").items.map { "\($0.items[0].text ?? "")=\($0.items[1].items[1].text ?? "")" }
        default: break
        }
        return state.type == "list" ? state : state.unordered
    }

    static let query = """
        SELECT key, type, unixepoch(expires_at) FROM key_sizes;
        SELECT key, '=' || value FROM strings; SELECT key, field || '=' || value FROM hash_fields;
        SELECT key, member || '=' || CAST(score AS INTEGER) FROM zset_members; SELECT key, '=' || member FROM set_members;
        SELECT key, '=' || value FROM list_elements ORDER BY position; SELECT key, id || '=' || value FROM stream_fields
        """

    /// Reads the answer to `query`.
    static func all(inRows text: String) -> [String: KeyState] {
        var all: [String: KeyState] = [:]
        for cells in text.split(separator: "\n").map({ $0.components(separatedBy: "|") }) {
            if cells.count == 3 { all[cells[0]] = KeyState(type: cells[1], expiresAt: Int(cells[2])) }
            if cells.count == 2 { all[cells[0]]?.items.append(cells[1]) }
        }
        return all.mapValues { $0.type == "list" ? $0 : $0.unordered }
    }
}

/// The output of `decree history --json`.
struct PrintedHistory: Decodable {
    struct Change: Decodable {
        let node: String?
        let shard: String
        let slot: Int
        let name: String
        let cause: String
        let hasWaited: Bool
        let commands: [String]
        let type: String
        let value: String?
        let expiresAt: String?
        let isWhole: Bool?
        let added: [Item]?
        let removed: [Item]?
    }

    struct Item: Decodable {
        let name: String?
        let value: String?
        let fields: [String]?

        var text: String { "\(name ?? "")=\(value ?? fields?.last ?? "")" }
    }

    var changes: [Change]
    let notes: [String]

    /// The key's known states, in order.
    var states: [KeyState] {
        var items: [String] = []
        return changes.filter { $0.type != "unknown" }.map { change in
            if change.isWhole != false { items = change.value.map { ["=\($0)"] } ?? [] }
            for item in change.removed ?? [] {
                if let index = items.firstIndex(of: item.text) { items.remove(at: index) } else { items.append("never had \(item.text)") }
            }
            items += (change.added ?? []).map(\.text)
            let time = change.expiresAt.flatMap { try? Date($0.prefix(19) + "Z", strategy: .iso8601) }
            return KeyState(type: change.type, items: items.sorted(), expiresAt: time.map { Int($0.timeIntervalSince1970) })
        }
    }
}
