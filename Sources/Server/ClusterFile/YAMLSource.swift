import Yams

/// A YAML file that is being parsed. It remembers the line of each field, for error messages.
final class YAMLSource {
    let file: String
    private var lines: [String: Int] = [:]

    init(file: String) { self.file = file }

    /// Parses without guessing the types of scalars. All are read as text, and the regular expressions for guessing would slow each start.
    static func compose(_ text: String) throws -> Yams.Node? { try Yams.compose(yaml: text, .basic) }

    func recordLine(_ path: String, line: Int?) { lines[path] = line }

    /// A problem with the field at `path`. It names the line of that field, or else of the nearest enclosing field.
    func problem(at path: String, _ text: String) -> ConfigurationProblem {
        var prefix = Substring(path)
        while lines[String(prefix)] == nil, let dot = prefix.lastIndex(of: ".") { prefix = prefix[..<dot] }
        return ConfigurationProblem(file: file, line: lines[String(prefix)], text: path.isEmpty ? text : "\(path): \(text)")
    }

    func root(of text: String) throws(ConfigurationProblem) -> YAMLFields {
        let root: Yams.Node?
        do {
            root = try Self.compose(text)
        } catch {
            throw problem(with: error)
        }
        guard let root else {
            throw ConfigurationProblem(file: file, line: nil, text: "is empty; a cluster file has cluster, nodes and shards")
        }
        recordLine("", line: root.mark?.line)
        return try YAMLFields(root, path: "", in: self)
    }

    private func problem(with error: any Error) -> ConfigurationProblem {
        switch error as? YamlError {
        case .scanner(let context, let problem, let mark, _), .parser(let context, let problem, let mark, _),
            .composer(let context, let problem, let mark, _):
            let around = context.map { "\($0.text) in line \($0.mark.line): " } ?? ""
            // YAML reads a value that begins with a star, as in `keys: *`, as an alias.
            let hint = (around + problem).contains("alias") ? "; write a value that begins with * in quotes" : ""
            return ConfigurationProblem(file: file, line: mark.line, text: "no valid YAML: \(around)\(problem)\(hint)")
        case .duplicatedKeysInMapping(let duplicates, let context):
            return ConfigurationProblem(
                file: file, line: context.mark.line, text: "'\(duplicates[0])' stands twice in one place; keep one of them")
        case .reader(let problem, _, _, _):
            return ConfigurationProblem(file: file, line: nil, text: "no valid YAML: \(problem)")
        case .no, .memory, .writer, .emitter, .representer, .dataCouldNotBeDecoded, nil:
            return ConfigurationProblem(file: file, line: nil, text: "no valid YAML")
        }
    }
}
