import DecreeRandomness

/// Chooses a load's next operation, and encodes its request.
struct OperationSource {
    struct PlannedOperation {
        let kind: OperationKind
        var request: Request
        let key: Int
        /// If the load checks for lost writes, the write's sequence number, with which the value starts.
        let number: Int
    }

    private let settings: LoadSettings
    private let keys: KeySpace
    private var random: SplitMix64
    private(set) var checkedKeys: CheckedKeys?
    private let checkedValues: CheckedValues?
    /// When preloading: the index of the next key to write, and the keys whose writes failed and must be retried.
    private var nextFillIndex = 0
    private var keysToRetry: [Int] = []
    private var keyBytes: [UInt8]
    /// Random bytes from which values are sliced at random offsets, unless the load checks for lost writes.
    private var valueBytes: [UInt8]

    private static let valueOffsetCount = 4096

    init(_ settings: LoadSettings) {
        self.settings = settings
        keys = settings.keys
        random = SplitMix64(seed: settings.seed)
        checkedKeys =
            settings.detectsLostWrites ? settings.checkedKeys ?? CheckedKeys(keyCount: keys.count, clients: settings.clients) : nil
        keyBytes = Array(repeating: 0, count: keys.size)
        checkedValues = settings.detectsLostWrites ? CheckedValues(size: settings.valueSize) : nil
        valueBytes = []
        guard checkedValues == nil else { return }
        valueBytes.reserveCapacity(settings.valueSize + Self.valueOffsetCount)
        // Use random printable bytes, which are nearly incompressible.
        for _ in 0..<settings.valueSize + Self.valueOffsetCount { valueBytes.append(UInt8(33 + random.number(below: 90))) }
    }

    var isExhausted: Bool { settings.visitsEachKeyOnce && nextFillIndex >= keys.count && keysToRetry.isEmpty }

    /// Chooses the client's next operation. Returns nil once a fill has written all its keys.
    mutating func next(of client: Int, takesNewKey: Bool = false) -> PlannedOperation? {
        if !settings.visitsEachKeyOnce,
            let (key, number) = takesNewKey ? checkedKeys?.attemptNewKey() : checkedKeys?.attempt(of: client, &random)
        {
            return PlannedOperation(kind: .write, request: .set, key: key, number: number)
        }
        guard !isExhausted else { return nil }
        let kind = settings.mix.draw(&random)
        return PlannedOperation(
            kind: kind, request: kind == .write ? .set : .get, key: settings.visitsEachKeyOnce ? nextFillKey() : keys.draw(&random),
            number: 1)
    }

    private mutating func nextFillKey() -> Int {
        if let key = keysToRetry.popLast() { return key }
        nextFillIndex += settings.keysPerWrite
        return nextFillIndex - settings.keysPerWrite
    }

    mutating func write(_ next: PlannedOperation, _ dialect: Dialect, into queue: inout ByteQueue) {
        if let command = settings.command { return write(command, key: next.key, into: &queue) }
        if settings.keysPerWrite > 1 { return writeMSET(from: next.key, into: &queue) }
        let start = next.request == .set && checkedValues == nil ? random.number(below: Self.valueOffsetCount) : 0
        let keys = keys
        let size = settings.valueSize
        let source = checkedValues?.value(of: next.key, number: next.number) ?? valueBytes
        keyBytes.withUnsafeMutableBufferPointer { key in
            keys.write(next.key, into: key)
            source.withUnsafeBufferPointer { values in
                let value = UnsafeBufferPointer(rebasing: values[start..<start + size])
                dialect.write(next.request, key: UnsafeBufferPointer(key), value: value, into: &queue)
            }
        }
    }

    private mutating func write(_ command: CommandTemplate, key: Int, into queue: inout ByteQueue) {
        queue.append(text: "*")
        queue.append(decimal: command.words.count)
        queue.append(text: "\r\n")
        for word in command.words {
            switch word {
            case .text(let bytes): bytes.withUnsafeBufferPointer { queue.append(bulk: $0) }
            case .key(let suffix): write(key: key, suffix: suffix, into: &queue)
            case .sharedKey(let suffix): write(key: 0, suffix: suffix, into: &queue)
            case .number(let offset):
                var digits = String(key + offset)
                digits.withUTF8 { queue.append(bulk: $0) }
            case .value: writeValue(into: &queue)
            }
        }
    }

    private mutating func writeMSET(from first: Int, into queue: inout ByteQueue) {
        let range = first..<min(first + settings.keysPerWrite, keys.count)
        queue.append(text: "*")
        queue.append(decimal: 1 + 2 * range.count)
        queue.append(text: "\r\n$4\r\nMSET\r\n")
        for key in range {
            write(key: key, suffix: [], into: &queue)
            writeValue(into: &queue)
        }
    }

    private mutating func writeValue(into queue: inout ByteQueue) {
        let start = random.number(below: Self.valueOffsetCount)
        valueBytes[start..<start + settings.valueSize].withUnsafeBufferPointer { queue.append(bulk: $0) }
    }

    private mutating func write(key: Int, suffix: [UInt8], into queue: inout ByteQueue) {
        keyBytes.withUnsafeMutableBufferPointer { [keys] bytes in
            keys.write(key, into: bytes)
            queue.append(bulk: UnsafeBufferPointer(bytes), suffix: suffix)
        }
    }

    mutating func recordSuccess(_ key: Int, _ number: Int) { checkedKeys?.acknowledge(key, number) }

    mutating func recordFailure(_ key: Int, of client: Int, isIndefinite: Bool) {
        if settings.visitsEachKeyOnce {
            keysToRetry.append(key)
        } else if isIndefinite {
            checkedKeys?.replaceKey(key, of: client)
        } else {
            checkedKeys?.revertAttempt(key)
        }
    }
}
