import DecreeRESP

extension Reply {
    /// The first word of an error.
    var errorCode: String? {
        guard case .error(let text) = self else { return nil }
        return String(text.prefix { $0 != " " })
    }

    /// Whether the cluster temporarily refused the command, which had no effect.
    var isRefusal: Bool { ["UNAVAILABLE", "BUSY", "TRYAGAIN"].contains(errorCode) }

    /// Whether the outcome is unknown: the command may have taken effect, or may still do so.
    var isIndeterminate: Bool { errorCode == "INDETERMINATE" }

    /// A readable one-line form. Different replies give different lines.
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
