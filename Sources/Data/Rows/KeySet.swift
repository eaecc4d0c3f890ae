/// A set of keys that hashes each key once. `Set<Key>` hashes byte by byte, and rehashes whenever it grows.
package struct KeySet: Hashable, Sendable {
    private var keys: Set<HashedKey> = []

    package init(_ keys: some Sequence<Key>) { for key in keys { insert(key) } }

    package var count: Int { keys.count }

    package func contains(_ key: Key) -> Bool { !keys.isEmpty && keys.contains(HashedKey(key)) }

    package func isDisjoint(with other: KeySet) -> Bool { keys.isDisjoint(with: other.keys) }

    package func union(_ other: KeySet) -> KeySet {
        var both = self
        both.formUnion(other)
        return both
    }

    package mutating func insert(_ key: Key) { keys.insert(HashedKey(key)) }

    package mutating func formUnion(_ other: KeySet) { if keys.isEmpty { keys = other.keys } else { keys.formUnion(other.keys) } }
}

extension KeySet: ExpressibleByArrayLiteral {
    package init(arrayLiteral keys: Key...) { self.init(keys) }
}

/// The keys are iterated in no particular order.
extension KeySet: Sequence {
    package struct Iterator: IteratorProtocol {
        fileprivate var base: Set<HashedKey>.Iterator

        package mutating func next() -> Key? { base.next()?.bytes }
    }

    package func makeIterator() -> Iterator { Iterator(base: keys.makeIterator()) }
}
