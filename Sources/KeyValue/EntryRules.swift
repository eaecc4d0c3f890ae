/// How the command that is being applied is treated. Replicas of release 0.2.0 must get the same result from an entry that they can read, so
/// the entry itself says which rules hold (docs/protocol.md, "Sizes").
enum EntryRules: Hashable, Sendable {
    /// Answers have no limit of their own, and the patterns of `SORT` name stored keys.
    case secondLevel
    case current(answerBytesMax: Int)

    /// For reads, and for scripts at the leader.
    static let outsideOfLog: EntryRules = .current(answerBytesMax: .max)

    init(_ command: SessionCommand) {
        if let limit = command.answerBytesMax {
            self = .current(answerBytesMax: Int(limit))
        } else {
            self = command.mutation.kind.hasAnswerLimit ? .secondLevel : .outsideOfLog
        }
    }

    var answerBytesMax: Int { if case .current(let limit) = self { limit } else { .max } }
}

extension StateMachine {
    /// A command whose answer could not reach its client changes nothing. Otherwise a pop would lose the elements that it took.
    func performWithinLimit(_ command: CollectionCommand, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        guard rules != .secondLevel, command.mayAnswerManyElements else { return try perform(.collection(command), slot: slot, on: &rows) }
        let (outcome, changes) = try stage(command, slot: slot, over: rows)
        guard outcome.byteCount <= rules.answerBytesMax else { return .failed(.answersTooLarge) }
        try changes.commit(to: &rows, slot: slot)
        return outcome
    }

    private func stage(_ command: CollectionCommand, slot: UInt64, over rows: some Rows) throws -> (Outcome, StagedRows<MemoryRows>) {
        var staged = StagedRows(over: rows)
        let outcome = try perform(.collection(command), slot: slot, on: &staged)
        return (outcome, staged.withoutBase())
    }
}

extension CollectionCommand {
    /// Any other write answers with one element at most, or with a number for each operand.
    fileprivate var mayAnswerManyElements: Bool {
        switch operation {
        case .listPop, .sortedPop, .setPop: number(1) > 1
        case .hashTake, .hashGetAndExpire, .groupRead, .groupReadAgain, .groupClaim, .groupClaimNext: true
        default: false
        }
    }
}
