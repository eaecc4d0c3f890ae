import DecreeCommands
import DecreeRows
import DecreeShardState

/// The state of one participant after it has applied its whole log.
struct CommitShard: Hashable {
    static let key = Key("key".utf8)
    /// The slot of every entry. Sessions are not kept either. Otherwise no two orders of events would lead to the same state.
    static let slot: UInt64 = 1
    private static let session = SessionID(node: 1, random: 1)

    private var rows = MemoryRows()
    private var deferred = DeferredCommands()

    var value: Bytes { rows.row(of: Self.key)?.value ?? [] }

    func part(of id: TransactionID) -> OpenTransaction? { deferred.parts.all.first { $0.open.id == id }?.open }

    var isLocked: Bool { deferred.lock(.get(key: Self.key)) }

    mutating func apply(_ step: TwoPhaseCommand) throws -> Outcome {
        var machine = StateMachine(deferred: deferred)
        defer { deferred = machine.deferred }
        let opening = SessionCommand(
            session: Self.session, sequence: 0, answeredBelow: 0, mutation: .openSession(timeToLive: 1000))
        _ = try machine.apply(opening, slot: Self.slot, stamp: 0, to: &rows)
        let command = SessionCommand(
            session: Self.session, sequence: 1, answeredBelow: 0, mutation: .twoPhase(step), answerBytesMax: .max, workMax: .max)
        return try machine.apply(command, slot: Self.slot, stamp: 0, to: &rows)
    }
}
