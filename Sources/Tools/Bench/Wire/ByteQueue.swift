import Glibc

package struct ByteQueue: ~Copyable {
    private var base: UnsafeMutablePointer<UInt8>
    private var capacity: Int
    private var head = 0
    private var tail = 0

    package init(capacity: Int) {
        self.capacity = capacity
        base = .allocate(capacity: capacity)
    }

    deinit {
        base.deallocate()
    }

    package var count: Int { tail - head }
    package var bytes: UnsafeBufferPointer<UInt8> { UnsafeBufferPointer(start: base + head, count: tail - head) }

    /// Free space for at least `size` bytes at the end. After writing to it, call `commit` with the number of bytes written.
    mutating func freeSpace(_ size: Int) -> UnsafeMutableBufferPointer<UInt8> {
        if capacity - tail < size { makeSpace(size) }
        return UnsafeMutableBufferPointer(start: base + tail, count: capacity - tail)
    }

    mutating func commit(_ size: Int) { tail += size }

    package mutating func append(_ bytes: [UInt8]) {
        bytes.withUnsafeBufferPointer { append($0) }
    }

    mutating func append(text: StaticString) { append(UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)) }

    mutating func append(decimal number: Int) {
        let digits = Decimal.digitCount(number)
        Decimal.put(number, endingAt: digits, in: freeSpace(digits))
        commit(digits)
    }

    mutating func append(_ bytes: UnsafeBufferPointer<UInt8>) {
        guard let source = bytes.baseAddress, let target = freeSpace(bytes.count).baseAddress else { return }
        memcpy(target, source, bytes.count)
        tail += bytes.count
    }

    package mutating func removeFirst(_ size: Int) {
        head += size
        if head == tail { removeAll() }
    }

    mutating func removeAll() {
        head = 0
        tail = 0
    }

    private mutating func makeSpace(_ size: Int) {
        let count = count
        if capacity - count >= size, head > 0 {
            memmove(base, base + head, count)
        } else {
            let larger = max(2 * capacity, count + size)
            let copy = UnsafeMutablePointer<UInt8>.allocate(capacity: larger)
            memcpy(copy, base + head, count)
            base.deallocate()
            base = copy
            capacity = larger
        }
        head = 0
        tail = count
    }
}
