import Glibc

/// Searches for bytes with the C library. The search of Swift's collections would take longer than all other work on a response.
enum ByteSearch {
    static func first(_ pattern: [UInt8], in bytes: UnsafeBufferPointer<UInt8>, from start: Int, to end: Int) -> Range<Int>? {
        guard let base = bytes.baseAddress else { return nil }
        var offset = start
        while offset + pattern.count <= end, let found = memchr(base + offset, Int32(pattern[0]), end - offset - pattern.count + 1) {
            offset = UnsafeRawPointer(found) - UnsafeRawPointer(base)
            if memcmp(found, pattern, pattern.count) == 0 { return offset..<offset + pattern.count }
            offset += 1
        }
        return nil
    }
}
