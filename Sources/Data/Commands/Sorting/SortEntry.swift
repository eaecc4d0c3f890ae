import DecreeRows

/// An element of a `SORT` with its weight, which is a text or a number. The elements break ties, so that every replica gets the same order.
struct SortEntry {
    let element: Bytes
    var text: Bytes = []
    var number: Double = 0

    func precedes(_ other: SortEntry) -> Bool {
        if text != other.text { return text.precedes(other.text) }
        return number != other.number ? number < other.number : element.precedes(other.element)
    }

    /// Bytes that have the same order, whatever follows them.
    var orderedBytes: Bytes {
        // The sum turns -0 into 0.
        let bits: UInt64 = (number + 0).bitPattern
        return Self.terminated(text) + Bytes(ordered: number < 0 ? ~bits : bits | 1 << 63) + Self.terminated(element)
    }

    /// A 1 follows each 0, and two zeros are the end.
    private static func terminated(_ bytes: Bytes) -> Bytes {
        (bytes.contains(0) ? bytes.flatMap { $0 == 0 ? [0, 1] : [$0] } : bytes) + [0, 0]
    }
}
