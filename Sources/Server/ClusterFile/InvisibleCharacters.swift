/// Finds characters that an editor shows as a space or not at all. They come from web pages, word processors and the tab key.
package struct InvisibleCharacters {
    private let lines: [Substring]
    private let file: String

    package init(in text: String, file: String) {
        lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
        self.file = file
    }

    /// Adds a hint about the first invisible character that may cause `problem`. Comments, and tabs after the indentation, are harmless.
    package func addingHint(to problem: ConfigurationProblem) -> ConfigurationProblem {
        for (index, line) in lines.enumerated() {
            let indentation = line.prefix { $0 == " " || $0 == "\t" }
            let rest = line.dropFirst(indentation.count).replacing("\t", with: " ").replacing(/(^| )#.*/, with: "")
            guard !rest.isEmpty, let names = Self.describe(in: indentation + rest) else { continue }
            let hint = "line \(index + 1) has \(names): type it again, with plain spaces"
            return ConfigurationProblem(file: problem.file, line: problem.line, text: "\(problem.text); \(hint)")
        }
        return problem
    }

    /// Warnings about invisible characters in a valid text. Tabs and comment lines are ignored.
    package var warnings: [ConfigurationProblem] {
        lines.indices.compactMap { index in
            let line = lines[index].replacing("\t", with: " ")
            guard line.first(where: { $0 != " " }) != "#", let names = Self.describe(in: line) else { return nil }
            return problemInLine(
                at: index, "has \(names), which would become part of a name, path or password: delete it unless you mean it")
        }
    }

    /// Names each kind of invisible character in the line, with its first column. Nil if the line has none.
    package static func describe(in line: Substring) -> String? {
        var seen: Set<Unicode.Scalar> = []
        let found = line.unicodeScalars.enumerated().filter { isInvisible($1) && seen.insert($1).inserted }
        return found.isEmpty ? nil : found.prefix(3).map { "\(name(of: $1)) in column \($0 + 1)" }.joined(separator: " and ")
    }

    private func problemInLine(at index: Int, _ text: String) -> ConfigurationProblem {
        ConfigurationProblem(file: file, line: index + 1, text: text)
    }

    private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
        guard !scalar.isASCII else { return scalar < " " || scalar == "\u{7F}" }
        return scalar.properties.isWhitespace || [.control, .format].contains(scalar.properties.generalCategory)
    }

    private static func name(of scalar: Unicode.Scalar) -> String {
        let code =
            "U+" + String(repeating: "0", count: max(0, 4 - String(scalar.value, radix: 16).count))
            + String(scalar.value, radix: 16, uppercase: true)
        switch scalar {
        case "\t": return "a tab"
        case "\u{A0}", "\u{202F}": return "a no-break space (\(code))"
        case "\u{200B}": return "a zero-width space (\(code))"
        case "\u{FEFF}": return "a byte order mark (\(code))"
        default: return "an invisible character (\(code))"
        }
    }
}
