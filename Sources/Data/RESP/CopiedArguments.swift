/// A request's arguments, copied into one allocation.
@usableFromInline package struct CopiedArguments: Hashable, Sendable {
    /// The offset at which each argument ends, as `UInt32`, and then the arguments.
    @usableFromInline let storage: [UInt8]
    @usableFromInline package let count: Int

    package init(_ arguments: Arguments) { self.init(count: arguments.count, byteCount: arguments.byteCount) { $1(arguments[$0]) } }

    package init(_ words: [[UInt8]]) {
        self.init(count: words.count, byteCount: words.reduce(0) { $0 + $1.count }) { words[$0].withUnsafeBytes($1) }
    }

    /// Copies `count` arguments of `byteCount` bytes in total. `withBorrowed` is called for each index in order, and passes the argument to `copy`.
    package init(count: Int, byteCount: Int, withBorrowed: (_ index: Int, _ copy: (UnsafeRawBufferPointer) -> Void) -> Void) {
        storage = withUnsafeTemporaryAllocation(byteCount: 4 * count + byteCount, alignment: 4) { target in
            var end = 4 * count
            for index in 0..<count {
                withBorrowed(index) { argument in
                    precondition(argument.count <= target.count - end, "the arguments have the announced size")
                    UnsafeMutableRawBufferPointer(rebasing: target[end...]).copyMemory(from: argument)
                    end += argument.count
                }
                target.storeBytes(of: UInt32(end), toByteOffset: 4 * index, as: UInt32.self)
            }
            return [UInt8](UnsafeRawBufferPointer(rebasing: target[..<end]))
        }
        self.count = count
    }

    package var all: [[UInt8]] { with { arguments in (0..<arguments.count).map(arguments.copy) } }

    package var byteCount: Int { storage.count - 4 * count }

    @inlinable package func with<Result, Failure>(_ body: (Arguments) throws(Failure) -> Result) throws(Failure) -> Result {
        try storage.withUnsafeBufferPointer { (elements) throws(Failure) in
            let bytes = UnsafeRawBufferPointer(elements)
            func end(_ index: Int) -> Int { index < 0 ? 4 * count : Int(bytes.load(fromByteOffset: 4 * index, as: UInt32.self)) }
            return try Arguments.withBorrowed(count: count, { UnsafeRawBufferPointer(rebasing: bytes[end($0 - 1)..<end($0)]) }, to: body)
        }
    }
}
