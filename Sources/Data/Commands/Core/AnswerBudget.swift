/// The bytes that an answer may still take. A command spends them while it collects its answer, and so stops as soon as that can't be delivered.
package struct AnswerBudget: Sendable {
    package static let unlimited = AnswerBudget(byteCount: .max)

    private var byteCount: Int

    package init(byteCount: Int) { self.byteCount = byteCount }

    package mutating func spend(_ count: Int) throws(AnswerTooLarge) {
        guard count <= byteCount else { throw AnswerTooLarge() }
        byteCount -= count
    }
}

/// A command has used up its `AnswerBudget`. A write may be half done, so it gets a budget only on staged rows.
package struct AnswerTooLarge: Error {
    package init() {}
}
