import DecreeCommands
import DecreeNode
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// The keys and values of a cluster, for the program that runs one of its nodes. Any key can be asked for, wherever its shard is led.
///
/// Reads are linearizable: they see every write that has been answered before. A write has an answer once a majority of the replicas holds it on disk.
public struct DecreeStore: Sendable {
    /// How often `transaction` tries again before it gives up.
    private static let attemptsMax = 100

    private let node: RunningNode
    var settings: ClusterSettings { node.settings }

    init(_ node: RunningNode) { self.node = node }

    /// The value of a key, or nil if there is no such key.
    public func get(_ key: String) async throws(DecreeError) -> [UInt8]? {
        guard case .value(let value) = try await execute(.query(.get(key: bytes(of: key)))) else { throw Self.unexpected }
        return value
    }

    /// The value of a key as text, or nil if there is no such key. Bytes that are not UTF-8 are replaced.
    public func getString(_ key: String) async throws(DecreeError) -> String? {
        try await get(key).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Sets a key. With `expiresIn` it is deleted after that time, and otherwise it lives until it is deleted.
    public func set(_ key: String, to value: some Sequence<UInt8>, expiresIn: Duration? = nil) async throws(DecreeError) {
        let value = Array(value)
        let write = DecreeTransaction.Write(value: value, timeToLive: TimeToLive(expiresIn))
        _ = try await execute(.mutation(write.mutation(of: bytes(of: key, value: value))))
    }

    /// Sets a key to a text. With `expiresIn` it is deleted after that time, and otherwise it lives until it is deleted.
    public func set(_ key: String, to value: String, expiresIn: Duration? = nil) async throws(DecreeError) {
        try await set(key, to: value.utf8, expiresIn: expiresIn)
    }

    /// Deletes a key. Returns whether there was one.
    @discardableResult
    public func delete(_ key: String) async throws(DecreeError) -> Bool {
        try await execute(.mutation(.write(DeleteKeys(keys: [bytes(of: key)])))) == .integer(1)
    }

    /// Reads and writes several keys in a serializable transaction.
    ///
    ///     try await store.transaction { transaction in
    ///         let count = try await transaction.getString("visits").flatMap(Int.init) ?? 0
    ///         transaction.set("visits", to: "\(count + 1)")
    ///     }
    ///
    /// Its writes happen atomically after `body` has returned, or not at all. If another client has changed a key that `body` has read, `body` runs again, so
    /// it should have no other side effects.
    public nonisolated(nonsending) func transaction<Result>(
        _ body: (inout DecreeTransaction) async throws -> Result
    ) async throws -> Result {
        for _ in 0..<Self.attemptsMax {
            var transaction = DecreeTransaction(self)
            let result = try await body(&transaction)
            if try await transaction.commit() { return result }
        }
        throw DecreeError(.unavailable, "others have changed the keys of this transaction \(Self.attemptsMax) times: nothing has happened")
    }

    /// The command's outcome, which is never a failure.
    func execute(_ command: Command) async throws(DecreeError) -> Outcome {
        switch await node.execute(command) {
        case .outcome(.failed(let failure)): throw DecreeError(failure)
        case .outcome(let outcome): return outcome
        case .failed(let failure): throw DecreeError(failure)
        }
    }

    /// Refuses a key, and a value for it, that the cluster file does not allow.
    func bytes(of key: String, value: [UInt8] = []) throws(DecreeError) -> [UInt8] {
        let key = Array(key.utf8)
        guard key.count <= settings.keyBytesMax else {
            throw DecreeError(.refused, "a key of \(key.count) bytes is over the limit of \(settings.keyBytesMax) (key-bytes)")
        }
        guard value.count <= settings.valueBytesMax else {
            throw DecreeError(.refused, "a value of \(value.count) bytes is over the limit of \(settings.valueBytesMax) (value-bytes)")
        }
        return key
    }

    /// The answer is of another kind than the command's. It may come from another node.
    static let unexpected = DecreeError(.indeterminate, "the answer does not belong to the command")
}

extension TimeToLive {
    init(_ duration: Duration?) {
        guard let duration else {
            self = .unlimited
            return
        }
        // What is longer than many million years never ends.
        let (seconds, attoseconds) = duration.components
        self = .milliseconds(min(max(seconds, -1), 1 << 50) * 1000 + attoseconds / 1_000_000_000_000_000)
    }
}
