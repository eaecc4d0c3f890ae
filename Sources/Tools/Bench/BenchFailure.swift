/// The reason why a measurement is not possible, in one line.
package struct BenchFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    /// Whether the user's options are at fault, and not the servers.
    package let isUsage: Bool
    /// Whether another attempt would fail in the same way.
    var isPermanent = false

    package init(_ description: String, isUsage: Bool = false) {
        self.description = description
        self.isUsage = isUsage
    }

    package static func usage(_ description: String) -> BenchFailure { BenchFailure(description, isUsage: true) }
}

/// Throws a usage error with `text` unless `condition` holds.
package func require(_ condition: Bool, _ text: String) throws(BenchFailure) {
    if !condition { throw .usage(text) }
}
