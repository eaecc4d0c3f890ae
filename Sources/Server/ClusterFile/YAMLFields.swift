import Yams

/// The fields of one YAML mapping. The caller reads the fields it knows, and `rejectUnknownFields` then rejects the rest.
struct YAMLFields {
    let path: String
    private let source: YAMLSource
    private let pairs: [(name: String, value: Yams.Node)]
    private var requestedFieldNames: [String] = []

    init(_ node: Yams.Node, path: String, in source: YAMLSource) throws(ConfigurationProblem) {
        self.path = path
        self.source = source
        guard let mapping = node.mapping else { throw source.problem(at: path, "must have fields, as 'name: value' or { name: value }") }
        guard let merged = YAMLNormalization.pairs(of: mapping) else {
            throw source.problem(at: path, "'<<' takes fields, as in <<: *name, from at most \(YAMLNormalization.mergedMappingsMax) places")
        }
        var pairs: [(name: String, value: Yams.Node)] = []
        for (key, value) in merged {
            guard let name = key.scalar?.string else { throw source.problem(at: path, "the name of a field must be a plain word") }
            source.recordLine(Self.fieldPath(path, name), line: key.mark?.line ?? value.mark?.line)
            pairs.append((name, value))
        }
        self.pairs = pairs
    }

    /// The mapping's own name, which is the last part of its path.
    var name: String { String(path[(path.lastIndex(of: ".").map(path.index(after:)) ?? path.startIndex)...]) }

    var file: String { source.file }

    func isScalar(_ field: String) -> Bool { pairs.contains { $0.name == field && $0.value.scalar != nil } }

    /// Whether the field is present, but empty or `null`.
    func isNull(_ field: String) -> Bool { pairs.contains { $0.name == field && YAMLNormalization.isNull($0.value) } }

    /// How the field's text is written: plain, in quotes, or as a block.
    func style(of field: String) -> Yams.Node.Scalar.Style? { pairs.first { $0.name == field }?.value.scalar?.style }

    func problem(_ text: String) -> ConfigurationProblem { source.problem(at: path, text) }

    func problem(_ field: String, _ text: String) -> ConfigurationProblem { source.problem(at: Self.fieldPath(path, field), text) }

    mutating func optionalText(_ field: String) throws(ConfigurationProblem) -> String? {
        guard let value = readValue(field) else { return nil }
        guard let text = value.scalar?.string else { throw problem(field, "must be one plain value") }
        return text
    }

    mutating func text(_ field: String) throws(ConfigurationProblem) -> String {
        guard let text = try optionalText(field) else { throw missingFieldProblem(field) }
        return text
    }

    /// A list of plain values, as `[a, b]` or with one on each line. Nil where the field is missing.
    mutating func optionalList(_ field: String) throws(ConfigurationProblem) -> [String]? {
        guard let value = readValue(field) else { return nil }
        let texts = value.sequence.map { $0.map { $0.scalar?.string ?? "" } } ?? []
        guard !texts.isEmpty, texts.allSatisfy({ !$0.isEmpty }) else {
            throw problem(field, "must be a list of plain values, as in [a, b]")
        }
        return texts
    }

    /// Reads a mapping from user-chosen names to lists. Returns an empty one if the field is missing.
    mutating func lists(_ field: String) throws(ConfigurationProblem) -> [String: [String]] {
        guard var outer = try optionalMapping(field) else { return [:] }
        var lists: [String: [String]] = [:]
        for name in outer.pairs.map(\.name) { lists[name] = try outer.optionalList(name) }
        return lists
    }

    mutating func optionalMapping(_ field: String) throws(ConfigurationProblem) -> YAMLFields? {
        guard let value = readValue(field) else { return nil }
        return try YAMLFields(value, path: Self.fieldPath(path, field), in: source)
    }

    /// Reads the mappings under user-chosen names, in the file's order. An entry whose value is just `word` yields nil.
    mutating func mappings(_ field: String, or word: String? = nil) throws(ConfigurationProblem) -> [YAMLFields?] {
        guard let value = readValue(field) else { throw missingFieldProblem(field) }
        let outer = try YAMLFields(value, path: Self.fieldPath(path, field), in: source)
        var mappings: [YAMLFields?] = []
        for (name, value) in outer.pairs {
            guard !name.contains(".") else { throw outer.problem(name, "a name can't have a '.' in it") }
            let isWord = word != nil && value.scalar?.string == word
            mappings.append(isWord ? nil : try YAMLFields(value, path: Self.fieldPath(outer.path, name), in: source))
        }
        return mappings
    }

    func rejectUnknownFields() throws(ConfigurationProblem) {
        guard let other = pairs.first(where: { !requestedFieldNames.contains($0.name) }) else { return }
        throw problem(other.name, "is not known here: the fields are \(requestedFieldNames.joined(separator: ", "))")
    }

    func missingFieldProblem(_ field: String) -> ConfigurationProblem {
        if isNull(field) { return problem(field, "has no value") }
        if let other = pairs.first(where: { !requestedFieldNames.contains($0.name) && isLikelyTypo($0.name, field) }) {
            return problem(other.name, "is not known here: did you mean '\(field)'?")
        }
        return path.isEmpty ? problem("'\(field)' is missing") : problem("has no '\(field)'; add it")
    }

    /// Guesses whether one name is a typo of the other: both have about the same length, and nearly the same letters.
    private func isLikelyTypo(_ one: String, _ other: String) -> Bool {
        abs(one.count - other.count) <= 1 && Set(one).symmetricDifference(Set(other)).count <= 2
    }

    private mutating func readValue(_ field: String) -> Yams.Node? {
        requestedFieldNames.append(field)
        return pairs.first { $0.name == field && !YAMLNormalization.isUnset($0.value, of: field) }?.value
    }

    private static func fieldPath(_ path: String, _ field: String) -> String { path.isEmpty ? field : "\(path).\(field)" }
}
