/// Formats a list of names for a sentence. Long lists are abbreviated, since a cluster may have a thousand shards.
package enum NameList {
    private static let namesShownMax: Int = 4

    /// Joins the names: `a`, `a and b`, `a, b and c`, or `a, b, c and 191 more`.
    package static func text(_ names: [String]) -> String {
        let shown = names.count > namesShownMax ? names.prefix(namesShownMax - 1) + ["\(names.count - namesShownMax + 1) more"] : names
        guard let last = shown.last, shown.count > 1 else { return shown.first ?? "" }
        return shown.dropLast().joined(separator: ", ") + " and " + last
    }
}
