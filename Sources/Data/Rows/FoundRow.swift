/// A key's content and expiry time.
package struct FoundRow: Hashable, Sendable {
    package let content: RowContent
    /// When the key expires, in milliseconds since 1970.
    package let expiresAt: UInt64?

    package init(content: RowContent, expiresAt: UInt64?) {
        self.content = content
        self.expiresAt = expiresAt
    }

    package func string() throws(WrongKind) -> StringValue {
        guard case .string(let value) = content else { throw WrongKind() }
        return value
    }

    package func collection() throws(WrongKind) -> Collection {
        guard case .collection(let collection) = content else { throw WrongKind() }
        return collection
    }
}
