/// The strings and nulls of an answer. A `Builder` packs short strings into one buffer, since allocating and freeing an array for each
/// would cost more than reading them from the table.
package struct StringList: RandomAccessCollection, Sendable {
    private enum Storage {
        case unpacked([[UInt8]?])
        /// All strings, concatenated in `bytes`. `endOffsets` holds the offset at which each one ends.
        case packed(bytes: [UInt8], endOffsets: [Int])
    }

    private let storage: Storage

    /// Wraps the strings without copying them.
    package init(_ strings: [[UInt8]?]) { storage = .unpacked(strings) }

    private init(storage: Storage) { self.storage = storage }

    package var startIndex: Int { 0 }

    package var endIndex: Int {
        switch storage {
        case .unpacked(let strings): strings.count
        case .packed(_, let endOffsets): endOffsets.count
        }
    }

    /// The sum of the strings' lengths.
    package var stringByteCount: Int {
        switch storage {
        case .unpacked(let strings): strings.reduce(0) { $0 + ($1?.count ?? 0) }
        case .packed(let bytes, _): bytes.count
        }
    }

    /// Returns a string, copying it if it is packed. `forEachInPlace` avoids the copy.
    package subscript(index: Int) -> [UInt8]? {
        switch storage {
        case .unpacked(let strings): strings[index]
        case .packed(let bytes, let endOffsets): [UInt8](bytes[(index == 0 ? 0 : endOffsets[index - 1])..<endOffsets[index]])
        }
    }

    /// Passes each string to `body`, or nil for a null. The bytes are valid only during that call.
    @inline(__always) package func forEachInPlace(_ body: (UnsafeRawBufferPointer?) -> Void) {
        switch storage {
        case .unpacked(let strings):
            for string in strings { if let string { string.withUnsafeBytes { body($0) } } else { body(nil) } }
        case .packed(let bytes, let endOffsets):
            bytes.withUnsafeBytes { bytes in
                var start = 0
                for end in endOffsets { body(UnsafeRawBufferPointer(rebasing: bytes[exchange(&start, with: end)..<end])) }
            }
        }
    }

    /// The first string of each complete pair.
    package var firstOfEachPair: StringList {
        guard case .packed = storage else { return StringList((0..<count / 2).map { self[2 * $0] }) }
        var firsts = Builder(expecting: count / 2)
        var rest = count / 2 * 2
        forEachInPlace { string in
            if rest > 0, rest.isMultiple(of: 2), let string { firsts.append(copying: string) }
            rest -= 1
        }
        return firsts.list
    }

    /// Builds a `StringList`. It packs strings into one buffer until it meets a null or a long string. From then on it stores them
    /// separately, since a long string is cheaper to share than to copy.
    package struct Builder {
        private static let packedStringBytesMax: Int = 1024
        private static let expectedStringBytes: Int = 32
        /// The number of leading strings whose sizes are used to estimate the total capacity.
        private static let sampleCount: Int = 256
        private static let reservedBytesMax: Int = 64 << 20

        private let expectedCount: Int
        private var bytes: [UInt8] = []
        private var endOffsets: [Int] = []
        /// The strings that follow the packed ones.
        private var unpacked: [[UInt8]?] = []

        package init(expecting count: Int = 0) {
            expectedCount = Swift.min(count, Self.reservedBytesMax / MemoryLayout<Int>.stride)
            guard count > 0 else { return }
            endOffsets.reserveCapacity(Swift.min(count, Self.sampleCount))
            bytes.reserveCapacity(Swift.min(count, Self.sampleCount) * Self.expectedStringBytes)
        }

        package var count: Int { endOffsets.count + unpacked.count }

        package var list: StringList {
            let packed = StringList(storage: .packed(bytes: bytes, endOffsets: endOffsets))
            return unpacked.isEmpty ? packed : StringList(Array(packed) + unpacked)
        }

        package mutating func append(copying string: UnsafeRawBufferPointer) {
            guard canPack(string.count) else { return unpacked.append([UInt8](string)) }
            bytes.append(contentsOf: string)
            endOffsets.append(bytes.count)
            if endOffsets.count == Self.sampleCount { reserveForExpectedCount() }
        }

        package mutating func append(_ string: [UInt8]?) {
            guard let string, canPack(string.count) else { return unpacked.append(string) }
            string.withUnsafeBytes { append(copying: $0) }
        }

        /// Reserves the estimated capacity. Growing by doubling would cause twice the page faults, a large cost for a long answer.
        private mutating func reserveForExpectedCount() {
            endOffsets.reserveCapacity(expectedCount)
            bytes.reserveCapacity(Swift.min(bytes.count * expectedCount / Self.sampleCount / 4 * 5, Self.reservedBytesMax))
        }

        private func canPack(_ byteCount: Int) -> Bool { unpacked.isEmpty && byteCount <= Self.packedStringBytesMax }
    }
}

extension StringList: Hashable, ExpressibleByArrayLiteral, CustomStringConvertible {
    package init(arrayLiteral strings: [UInt8]?...) { self.init(strings) }

    package static func == (left: StringList, right: StringList) -> Bool { left.count == right.count && left.elementsEqual(right) }

    package func hash(into hasher: inout Hasher) { hasher.combine(Array(self)) }

    package var description: String { Array(self).description }
}
