import DecreeCommands
import DecreeGateway
import DecreeShardState

/// The reads and pending writes of one transaction. `DecreeStore.transaction` creates it.
public struct DecreeTransaction: Sendable {
    struct Write {
        /// Nil deletes the key.
        let value: [UInt8]?
        let timeToLive: TimeToLive

        func mutation(of key: [UInt8]) -> Mutation {
            guard let value else { return .write(DeleteKeys(keys: [key])) }
            return .write(SetString(key: key, value: value, timeToLive: timeToLive == .unlimited ? nil : timeToLive))
        }
    }

    private let store: DecreeStore
    /// Each key that was read, with the slot of its last write. Keys are bytes, since Swift treats two encodings of "é" as equal strings.
    private var watchedKeys: [[UInt8]: WatchedKey] = [:]
    private var writes: [[UInt8]: Write] = [:]
    /// Whether two reads of one key differed. The transaction must then fail, even if the key was absent at first and is absent again.
    private var hasSeenInconsistentRead = false

    init(_ store: DecreeStore) { self.store = store }

    /// The value of a key, or nil if there is no such key. It sees the transaction's own writes.
    public mutating func get(_ key: String) async throws(DecreeError) -> [UInt8]? {
        if let write = writes[Array(key.utf8)] { return write.value }
        let bytes = try store.keyBytes(of: key)
        let both = Transaction(conditions: [], commands: [.query(.modifiedSlots(keys: [bytes])), .query(.get(key: bytes))])
        guard case .transaction(let outcomes?) = try await store.execute(.query(.transaction(both))), outcomes.count == 2,
            case .integers(let slots) = outcomes[0], let slot = slots.first.flatMap({ $0 }).map(UInt64.init(bitPattern:))
        else { throw DecreeStore.unexpectedReplyError }
        let earlier = watchedKeys.updateValue(WatchedKey(key: bytes, modifiedSlot: slot), forKey: bytes)
        if earlier?.isUnchanged(slot) == false { hasSeenInconsistentRead = true }
        switch outcomes[1] {
        case .value(let value): return value
        case .failed(let failure): throw DecreeError(failure)
        default: throw DecreeStore.unexpectedReplyError
        }
    }

    /// The value of a key as text, or nil if there is no such key. Bytes that are not UTF-8 are replaced.
    public mutating func getString(_ key: String) async throws(DecreeError) -> String? {
        try await get(key).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Sets a key at the end of the transaction. With `expiresIn` it is deleted after that time.
    public mutating func set(_ key: String, to value: some Sequence<UInt8>, expiresIn: Duration? = nil) {
        writes[Array(key.utf8)] = Write(value: Array(value), timeToLive: TimeToLive(expiresIn))
    }

    /// Sets a key to a string at the end of the transaction. With `expiresIn` it is deleted after that time.
    public mutating func set(_ key: String, to value: String, expiresIn: Duration? = nil) {
        set(key, to: value.utf8, expiresIn: expiresIn)
    }

    /// Deletes a key at the end of the transaction.
    public mutating func delete(_ key: String) { writes[Array(key.utf8)] = Write(value: nil, timeToLive: .unlimited) }

    /// Returns false, and changes nothing, if a key has changed since it was read.
    func commit() async throws(DecreeError) -> Bool {
        var commands: [Command] = []
        for (key, write) in writes.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            commands.append(.mutation(write.mutation(of: try store.checkedKey(key, value: write.value ?? []))))
        }
        return try await commit(commands)
    }

    func hasConsistentReads() async throws(DecreeError) -> Bool { try await commit([]) }

    private func commit(_ commands: [Command]) async throws(DecreeError) -> Bool {
        guard !hasSeenInconsistentRead else { return false }
        // A single read is atomic anyway.
        guard !commands.isEmpty || watchedKeys.count > 1 else { return true }
        let transaction = Transaction(
            conditions: watchedKeys.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }, commands: commands)
        let command: Command = commands.isEmpty ? .query(.transaction(transaction)) : .mutation(.transaction(transaction))
        var limits = GatewayLimits()
        limits.raiseToFitLargestValues(store.settings)
        let bytesMax = limits.commandBytesMax
        guard command.byteCount <= bytesMax else {
            throw DecreeError(.refused, "a transaction of \(command.byteCount) bytes is over the limit of \(bytesMax): split it")
        }
        guard case .transaction(let outcomes) = try await store.execute(command) else { throw DecreeStore.unexpectedReplyError }
        return outcomes != nil
    }
}
