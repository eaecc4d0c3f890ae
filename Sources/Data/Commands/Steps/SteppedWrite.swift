import DecreeRows

/// A write that implements only `proceed`. Its `apply` runs the steps without a work limit.
protocol SteppedWrite: WriteOperation {}

extension SteppedWrite {
    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var progress = WriteProgress(workLeft: .max)
        while true { if let outcome = try proceed(&progress, on: &rows, in: context) { return outcome } }
    }
}

extension WriteOperation {
    /// Tries to apply a write of unknown cost. If it exceeds the step's work, this changes no rows, starts phase 1, and returns nil.
    func applyIfWithinBudget(_ progress: inout WriteProgress, to rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let limit = WorkLimit(progress.workLeft)
        defer { progress.workLeft = limit.workLeft }
        guard let (outcome, changes) = try tryApplying(over: rows, limit: limit, in: context) else {
            progress.phase = 1
            return nil
        }
        try changes.commit(to: &rows, slot: context.slot)
        return outcome
    }

    private func tryApplying(over rows: some Rows, limit: WorkLimit, in context: OperationContext) throws -> (Outcome, StagedChanges)? {
        var staged = StagedRows(over: rows, limit: limit)
        do { return (try apply(to: &staged, in: context), staged.changes) } catch is TooMuchWork { return nil }
    }
}
