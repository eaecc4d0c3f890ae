import DecreeRESP

extension Reply {
    /// The first word of an error.
    var errorCode: String? {
        guard case .error(let text) = self else { return nil }
        return String(text.prefix { $0 != " " })
    }

    /// The cluster could not take the command just then, and nothing has happened.
    var isRefusal: Bool { ["UNAVAILABLE", "BUSY", "TRYAGAIN"].contains(errorCode) }

    /// The command may have happened, or may still happen.
    var isIndeterminate: Bool { errorCode == "INDETERMINATE" }

    /// One line for people. Different replies give different lines.
    var shown: String {
        switch self {
        case .simple(let text): "+" + text
        case .error(let text): "-" + text
        case .integer(let number): "\(number)"
        case .bulk(let bytes): "\"" + bytes.map { Unicode.Scalar($0).escaped(asASCII: true) }.joined() + "\""
        case .null: "null"
        case .array(let items): "[" + items.map(\.shown).joined(separator: ", ") + "]"
        default: "\(self)"
        }
    }
}
