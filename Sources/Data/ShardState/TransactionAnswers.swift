package import DecreeCommands

/// Collects the outcomes of a transaction's commands, and throws once they can't be delivered.
package struct TransactionAnswers {
    /// A command that fails for its size has first read as much as an answer may take.
    private static let oversizedMax: Int = 4

    package private(set) var outcomes: [Outcome] = []
    /// What is left for the next command.
    package private(set) var budget: AnswerBudget
    private var oversizedLeft: Int

    package init(bytesMax: Int, rules: EntryRules) {
        budget = AnswerBudget(byteCount: bytesMax)
        oversizedLeft = rules >= .fifth ? Self.oversizedMax : .max
    }

    package mutating func append(_ outcome: Outcome, isCounted: Bool = true) throws(AnswerTooLarge) {
        outcomes.append(outcome)
        guard isCounted else { return }
        try budget.spend(outcome.byteCount)
        if case .failed(.answersTooLarge) = outcome { oversizedLeft -= 1 }
        if oversizedLeft < 0 { throw AnswerTooLarge() }
    }
}
