/// The bytes that an answer may still use. A command spends them as it builds its answer, so it stops as soon as that is too large to send.
package struct AnswerBudget: Sendable {
    package static let unlimited = AnswerBudget(byteCount: .max)

    private var byteCount: Int

    package init(byteCount: Int) { self.byteCount = byteCount }

    package mutating func spend(_ count: Int) throws(AnswerTooLarge) {
        guard count <= byteCount else { throw AnswerTooLarge() }
        byteCount -= count
    }
}

/// Thrown when a command exceeds its `AnswerBudget`. A write may be half done by then, so it gets a budget only on staged rows.
package struct AnswerTooLarge: Error {
    package init() {}
}
