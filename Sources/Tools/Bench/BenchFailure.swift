/// The reason why a measurement is not possible, in one line.
package struct BenchFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    /// Whether the user's options are at fault, and not the servers.
    package let isUsageError: Bool
    /// Whether another attempt would fail in the same way.
    var isPermanent = false

    package init(_ description: String, isUsageError: Bool = false) {
        self.description = description
        self.isUsageError = isUsageError
    }

    package static func usage(_ description: String) -> BenchFailure { BenchFailure(description, isUsageError: true) }
}

/// Throws a usage error with `text` unless `condition` holds.
package func require(_ condition: Bool, _ text: String) throws(BenchFailure) {
    if !condition { throw .usage(text) }
}
