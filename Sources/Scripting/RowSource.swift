import Commands
import NIOCore
import Paxos
import Replica
import Rows
import ShardState

/// Where a procedure gets its shard's rows. After a call has thrown, the run counts for nothing.
protocol RowSource {
    var featureLevel: UInt16 { get }
    /// Nil for a key that does not exist. A row may have expired.
    func find(_ keys: [Key]) throws -> [FoundRow?]
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
    /// Answers for all keys, for libraries and for watched keys.
    func answer(_ query: Query) throws -> Outcome
    /// Counts the procedure's own work. A step is about one instruction of Lua.
    func charge(_ steps: Int) throws
}

extension QuickRows: RowSource {
    var featureLevel: UInt16 { FeatureLevel.third.rawValue }

    func find(_ keys: [Key]) throws -> [FoundRow?] { try keys.map(row) }
}

/// The rows of the event loop, for a thread that waits for them.
struct WaitedRows: RowSource, Sendable {
    /// The leader can't read its table now, or does not lead any more.
    private struct Unavailable: Error {}

    let thread: any ScriptThread
    let eventLoop: any EventLoop
    let rows: NIOLoopBound<any ProcedureRows>
    let featureLevel: UInt16

    func find(_ keys: [Key]) throws -> [FoundRow?] {
        try wait { (rows, completion: @escaping ([FoundRow?]?) -> Void) in rows.find(keys, completion: completion) }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try elements(in: ElementRange(from: subkey, to: subkey + [0]), of: collection, limit: 1).first?.value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        guard case .values(let found) = try answer(.elements(of: collection, range, limit: limit)) else { throw Unavailable() }
        return stride(from: 0, to: found.count - found.count % 2, by: 2).map {
            Element(subkey: found[$0] ?? [], value: found[$0 + 1] ?? [])
        }
    }

    func answer(_ query: Query) throws -> Outcome {
        try wait { (rows, completion: @escaping (Outcome?) -> Void) in rows.answer(query, completion: completion) }
    }

    /// Only time limits a procedure on its own thread.
    func charge(_ steps: Int) {}

    private func wait<Value: Sendable>(_ ask: @escaping @Sendable (any ProcedureRows, @escaping (Value?) -> Void) -> Void) throws -> Value {
        guard let value: Value = thread.wait(on: eventLoop, { ask(rows.value, $0) }) else { throw Unavailable() }
        return value
    }
}
