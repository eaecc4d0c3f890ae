import Rows

/// The order of a `SORT`. An *entry* is an element behind its weight, written so that entries compare as bytes. So the elements break ties,
/// and every replica gets the same order.
struct SortOrder {
    enum Weights {
        /// The entry is the element.
        case none
        /// Eight bytes.
        case numbers
        /// A 1 follows each 0 of the text, and two zeros end it.
        case texts
    }

    let weights: Weights
    let isDescending: Bool

    static func entry(_ element: Bytes, number: Double) -> Bytes {
        // The sum turns -0 into 0.
        let bits: UInt64 = (number + 0).bitPattern
        return Bytes(ordered: number < 0 ? ~bits : bits | 1 << 63) + element
    }

    static func entry(_ element: Bytes, text: Bytes) -> Bytes {
        (text.contains(0) ? text.flatMap { $0 == 0 ? [0, 1] : [$0] } : text) + [0, 0] + element
    }

    func comesBefore(_ entry: Bytes, _ other: Bytes) -> Bool { isDescending ? other.precedes(entry) : entry.precedes(other) }

    func element(of entry: Bytes) -> Bytes {
        switch weights {
        case .none: entry
        case .numbers: Bytes(entry.dropFirst(8))
        case .texts: Bytes(entry.dropFirst((entry.indices.dropLast().first { entry[$0] == 0 && entry[$0 + 1] == 0 } ?? 0) + 2))
        }
    }
}
