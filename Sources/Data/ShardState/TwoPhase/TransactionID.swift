package import DecreeRows

/// Identifies one attempt of a cross-shard transaction (docs/internals/transactions.md, "Transactions across shards").
package struct TransactionID: Hashable, Comparable, Sendable {
    /// The coordinator's count of attempts. A shard refuses to prepare a number at or below its `TransactionParts.floor`.
    package let number: UInt64
    /// A random number that the coordinator picks when its process starts.
    package let coordinator: UInt64

    package init(number: UInt64, coordinator: UInt64) {
        self.number = number
        self.coordinator = coordinator
    }

    package static func < (left: TransactionID, right: TransactionID) -> Bool {
        (left.number, left.coordinator) < (right.number, right.coordinator)
    }
}

/// The text form: the coordinator in hexadecimal, a hyphen, and the number.
extension TransactionID: LosslessStringConvertible {
    package var description: String { "\(String(coordinator, radix: 16))-\(number)" }

    package init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let coordinator = UInt64(parts[0], radix: 16), let number = UInt64(parts[1]) else { return nil }
        self.init(number: number, coordinator: coordinator)
    }
}

/// The byte form: the number u64, and the coordinator u64.
extension TransactionID: ByteForm {
    package var byteCount: Int { 16 }

    package func write(to writer: inout ByteWriter) {
        writer.write(number)
        writer.write(coordinator)
    }

    package init(from reader: inout ByteReader) throws(CodingError) { self.init(number: try reader.read(), coordinator: try reader.read()) }
}
