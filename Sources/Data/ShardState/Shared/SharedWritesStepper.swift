import DecreeCommands
import DecreeRows

/// Makes one pass over the writes of a `SharedWrites` entry: first at the entry's own slot, and again whenever blocked keys become free. A
/// write whose key is free runs immediately, even if other writes of the entry have to wait.
struct SharedWritesStepper {
    /// If a hash has more expired fields than this, removing them may take several steps.
    private static let expiredFieldsMax = 32

    private let sharedWrites: SharedWrites
    private let command: SessionCommand
    private let slot: UInt64
    /// The entry's progress. It holds one outcome for each write, which is `deferred` while that write waits.
    private(set) var progress: CommandProgress
    private(set) var workLeft: Int

    /// `slot` is the shared entry's slot. `workLeft` limits only the work of removing expired fields, and of setting TTLs on long strings.
    init(_ sharedWrites: SharedWrites, of command: SessionCommand, slot: UInt64, _ progress: consuming CommandProgress, workLeft: Int) {
        if progress.outcomes.isEmpty { progress.outcomes = Array(repeating: .failed(.deferred), count: sharedWrites.writes.count) }
        self.sharedWrites = sharedWrites
        self.command = command
        self.slot = slot
        self.progress = progress
        self.workLeft = workLeft
    }

    /// Runs the writes that are not blocked, and returns whether all writes are now done. `locks` comes from `DeferredCommands.blockers`.
    mutating func proceed<Base: Rows>(
        despite locks: [Key: CommandFailure], _ interpreter: inout Interpreter, on rows: inout Base,
        report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Bool {
        let now = rows.time
        rows.setTime(to: progress.time)
        defer { rows.advance(to: now) }
        interpreter.adoptRules(of: command)
        defer { interpreter.adoptRules(of: nil) }
        let servesAllKeys = interpreter.transfers.servesAllKeys
        var blockers = locks
        for (index, write) in sharedWrites.writes.enumerated() {
            guard case .failed(.deferred) = progress.outcomes[index] else { continue }
            let key = write.firstKey
            if !servesAllKeys, !interpreter.transfers.serves(key) { blockers[key] = .keysElsewhere }
            if blockers[key] == nil, try !drainExpiredFields(for: write, in: &rows, report: report) { blockers[key] = .deferred }
            if blockers[key] == nil, write.hasTTL, try !chargeForTTLRewrite(by: write, in: rows) { blockers[key] = .deferred }
            if let blocker = blockers[key] {
                progress.outcomes[index] = .failed(blocker)
                continue
            }
            if rows.isTraced { try report(.willWrite(.write(write), slot: slot, position: index), &rows) }
            let outcome = try interpreter.perform(write, slot: slot, on: &rows)
            let isRefused = outcome.isRefusal
            progress.outcomes[index] = outcome
            workLeft -= 2 * Work.lookUp + Work.write
            // Drop the absent-key versions after each write, since a later write may delete the key again.
            try interpreter.absentKeys.dropVersionsOfWrittenKeys(by: .write(write), in: rows)
            try report(.wrote(.write(write), slot: slot, isLast: true, isRefused: isRefused), &rows)
        }
        return !blockers.values.contains(.deferred)
    }

    /// Deducts the cost of setting a TTL from `workLeft`. That loads the key's whole string into the table's batch, which can't be
    /// committed in the middle of an entry. Returns false if the budget is used up, and the write must wait for the next pass.
    private mutating func chargeForTTLRewrite(by write: AnyWrite, in rows: some ReadableRows) throws -> Bool {
        guard write.operation is Expire, try rows.state(of: write.firstKey)?.kind == nil else { return true }
        let work = Work.ofBytes(try rows.length(of: write.firstKey) ?? 0)
        guard work == 0 || workLeft > 0 else { return false }
        workLeft -= work
        return true
    }

    /// Removes expired fields of the hash that the write changes, until few are left. Returns false if that needs another pass.
    private mutating func drainExpiredFields<Base: Rows>(
        for write: AnyWrite, in rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Bool {
        guard let hash = write.operation.changedHashKey, try rows.hasExpiredFields(of: hash, moreThan: Self.expiredFieldsMax) else {
            return true
        }
        guard workLeft > 0 else { return false }
        var step = WriteProgress(workLeft: workLeft)
        defer { workLeft = step.workLeft }
        if try rows.drainExpiredFields(of: hash, &step, slot: slot) { return true }
        try report(.wrote(.removeExpired(keys: [hash]), slot: slot, isLast: true), &rows)
        return false
    }
}
