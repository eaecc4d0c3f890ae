import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState
import NIOCore

/// Where a procedure gets its shard's rows. After a call has thrown, the run counts for nothing.
protocol RowSource {
    var featureLevel: UInt16 { get }
    /// Whether each call is a trip to another thread, so that keys should be asked for together.
    var isRemote: Bool { get }
    /// How long the calls have waited for other nodes. That does not count as the procedure's own time.
    var networkTime: TimeAmount { get }
    /// Whether a key has been taken for absent without a read. The run is then thrown away.
    var hasGuessed: Bool { get }
    /// Nil for a key that does not exist. A row may have expired.
    func find(_ keys: [Key]) throws -> [FoundRow?]
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
    /// Answers for all keys, for libraries and for watched keys.
    func answer(_ query: Query) throws -> Outcome
    /// Counts the procedure's own work. A step is about one instruction of Lua.
    func charge(_ steps: Int) throws
    /// The same for the last steps of a procedure that has written nothing. Its result is kept.
    func chargeFinished(_ steps: Int)
    /// Nil if the procedure's own time holds for the command.
    func time(for command: Command) throws -> UInt64?
}

extension RowSource {
    var isRemote: Bool { true }
    var networkTime: TimeAmount { .zero }
    var hasGuessed: Bool { false }

    func chargeFinished(_ steps: Int) {}
    func time(for command: Command) -> UInt64? { nil }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try elements(in: ElementRange(from: subkey, to: subkey + [0]), of: collection, limit: 1).first?.value
    }

    func areUnchanged(_ watched: [WatchedKey]) throws -> Bool {
        guard !watched.isEmpty else { return true }
        guard case .integers(let versions) = try answer(.modifiedSlots(keys: watched.map(\.key))), versions.count == watched.count else {
            throw RowsUnavailable()
        }
        return zip(watched, versions).allSatisfy { $0.isUnchanged(UInt64(clamping: $1 ?? 0)) }
    }
}

/// The rows can't be read now. Their owner knows why.
struct RowsUnavailable: Error {}

extension QuickRows: RowSource {
    var isRemote: Bool { false }

    func find(_ keys: [Key]) throws -> [FoundRow?] { try keys.map(row) }
}

/// The rows of the event loop, for a thread that waits for them.
struct WaitedRows: RowSource, Sendable {

    let thread: any ScriptThread
    let eventLoop: any EventLoop
    let rows: NIOLoopBound<any ProcedureRows>
    let featureLevel: UInt16

    func find(_ keys: [Key]) throws -> [FoundRow?] {
        try wait { (rows, completion: @escaping ([FoundRow?]?) -> Void) in rows.find(keys, completion: completion) }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        guard let found = [Element](try answer(.elements(of: collection, range, limit: limit))) else { throw RowsUnavailable() }
        return found
    }

    func answer(_ query: Query) throws -> Outcome {
        try wait { (rows, completion: @escaping (Outcome?) -> Void) in rows.answer(query, completion: completion) }
    }

    /// Only time limits a procedure on its own thread.
    func charge(_ steps: Int) {}

    private func wait<Value: Sendable>(_ ask: @escaping @Sendable (any ProcedureRows, @escaping (Value?) -> Void) -> Void) throws -> Value {
        guard let value: Value = thread.wait(on: eventLoop, { ask(rows.value, $0) }) else { throw RowsUnavailable() }
        return value
    }
}
