import DecreeCommands
import DecreeNode
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// The keys and values of a cluster, for the program that runs one of its nodes. It serves any key, whichever node leads the key's shard.
///
/// Reads are linearizable: they see every write that was acknowledged before. A write is acknowledged once a majority of the replicas has
/// it on disk.
///
/// A cancelled task gets a `DecreeError` immediately. It is `indeterminate` if a write was already in flight.
public struct DecreeStore: Sendable {
    private static let attemptsMax = 100
    private static let retryBackoffMax = Duration.milliseconds(500)

    private let node: RunningNode
    var settings: ClusterSettings { node.settings }

    init(_ node: RunningNode) { self.node = node }

    /// The value of a key, or nil if there is no such key.
    public func get(_ key: String) async throws(DecreeError) -> [UInt8]? {
        guard case .value(let value) = try await execute(.query(.get(key: keyBytes(of: key)))) else { throw Self.unexpectedReplyError }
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
        _ = try await execute(.mutation(write.mutation(of: keyBytes(of: key, value: value))))
    }

    /// Sets a key to a string. With `expiresIn` it is deleted after that time, and otherwise it lives until it is deleted.
    public func set(_ key: String, to value: String, expiresIn: Duration? = nil) async throws(DecreeError) {
        try await set(key, to: value.utf8, expiresIn: expiresIn)
    }

    /// Deletes a key. Returns whether it existed.
    @discardableResult
    public func delete(_ key: String) async throws(DecreeError) -> Bool {
        try await execute(.mutation(.write(DeleteKeys(keys: [keyBytes(of: key)])))) == .integer(1)
    }

    /// Runs any Redis command on keys, including scripts and blocking commands. Its arguments may be any bytes.
    @discardableResult
    public func send(_ command: [[UInt8]]) async throws(DecreeError) -> DecreeReply {
        guard case .value(let written?) = try Self.outcome(of: await node.execute(words: command)) else { throw Self.unexpectedReplyError }
        let reply = written.withUnsafeBytes { bytes in
            var rest = bytes
            return DecreeReply(takenFrom: &rest)
        }
        guard let reply else { throw Self.unexpectedReplyError }
        if case .error(let text) = reply { throw DecreeError(reply: text) }
        return reply
    }

    /// Runs a command whose arguments are strings, as in `send("ZADD", "scores", "7", "alice")`.
    @discardableResult
    public func send(_ command: String...) async throws(DecreeError) -> DecreeReply { try await send(command.map { Array($0.utf8) }) }

    /// Reads and writes several keys in a serializable transaction.
    ///
    ///     try await store.transaction { transaction in
    ///         let count = try await transaction.getString("visits").flatMap(Int.init) ?? 0
    ///         transaction.set("visits", to: "\(count + 1)")
    ///     }
    ///
    /// The writes happen atomically after `body` returns, or not at all. If another client changed a key that `body` read, `body` runs
    /// again, so it should have no other side effects. That happens even if `body` threw, since it may have seen an inconsistent state.
    public nonisolated(nonsending) func transaction<Result>(
        _ body: (inout DecreeTransaction) async throws -> Result
    ) async throws -> Result {
        var pause = Duration.milliseconds(1)
        for _ in 0..<Self.attemptsMax {
            var transaction = DecreeTransaction(self)
            var result: Result?
            do { result = .some(try await body(&transaction)) } catch {
                guard !Task.isCancelled, try await !transaction.hasConsistentReads() else { throw error }
            }
            if let result, try await transaction.commit() { return result }
            // Back off for a random time, or the same transactions would conflict again.
            do { try await Task.sleep(for: pause * Double.random(in: 0...1)) } catch {
                throw DecreeError(.cancelled(mayHaveWritten: false))
            }
            pause = min(pause * 2, Self.retryBackoffMax)
        }
        throw DecreeError(
            .unavailable, "other clients changed the keys of this transaction \(Self.attemptsMax) times: nothing has happened")
    }

    func execute(_ command: Command) async throws(DecreeError) -> Outcome { try Self.outcome(of: await node.execute(command)) }

    private static func outcome(of reply: ServiceReply) throws(DecreeError) -> Outcome {
        switch reply {
        case .outcome(.failed(let failure)): throw DecreeError(failure)
        case .outcome(let outcome): return outcome
        case .failed(let failure): throw DecreeError(failure)
        }
    }

    /// Returns the key's bytes. Throws if the key or the value exceeds the cluster's size limits.
    func keyBytes(of key: String, value: [UInt8] = []) throws(DecreeError) -> [UInt8] { try checkedKey(Array(key.utf8), value: value) }

    func checkedKey(_ key: [UInt8], value: [UInt8]) throws(DecreeError) -> [UInt8] {
        guard key.count <= settings.keyBytesMax else {
            throw DecreeError(.refused, "a key of \(key.count) bytes is over the limit of \(settings.keyBytesMax) (key-bytes)")
        }
        guard value.count <= settings.valueBytesMax else {
            throw DecreeError(.refused, "a value of \(value.count) bytes is over the limit of \(settings.valueBytesMax) (value-bytes)")
        }
        return key
    }

    /// The error for an answer whose kind does not match the command. Such an answer may come from another node.
    static let unexpectedReplyError = DecreeError(.indeterminate, "the answer does not belong to the command")
}

extension TimeToLive {
    init(_ duration: Duration?) {
        guard let duration else {
            self = .unlimited
            return
        }
        // Clamp the duration: one of many million years never ends anyway.
        let (seconds, attoseconds) = duration.components
        self = .milliseconds(min(max(seconds, -1), 1 << 50) * 1000 + attoseconds / 1_000_000_000_000_000)
    }
}
