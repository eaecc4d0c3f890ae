import DecreeCommands
import DecreeNode
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// The keys and values of a cluster, for the program that runs one of its nodes. Any key can be asked for, wherever its shard is led.
///
/// Reads are linearizable: they see every write that has been answered before. A write has an answer once a majority of the replicas holds it on disk.
///
/// A cancelled task gets a `DecreeError` at once. It is `indeterminate` if a write was already on its way.
public struct DecreeStore: Sendable {
    /// How often `transaction` tries again before it gives up.
    private static let attemptsMax = 100
    private static let pauseMax = Duration.milliseconds(500)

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

    /// Carries out any Redis command on keys, also a script or a command that blocks. Its words may be any bytes.
    @discardableResult
    public func send(_ command: [[UInt8]]) async throws(DecreeError) -> DecreeReply {
        guard case .value(let written?) = try Self.outcome(of: await node.execute(words: command)) else { throw Self.unexpected }
        let reply = written.withUnsafeBytes { bytes in
            var rest = bytes
            return DecreeReply(takenFrom: &rest)
        }
        guard let reply else { throw Self.unexpected }
        if case .error(let text) = reply { throw DecreeError(reply: text) }
        return reply
    }

    /// Carries out a command whose words are text, as in `send("ZADD", "scores", "7", "alice")`.
    @discardableResult
    public func send(_ command: String...) async throws(DecreeError) -> DecreeReply { try await send(command.map { Array($0.utf8) }) }

    /// Reads and writes several keys in a serializable transaction.
    ///
    ///     try await store.transaction { transaction in
    ///         let count = try await transaction.getString("visits").flatMap(Int.init) ?? 0
    ///         transaction.set("visits", to: "\(count + 1)")
    ///     }
    ///
    /// Its writes happen atomically after `body` has returned, or not at all. If another client has changed a key that `body` has read, `body` runs again, so
    /// it should have no other side effects. That also holds if `body` throws: it may have seen values that never existed together.
    public nonisolated(nonsending) func transaction<Result>(
        _ body: (inout DecreeTransaction) async throws -> Result
    ) async throws -> Result {
        var pause = Duration.milliseconds(1)
        for _ in 0..<Self.attemptsMax {
            var transaction = DecreeTransaction(self)
            var result: Result?
            do { result = .some(try await body(&transaction)) } catch {
                guard !Task.isCancelled, try await !transaction.hasReadOneState() else { throw error }
            }
            if let result, try await transaction.commit() { return result }
            // Without a random pause, the same transactions would meet again.
            do { try await Task.sleep(for: pause * Double.random(in: 0...1)) } catch {
                throw DecreeError(.cancelled(mayHaveWritten: false))
            }
            pause = min(pause * 2, Self.pauseMax)
        }
        throw DecreeError(.unavailable, "others have changed the keys of this transaction \(Self.attemptsMax) times: nothing has happened")
    }

    /// The command's outcome, which is never a failure.
    func execute(_ command: Command) async throws(DecreeError) -> Outcome { try Self.outcome(of: await node.execute(command)) }

    private static func outcome(of reply: ServiceReply) throws(DecreeError) -> Outcome {
        switch reply {
        case .outcome(.failed(let failure)): throw DecreeError(failure)
        case .outcome(let outcome): return outcome
        case .failed(let failure): throw DecreeError(failure)
        }
    }

    /// Refuses a key, and a value for it, that the cluster file does not allow.
    func bytes(of key: String, value: [UInt8] = []) throws(DecreeError) -> [UInt8] { try checked(Array(key.utf8), value: value) }

    func checked(_ key: [UInt8], value: [UInt8]) throws(DecreeError) -> [UInt8] {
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
