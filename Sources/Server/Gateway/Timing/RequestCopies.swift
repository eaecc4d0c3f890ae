import DecreeRESP

/// The beginnings of a client's requests, kept until they are answered: the slow log shows a slow one with its arguments. The buffer is used
/// again and again, so that a copy allocates nothing.
final class RequestCopies {
    /// As many arguments as Redis shows, and as much of each.
    static let argumentsMax = 32
    static let argumentBytesMax = 128
    /// A longer buffer takes no further request. Then the client's next ones get a new one.
    private static let bytesMax = 8192

    /// For each argument its length, and then as much of it as is shown.
    private var bytes: [UInt8] = []
    /// The rest of `bytes` is free.
    private var count: Int = 0

    /// Where a request is. It keeps the buffer alive.
    struct Handle {
        fileprivate let copies: RequestCopies
        fileprivate let start: Int
        fileprivate let argumentCount: Int

        /// Shortened as Redis does it.
        var arguments: [[UInt8]] { copies.arguments(at: self) }
    }

    var isFull: Bool { count > Self.bytesMax }

    /// Only while no request is kept.
    func forget() { count = 0 }

    func copy(_ arguments: Arguments) -> Handle {
        let start: Int = count
        let shown: Range<Int> = 0..<min(arguments.count, Self.argumentsMax)
        count = shown.reduce(start) { $0 + 4 + min(arguments[$1].count, Self.argumentBytesMax) }
        if bytes.count < count { bytes += [UInt8](repeating: 0, count: count) }
        bytes.withUnsafeMutableBytes { buffer in
            var position: Int = start
            for index in shown {
                let argument: UnsafeRawBufferPointer = arguments[index]
                let beginning = UnsafeRawBufferPointer(rebasing: argument.prefix(Self.argumentBytesMax))
                buffer.storeBytes(of: UInt32(argument.count), toByteOffset: position, as: UInt32.self)
                UnsafeMutableRawBufferPointer(rebasing: buffer[(position + 4)...]).copyMemory(from: beginning)
                position += 4 + beginning.count
            }
        }
        return Handle(copies: self, start: start, argumentCount: arguments.count)
    }

    private func arguments(at handle: Handle) -> [[UInt8]] {
        var position = handle.start
        var arguments = (0..<min(handle.argumentCount, Self.argumentsMax)).map { _ in
            let length = bytes.withUnsafeBytes { Int($0.loadUnaligned(fromByteOffset: position, as: UInt32.self)) }
            let shown = min(length, Self.argumentBytesMax)
            position += 4 + shown
            let hidden = length > shown ? "... (\(length - shown) more bytes)" : ""
            return Array(bytes[position - shown..<position]) + Array(hidden.utf8)
        }
        if handle.argumentCount > Self.argumentsMax {
            // The last one that is shown says how many are not.
            arguments[Self.argumentsMax - 1] = Array("... (\(handle.argumentCount - Self.argumentsMax + 1) more arguments)".utf8)
        }
        return arguments
    }
}
