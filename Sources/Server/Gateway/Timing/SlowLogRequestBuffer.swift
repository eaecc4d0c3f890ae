import DecreeRESP

/// Keeps truncated copies of a client's requests until they are answered, so that the slow log can show the arguments of a slow one. The
/// buffer is reused, so that a copy normally allocates nothing.
final class SlowLogRequestBuffer {
    /// How many arguments of a request are kept, and how many bytes of each. Both limits are those of Redis's slow log.
    static let keptArgumentsMax = 32
    static let keptBytesPerArgumentMax = 128
    /// Beyond this size the buffer counts as full, and the connection starts a new one for its next requests.
    private static let fullThresholdBytes = 8192

    /// The copied arguments. Each is stored as its original length in four bytes, followed by up to `keptBytesPerArgumentMax` of its bytes.
    private var bytes: [UInt8] = []
    private var usedBytes: Int = 0

    /// Refers to one copied request, and keeps its buffer alive.
    struct RequestHandle {
        fileprivate let buffer: SlowLogRequestBuffer
        fileprivate let startOffset: Int
        fileprivate let argumentCount: Int

        /// The request's arguments, truncated as in Redis's slow log.
        var arguments: [[UInt8]] { buffer.arguments(at: self) }
    }

    var isFull: Bool { usedBytes > Self.fullThresholdBytes }

    /// Empties the buffer for reuse. This invalidates every `RequestHandle`, so it is safe only once all copied requests are answered.
    func removeAll() { usedBytes = 0 }

    func storeTruncatedCopy(_ arguments: Arguments) -> RequestHandle {
        let start = usedBytes
        let shown = 0..<min(arguments.count, Self.keptArgumentsMax)
        usedBytes = shown.reduce(start) { $0 + 4 + min(arguments[$1].count, Self.keptBytesPerArgumentMax) }
        if bytes.count < usedBytes { bytes += [UInt8](repeating: 0, count: usedBytes) }
        bytes.withUnsafeMutableBytes { buffer in
            var position = start
            for index in shown {
                let argument = arguments[index]
                let beginning = UnsafeRawBufferPointer(rebasing: argument.prefix(Self.keptBytesPerArgumentMax))
                buffer.storeBytes(of: UInt32(argument.count), toByteOffset: position, as: UInt32.self)
                UnsafeMutableRawBufferPointer(rebasing: buffer[(position + 4)...]).copyMemory(from: beginning)
                position += 4 + beginning.count
            }
        }
        return RequestHandle(buffer: self, startOffset: start, argumentCount: arguments.count)
    }

    private func arguments(at handle: RequestHandle) -> [[UInt8]] {
        var position = handle.startOffset
        var arguments = (0..<min(handle.argumentCount, Self.keptArgumentsMax)).map { _ in
            let length = bytes.withUnsafeBytes { Int($0.loadUnaligned(fromByteOffset: position, as: UInt32.self)) }
            let shown = min(length, Self.keptBytesPerArgumentMax)
            position += 4 + shown
            let hidden = length > shown ? "... (\(length - shown) more bytes)" : ""
            return Array(bytes[position - shown..<position]) + Array(hidden.utf8)
        }
        if handle.argumentCount > Self.keptArgumentsMax {
            // As in Redis, replace the last kept argument with the number of omitted ones.
            arguments[Self.keptArgumentsMax - 1] = Array("... (\(handle.argumentCount - Self.keptArgumentsMax + 1) more arguments)".utf8)
        }
        return arguments
    }
}
