import DecreeRESP
package import DecreeRows

/// The values that a pop removed, and the index of the key that they came from.
struct PopResult {
    /// The outcome if none of the keys exists.
    static let emptyOutcome: Outcome = .items([])

    let keyIndex: Int
    let values: [Bytes?]

    var outcome: Outcome { .items([.integer(Int64(keyIndex)), .values(values)]) }
}

extension PopResult {
    /// Decodes the outcome of a pop from one of `keys`. Returns nil for any other outcome.
    init?(_ outcome: Outcome, from keys: [Key]) {
        guard case .items(let parts) = outcome, parts.count == 2, case .integer(let index) = parts[0], case .values(let values) = parts[1],
            keys.indices.contains(Int(clamping: index))
        else { return nil }
        self.init(keyIndex: Int(index), values: Array(values))
    }
}

/// A write that takes elements from the first of its keys that exists.
package protocol PopOperation: WriteOperation {
    var keys: [Key] { get set }
}

extension PopOperation {
    /// Returns the key that was popped from, or nil if nothing was popped.
    package func source(of outcome: Outcome) -> Key? {
        PopResult(outcome, from: keys).flatMap { $0.values.isEmpty ? nil : keys[$0.keyIndex] }
    }
}

extension ReplyForm {
    /// The reply form of a pop. `make` gets the key as the client named it, and the popped values.
    static func popped(
        from keys: [Key], else nothing: Reply = .nullArray, _ make: @escaping @Sendable (Bytes, [Bytes?]) -> Reply?
    ) -> ReplyForm {
        ReplyForm { outcome in
            if outcome == PopResult.emptyOutcome { return nothing }
            return PopResult(outcome, from: keys).flatMap { make(Database.name(of: keys[$0.keyIndex]), $0.values) }
        }
    }
}
