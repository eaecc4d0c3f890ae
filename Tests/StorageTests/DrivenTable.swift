import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures

/// A replica's storage, driven by the test in the role of the leader.
final class DrivenTable {
    let recorder = Recorder()
    private(set) var replicas = Replicas()
    private(set) var replica: OpenReplica
    /// The group's time.
    var time: UInt64 = 1_000_000
    var workMax: UInt16 = .max
    var rules: EntryRules = .unmarked
    private(set) var slot: UInt64 = 0

    init() throws {
        replica = try replicas.open(recorder)
        apply(.openSession(timeToLive: 1_000_000))
    }

    deinit { replica.close() }

    @discardableResult func apply(_ mutation: Mutation, session id: SessionID = session) -> Outcome? {
        slot += 1
        let command = SessionCommand(
            session: id, sequence: slot, answeredBelow: slot, mutation: mutation, time: time, answerBytesMax: 1 << 20, workMax: workMax,
            rules: rules)
        let entry = SlottedEntry(slot: Slot(slot), entry: Entry(ballot: ballot(1), stamp: .zero, content: .command(command.bytes)))
        replica.ledger.commit(LedgerWrite(number: slot, entries: [entry], chosenUpTo: entry.slot))
        replica.table.apply([entry])
        return outcome(of: slot)
    }

    @discardableResult func write(_ line: String, in database: Database = .first) -> Outcome? { apply(.request(line, in: database)) }

    func outcome(of slot: UInt64) -> Outcome? { recorder.seen.outcomes.last { $0.sequence == slot }?.outcome }

    func step(unlocksFlushes: Bool = true) { apply(.step(workMax: workMax, unlocksFlushes: unlocksFlushes), session: .none) }

    func read(_ query: Query) -> Outcome? {
        replica.table.read([query], at: ReadTime(groupClockMilliseconds: time))
        return recorder.seen.answers.last
    }

    func read(_ line: String) -> Outcome? { read(.request(line)) }

    func restart(meanwhile: (_ tablePath: String) throws -> Void = { _ in }) throws {
        replica.close()
        try meanwhile(replicas.tablePath())
        replica = try replicas.open(recorder)
    }
}
