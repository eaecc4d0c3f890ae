import DecreeRows

/// Remembers which scripts have only read lately. It is a guess: a script that writes after all may meet a conflict, and runs again.
struct ReadingScripts {
    private static let countMax: Int = 4096
    /// A script that has written counts as a reader again after this many runs that have not.
    private static let readsAfterWrite: Int = 8

    /// By a script's hash or a function's name.
    private var missingReads: [Bytes: Int] = [:]

    func include(_ name: Bytes) -> Bool { missingReads[name] == 0 }

    /// Returns true if the script has just become a reader.
    mutating func record(_ name: Bytes, hasWritten: Bool) -> Bool {
        let missing: Int = missingReads[name] ?? 1
        if missingReads.count >= Self.countMax { missingReads = [:] }
        missingReads[name] = hasWritten ? Self.readsAfterWrite : max(missing - 1, 0)
        return !hasWritten && missing == 1
    }
}
