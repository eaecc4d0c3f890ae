/// Finds characters that look like a blank or like nothing in an editor. They come from web pages, word processors and the tab key.
package struct InvisibleCharacters {
    private let lines: [Substring]
    private let file: String
    private let firstLine: Int

    /// `firstLine` is the number that the text's first line has in the file.
    package init(in text: String, file: String, firstLine: Int = 1) {
        lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
        self.file = file
        self.firstLine = firstLine
    }

    /// Returns `problem`, or one that names the characters that cause it. They count as its cause only if the text has another result
    /// without them. `problemOf` parses a text, and returns nil if it is valid.
    package func explaining(_ problem: ConfigurationProblem, problemOf: (String) -> ConfigurationProblem?) -> ConfigurationProblem {
        let suspects: [Int] = lines.indices.filter { Self.names(in: lines[$0]) != nil }
        func remains(afterCleaning count: Int) -> Bool {
            var cleaned = lines
            for index in suspects.prefix(count) { cleaned[index] = Self.cleaned(lines[index]) }
            return problemOf(cleaned.joined(separator: "\n")) == problem
        }
        guard !suspects.isEmpty, !remains(afterCleaning: suspects.count) else { return problem }
        // Bisect for the line that makes the difference, since earlier lines may have harmless tabs.
        var (harmless, enough) = (0, suspects.count)
        while enough - harmless > 1 {
            let middle = (harmless + enough) / 2
            if remains(afterCleaning: middle) { harmless = middle } else { enough = middle }
        }
        let index = suspects[harmless]
        return Self.names(in: lines[index]).map { finding(at: index, "has \($0): type the line again, with plain blanks") } ?? problem
    }

    /// The warnings for a valid text. Tabs and comments get none.
    package var warnings: [ConfigurationProblem] {
        lines.indices.compactMap { index in
            let line = lines[index].replacing("\t", with: " ")
            guard line.first(where: { $0 != " " }) != "#", let names = Self.names(in: line) else { return nil }
            return finding(at: index, "has \(names), which a name, path or password takes in: delete it unless you mean it")
        }
    }

    /// Names each kind of invisible character in the line, with its first column. Nil if the line has none.
    package static func names(in line: Substring) -> String? {
        var seen: Set<Unicode.Scalar> = []
        let found = line.unicodeScalars.enumerated().filter { isInvisible($1) && seen.insert($1).inserted }
        return found.isEmpty ? nil : found.prefix(3).map { "\(name(of: $1)) in column \($0 + 1)" }.joined(separator: " and ")
    }

    private func finding(at index: Int, _ text: String) -> ConfigurationProblem {
        ConfigurationProblem(file: file, line: firstLine + index, text: text)
    }

    private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
        guard !scalar.isASCII else { return scalar < " " || scalar == "\u{7F}" }
        return scalar.properties.isWhitespace || [.control, .format].contains(scalar.properties.generalCategory)
    }

    private static func cleaned(_ line: Substring) -> Substring {
        let scalars = line.unicodeScalars.compactMap { isInvisible($0) ? ($0.properties.isWhitespace ? " " : nil) : $0 }
        return Substring(Substring.UnicodeScalarView(scalars))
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
