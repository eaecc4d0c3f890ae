import DecreeCommands
import DecreeGateway
import DecreeShardState

/// What one transaction has read so far, and what it is going to write. `DecreeStore.transaction` makes it.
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
    /// Each key that has been read, and the slot that wrote it.
    private var read: [String: WatchedKey] = [:]
    private var writes: [String: Write] = [:]

    init(_ store: DecreeStore) { self.store = store }

    /// The value of a key, or nil if there is no such key. It is what the transaction itself has set, if it has.
    public mutating func get(_ key: String) async throws(DecreeError) -> [UInt8]? {
        if let write = writes[key] { return write.value }
        let bytes = try store.bytes(of: key)
        let both = Transaction(conditions: [], commands: [.query(.modifiedSlots(keys: [bytes])), .query(.get(key: bytes))])
        guard case .transaction(let outcomes?) = try await store.execute(.query(.transaction(both))), outcomes.count == 2,
            case .integers(let slots) = outcomes[0], case .value(let value) = outcomes[1], let slot = slots.first.flatMap({ $0 })
        else { throw DecreeStore.unexpected }
        // If two reads of the key differ, the transaction has to fail, also if the key is absent again by then.
        let isSame = read[key]?.isUnchanged(UInt64(bitPattern: slot)) ?? true
        read[key] = WatchedKey(key: bytes, modifiedSlot: isSame ? UInt64(bitPattern: slot) : .max)
        return value
    }

    /// The value of a key as text, or nil if there is no such key. Bytes that are not UTF-8 are replaced.
    public mutating func getString(_ key: String) async throws(DecreeError) -> String? {
        try await get(key).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Sets a key at the end of the transaction. With `expiresIn` it is deleted after that time.
    public mutating func set(_ key: String, to value: some Sequence<UInt8>, expiresIn: Duration? = nil) {
        writes[key] = Write(value: Array(value), timeToLive: TimeToLive(expiresIn))
    }

    /// Sets a key to a text at the end of the transaction. With `expiresIn` it is deleted after that time.
    public mutating func set(_ key: String, to value: String, expiresIn: Duration? = nil) {
        set(key, to: value.utf8, expiresIn: expiresIn)
    }

    /// Deletes a key at the end of the transaction.
    public mutating func delete(_ key: String) { writes[key] = Write(value: nil, timeToLive: .unlimited) }

    /// Returns false, and changes nothing, if a key has changed since it was read.
    func commit() async throws(DecreeError) -> Bool {
        var commands: [Command] = []
        for (key, write) in writes.sorted(by: { $0.key < $1.key }) {
            commands.append(.mutation(write.mutation(of: try store.bytes(of: key, value: write.value ?? []))))
        }
        // A single read is atomic anyway.
        guard !commands.isEmpty || read.count > 1 else { return true }
        let transaction = Transaction(conditions: read.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }, commands: commands)
        let command: Command = commands.isEmpty ? .query(.transaction(transaction)) : .mutation(.transaction(transaction))
        var limits = GatewayLimits()
        limits.fit(store.settings)
        let bytesMax = limits.commandBytesMax
        guard command.byteCount <= bytesMax else {
            throw DecreeError(.refused, "a transaction of \(command.byteCount) bytes is over the limit of \(bytesMax): split it")
        }
        guard case .transaction(let outcomes) = try await store.execute(command) else { throw DecreeStore.unexpected }
        return outcomes != nil
    }
}
