import DecreeRows

/// An element of a `SORT` with its weight, a string or a number. Ties are broken by the element, so every replica gets the same order.
struct SortEntry {
    let element: Bytes
    var textWeight: Bytes = []
    var numberWeight: Double = 0

    func precedes(_ other: SortEntry) -> Bool {
        if textWeight != other.textWeight { return textWeight.precedes(other.textWeight) }
        return numberWeight != other.numberWeight ? numberWeight < other.numberWeight : element.precedes(other.element)
    }

    /// An encoding that sorts like `precedes`, whatever bytes are appended to it.
    var sortKey: Bytes {
        // Adding 0 turns -0 into 0.
        let bits = (numberWeight + 0).bitPattern
        return Self.escapedAndTerminated(textWeight) + Bytes(ordered: numberWeight < 0 ? ~bits : bits | 1 << 63)
            + Self.escapedAndTerminated(element)
    }

    /// Escapes each 0 as 0, 1, and appends 0, 0 as a terminator.
    private static func escapedAndTerminated(_ bytes: Bytes) -> Bytes {
        (bytes.contains(0) ? bytes.flatMap { $0 == 0 ? [0, 1] : [$0] } : bytes) + [0, 0]
    }
}
