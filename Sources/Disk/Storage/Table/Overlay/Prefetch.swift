import DecreeCSQLite

/// Asks the processor for memory that will soon be used. It fetches many addresses side by side, where look-ups would wait for one after the
/// other. A prefetch changes no result, and any address is harmless.
enum Prefetch {
    private static let lineBytes = 64

    @inline(__always) static func bytes(at start: UnsafeRawPointer?, count: Int) {
        guard let start else { return }
        for offset in stride(from: 0, to: count, by: lineBytes) { decree_prefetch(start + offset) }
        decree_prefetch(start + count - 1)
    }

    @inline(__always) static func element<Element>(_ index: Int, of array: [Element]) {
        array.withUnsafeBufferPointer { bytes(at: $0.baseAddress.map { $0 + index }, count: MemoryLayout<Element>.stride) }
    }

    /// Fetches the header of an array and its first bytes. To ask the array for its address would wait for that header.
    @inline(__always) static func storage(of array: [UInt8]) {
        bytes(at: unsafeBitCast(array, to: UnsafeRawPointer.self), count: lineBytes)
    }
}
