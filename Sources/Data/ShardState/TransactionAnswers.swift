package import DecreeCommands

/// Collects the outcomes of a transaction's commands, and throws once they are too large to deliver.
package struct TransactionAnswers {
    /// How many of a transaction's commands may fail with `answersTooLarge`. Each failure is costly, since it first reads a full answer.
    private static let oversizedAnswersMax: Int = 4

    package private(set) var outcomes: [Outcome] = []
    /// The budget that is left for the next command.
    package private(set) var budget: AnswerBudget
    private var oversizedAnswersLeft: Int

    package init(bytesMax: Int, rules: EntryRules) {
        budget = AnswerBudget(byteCount: bytesMax)
        oversizedAnswersLeft = rules >= .level5 ? Self.oversizedAnswersMax : .max
    }

    package mutating func append(_ outcome: Outcome, isCounted: Bool = true) throws(AnswerTooLarge) {
        outcomes.append(outcome)
        guard isCounted else { return }
        try budget.spend(outcome.byteCount)
        if case .failed(.answersTooLarge) = outcome { oversizedAnswersLeft -= 1 }
        if oversizedAnswersLeft < 0 { throw AnswerTooLarge() }
    }
}
