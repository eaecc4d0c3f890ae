package import DecreePaxos
package import DecreeSharding
import Yams

/// A cluster file without `tls` and users, as rows of text. Values stay YAML, so the rows carry every field that a cluster file may have.
///
///     nodes            dc1 dc2 dc3
///     nodes/dc1        { datacenter: A, peer: h:7101, client: h:7001 }
///     shards           shard1
///     shards/shard1    { keys: "a*", leader: dc1 }
///     settings         cluster reads
///     settings/reads   quorum
package struct ClusterRows: Hashable, Sendable {
    package private(set) var values: [String: String]

    /// The rows that list the names of the other rows. The order in these lists decides node numbers and replica placement.
    package static let lists = ["settings", "nodes", "shards"]
    /// The rows that `decree apply` adds to an operator's file: where it placed replicas, and which shards it added to cover all keys.
    package static let rowsAddedByApply: [String] = ["settings/placed", "settings/added"]
    private static let nodeLocalFields = ["tls", "users", "users-file"]

    package init(values: [String: String]) { self.values = values }

    /// Converts a cluster file to rows. `ClusterFile.parse` must have accepted the text.
    package init(text: String) {
        values = [:]
        var settings: [(name: String, value: Yams.Node)] = []
        for field in Self.fields(try? YAMLSource.compose(text)) where !Self.nodeLocalFields.contains(field.name) {
            if Self.lists.contains(field.name) { set(field.name, Self.fields(field.value)) } else { settings.append(field) }
        }
        set("settings", settings.sorted { $0.name < $1.name }.map { ($0.name, Self.backwardCompatibleForm($0.value, of: $0.name)) })
    }

    package var text: String {
        func lines(_ list: String, indent: String) -> String {
            names(list).map { "\(indent)\($0): \(values["\(list)/\($0)"] ?? "")\n" }.joined()
        }
        return lines("settings", indent: "") + "nodes:\n" + lines("nodes", indent: "  ") + "shards:\n" + lines("shards", indent: "  ")
    }

    /// Returns these rows as a cluster file, with the `tls` and user fields copied from `file`. If given, `users` replaces the user lines.
    package func text(withAccessOf file: String, users: [String]? = nil) -> String {
        let local = Self.fields(try? YAMLSource.compose(file)).filter { Self.nodeLocalFields.contains($0.name) }
        let lines: [String] = local.map { name, value in
            if name == "users", let users { "users: \(Self.yamlBlockScalar(users))\n" } else { "\(name): \(Self.inlineYAML(value))\n" }
        }
        return text + lines.joined()
    }

    /// Parses the rows into a cluster description. `source` is the name that errors use.
    package func cluster(source: String) throws(ExitFailure) -> ClusterDescription {
        let cluster: ClusterDescription
        do { cluster = try ClusterFile.parse(text, file: source) } catch { throw .configuration("\(source): \(error.text)") }
        guard ClusterRows(text: text) == self else { throw .configuration("\(source) has rows that no map may have: use decree apply") }
        return cluster
    }

    /// The shard's fields, each as `name: value`.
    package func fields(ofShard name: String) -> [String] { fields(ofRow: "shards/\(name)") }

    /// Sets a row, or deletes it if `value` is nil. A new shard is inserted after the one named `after`.
    package mutating func set(_ key: String, to value: String?, after: String? = nil) {
        let list = String(key.prefix { $0 != "/" })
        let name = String(key.drop { $0 != "/" }.dropFirst())
        var all = names(list).filter { $0 != name || value != nil }
        if value != nil, !all.contains(name) { all.insert(name, at: all.firstIndex { $0 == after }.map { $0 + 1 } ?? all.count) }
        values[list] = (list == "settings" ? all.sorted() : all).joined(separator: " ")
        values[key] = value.flatMap { try? YAMLSource.compose($0) }.map(Self.inlineYAML)
    }

    /// Removes the shard's fields that are named in `dropped`, and adds the `new` ones, which replace fields of the same names.
    package mutating func change(shard: String, dropping dropped: [String] = [], adding new: [String] = []) {
        change(row: "shards/\(shard)", dropping: dropped, adding: new)
    }

    package mutating func change(node: String, isDrained: Bool) {
        change(row: "nodes/\(node)", dropping: ["drained"], adding: isDrained ? ["drained: true"] : [])
    }

    /// The names of the nodes that are marked `removed`, by node ID.
    package var removedNodes: [NodeID: String] {
        let all = names("nodes").enumerated().filter { values["nodes/\($0.element)"] == "removed" }
        return Dictionary(uniqueKeysWithValues: all.map { (NodeID(rawValue: UInt16(clamping: $0.offset + 1)), $0.element) })
    }

    /// The keys of all rows of settings, nodes and shards, such as `nodes/dc1`.
    package var listedKeys: [String] { Self.lists.flatMap { list in names(list).map { "\(list)/\($0)" } } }

    /// The keys of the rows of settings, nodes and shards that were added, changed or removed since `former`.
    package func keys(changedSince former: ClusterRows) -> [String] {
        listedKeys.filter { values[$0] != former.values[$0] } + former.listedKeys.filter { values[$0] == nil }
    }

    /// Applies the difference between `original` and `edited` to these rows.
    package func applyingEdits(from original: ClusterRows, to edited: ClusterRows) -> ClusterRows {
        var result = self
        // An operator's own file lacks the `rowsAddedByApply` rows, so their absence is not an edit.
        for key in edited.keys(changedSince: original) where edited.values[key] != nil || !Self.rowsAddedByApply.contains(key) {
            result.values[key] = edited.values[key]
        }
        for list in Self.lists {
            let own = names(list)
            let other = edited.names(list)
            let takesOrder = other != original.names(list) && Set(other).isSuperset(of: own)
            let all = (takesOrder ? other : own + other.filter { !own.contains($0) }).filter { result.values["\(list)/\($0)"] != nil }
            result.values[list] = (list == "settings" ? all.sorted() : all).joined(separator: " ")
        }
        return result
    }

    /// Returns a copy of these rows in which every row that is equal in `one` and `other` has that common value.
    package func adoptingRows(commonOf one: ClusterRows, _ other: ClusterRows) -> ClusterRows {
        var common = one
        for key in one.keys(changedSince: other) { common.values[key] = values[key] }
        return applyingEdits(from: self, to: common)
    }

    private func fields(ofRow key: String) -> [String] {
        Self.fields(try? YAMLSource.compose(values[key] ?? "")).map { "\($0.name): \(Self.inlineYAML($0.value))" }
    }

    private mutating func change(row key: String, dropping dropped: [String], adding new: [String]) {
        func name(_ field: String) -> String { String(field.prefix { $0 != ":" }) }
        let kept = fields(ofRow: key).filter { !(dropped + new.map(name)).contains(name($0)) }
        set(key, to: "{ \((kept + new).joined(separator: ", ")) }")
    }

    private func names(_ list: String) -> [String] { values[list]?.split(separator: " ").map(String.init) ?? [] }

    private mutating func set(_ list: String, _ fields: [(name: String, value: Yams.Node)]) {
        values[list] = fields.map(\.name).joined(separator: " ")
        for (name, value) in fields { values["\(list)/\(name)"] = Self.inlineYAML(value) }
    }

    private static func fields(_ node: Yams.Node?) -> [(name: String, value: Yams.Node)] {
        let all = (node?.mapping.flatMap(YAMLNormalization.pairs) ?? []).map { (name: $0.key.scalar?.string ?? "", value: $0.value) }
        // Keep a delimiter such as `none`. Releases before 0.7.0 accept any word there, and their maps must read back unchanged.
        return all.filter { !YAMLNormalization.isUnset($1, of: $0) || $0 == "family-delimiter" && $1.scalar?.string != "" }
    }

    /// Converts a setting to a form that releases before 0.5.0 can read, since they read the map too. They accept no fractions, and times
    /// only as `300ms`, `5s` or `2m`.
    private static func backwardCompatibleForm(_ value: Yams.Node, of setting: String) -> Yams.Node {
        var value = value
        if setting == "limits" {
            for (name, limit) in fields(value) {
                guard let text = limit.scalar?.string, text.contains("."), let count = Quantity.byteCount(text) else { continue }
                value[name] = Yams.Node(String(count))
            }
        } else if ["request-timeout", "staleness"].contains(setting), let text = value.scalar?.string,
            text.wholeMatch(of: /\+?[0-9]+(?:ms|s|m)/) == nil, let count = Quantity.time(text, in: .milliseconds)
        {
            value = Yams.Node("\(count)ms")
        }
        return value
    }

    /// Formats lines as a YAML block scalar. Falls back on a quoted string, since a block can't be empty or hold every character.
    private static func yamlBlockScalar(_ lines: [String]) -> String {
        guard !lines.isEmpty, lines.joined().utf8.allSatisfy({ 0x20...0x7E ~= $0 }) else {
            return quotedIfNeeded(lines.joined(separator: "\n") + "\n")
        }
        return (["|"] + lines).joined(separator: "\n  ")
    }

    private static func inlineYAML(_ node: Yams.Node) -> String {
        if let text = node.scalar?.string { return quotedIfNeeded(text) }
        if let items = node.sequence { return "[" + items.map(inlineYAML).joined(separator: ", ") + "]" }
        return "{ " + fields(node).map { "\($0.name): \(inlineYAML($0.value))" }.joined(separator: ", ") + " }"
    }

    private static func quotedIfNeeded(_ text: String) -> String {
        func isWord(_ character: Character?) -> Bool { character.map { $0.isASCII && ($0.isLetter || $0.isNumber) } ?? false }
        if isWord(text.first), isWord(text.last), text.allSatisfy({ isWord($0) || "-_.:".contains($0) }) { return text }
        let characters = text.unicodeScalars.map { scalar -> String in
            if scalar == "\"" || scalar == "\\" { return "\\" + String(scalar) }
            if scalar == "\n" { return "\\n" }
            if 0x20...0x7E ~= scalar.value || scalar.properties.isAlphabetic { return String(scalar) }
            let digits = String(scalar.value, radix: 16)
            return "\\U" + String(repeating: "0", count: 8 - digits.count) + digits
        }
        return "\"" + characters.joined() + "\""
    }
}

extension ClusterRows: Codable {
    package init(from decoder: any Decoder) throws { values = try [String: String](from: decoder) }
    package func encode(to encoder: any Encoder) throws { try values.encode(to: encoder) }
}
