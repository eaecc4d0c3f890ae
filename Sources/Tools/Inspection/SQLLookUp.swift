/// A query that needs only the rows of one key: `SELECT … FROM view WHERE key = '…'`, perhaps with further conditions and clauses.
///
/// This is not a full SQL parser. If in doubt, it does not treat a query as a lookup, which only makes the query slower.
package struct SQLLookUp {
    package let view: String
    package let key: [UInt8]

    private enum Token: Equatable {
        /// A name or a keyword in lower case, or one punctuation character.
        case word(String)
        case text([UInt8])
        /// A quoted name, or a parenthesized expression.
        case other
    }

    private static let optionsWithValue: Set<String> = ["separator", "newline", "nullvalue"]
    private static let trailingClauseKeywords: [Token] = ["group", "order", "limit"].map(Token.word)
    /// The keywords in whose presence an `AND` does not necessarily join two conditions that must both hold.
    private static let ambiguousKeywords: [Token] = ["or", "between", "case"].map(Token.word)

    /// `arguments` are those of `sqlite3`.
    package init?(arguments: [String]) {
        guard let query = Self.onlyQuery(in: arguments), var all = Self.tokens(of: query) else { return nil }
        if all.last == .word(";") { all.removeLast() }
        guard all.first == .word("select"), !all.dropFirst().contains(.word("select")), !all.contains(.word(";")) else { return nil }
        // Reject `IN name`, which reads another table without a `SELECT`.
        guard !zip(all, all.dropFirst()).contains(where: { $0 == .word("in") && $1 != .word("(") }) else { return nil }
        let rest = Array(Self.topLevelTokens(all).drop { $0 != .word("from") })
        guard rest.count > 3, case .word(let view) = rest[1], rest[2] == .word("where") else { return nil }
        let condition = rest.dropFirst(3).prefix { !Self.trailingClauseKeywords.contains($0) }
        guard !condition.contains(where: { Self.ambiguousKeywords.contains($0) }) else { return nil }
        for term in condition.split(separator: Token.word("and")) {
            guard case .text(let key)? = term.last, term.dropLast() == [.word("key"), .word("=")] else { continue }
            self.view = view
            self.key = key
            return
        }
        return nil
    }

    private static func onlyQuery(in arguments: [String]) -> String? {
        var queries: [String] = []
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            let name = String(argument.drop { $0 == "-" })
            if name == argument {
                queries.append(argument)
            } else if optionsWithValue.contains(name) {
                rest = rest.dropFirst()
            } else if name == "cmd" {
                // With `-cmd`, further queries may come from standard input.
                return nil
            }
        }
        return queries.count == 1 ? queries[0] : nil
    }

    /// Splits the query into tokens. Nil if it has a comment, a `[`, or an unterminated quote.
    private static func tokens(of query: String) -> [Token]? {
        func isInName(_ scalar: Unicode.Scalar) -> Bool {
            !scalar.isASCII || scalar.properties.isAlphabetic || "0123456789_$@:".unicodeScalars.contains(scalar)
        }
        var tokens: [Token] = []
        var rest = ArraySlice<Unicode.Scalar>(query.unicodeScalars)
        while let first = rest.popFirst() {
            switch (first, rest.first) {
            case ("-", "-"), ("/", "*"), ("[", _): return nil
            case (" ", _), ("\t", _), ("\n", _), ("\r", _): continue
            case ("'", _), ("\"", _), ("`", _):
                guard let text = readQuoted(upTo: first, from: &rest) else { return nil }
                tokens.append(first == "'" ? .text(text) : .other)
            default:
                var word = String(first)
                while isInName(first), rest.first.map(isInName) == true { word.unicodeScalars.append(rest.removeFirst()) }
                tokens.append(word.unicodeScalars.allSatisfy(\.isASCII) ? .word(word.lowercased()) : .other)
            }
        }
        return tokens
    }

    /// Reads up to the closing quote. A doubled quote stands for one.
    private static func readQuoted(upTo quote: Unicode.Scalar, from rest: inout ArraySlice<Unicode.Scalar>) -> [UInt8]? {
        var text: [UInt8] = []
        while let next = rest.popFirst() {
            if next == quote {
                guard rest.first == quote else { return text }
                rest.removeFirst()
            }
            text.append(contentsOf: next.utf8)
        }
        return nil
    }

    private static func topLevelTokens(_ tokens: [Token]) -> [Token] {
        var depth = 0
        var outer: [Token] = []
        for token in tokens {
            if depth == 0 { outer.append(token == .word("(") ? .other : token) }
            if token == .word("(") { depth += 1 }
            if token == .word(")") { depth -= 1 }
        }
        return outer
    }
}
