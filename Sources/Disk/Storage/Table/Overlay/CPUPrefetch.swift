import DecreeCSQLite

/// Issues prefetch instructions for memory that will soon be used. The processor then loads many addresses in parallel, whereas look-ups
/// would wait for one cache miss after the other. A prefetch changes no result, and any address is harmless.
enum CPUPrefetch {
    private static let cacheLineBytes = 64

    @inline(__always) static func bytes(at start: UnsafeRawPointer?, count: Int) {
        guard let start else { return }
        for offset in stride(from: 0, to: count, by: cacheLineBytes) { decree_prefetch(start + offset) }
        decree_prefetch(start + count - 1)
    }

    @inline(__always) static func prefetchElement<Element>(_ index: Int, of array: [Element]) {
        array.withUnsafeBufferPointer { bytes(at: $0.baseAddress.map { $0 + index }, count: MemoryLayout<Element>.stride) }
    }

    /// Prefetches an array's header and its first bytes. The array is bit-cast to a pointer, because the usual way to get its address reads
    /// the header, and so would stall on the very cache miss that this avoids.
    @inline(__always) static func prefetchArrayStorage(of array: [UInt8]) {
        bytes(at: unsafeBitCast(array, to: UnsafeRawPointer.self), count: cacheLineBytes)
    }
}
