package import DecreeCommands
import DecreeHashing
import DecreeRows

/// What a script's effects depend on, besides the rows that it read. From feature level 3 on, this is the first command of the transaction
/// that holds those effects.
///
/// Such a transaction is applied at the time at which the script ran. If a condition fails, the session stores no outcome for it. That
/// makes the commands that were sent after it fail too, and all are resent in order.
package struct Preconditions: Hashable, Sendable {
    /// The shard's time when the script began, in milliseconds since 1970.
    package let time: UInt64
    /// The digest of the answer to `Query.keySet`, if the script listed or counted keys.
    package var keySet: UInt64?
    /// The digest of the answer to `Query.libraries`, if the script called a function.
    package var libraries: UInt64?

    package init(time: UInt64) { self.time = time }

    package static func digest(of outcome: Outcome) -> UInt64 { Checksum.of(outcome.bytes) }
}

/// The byte form: the time u64; flags u8 (1 with the key set, 2 with the libraries); each of those digests u64.
extension Preconditions {
    static let byteCountMax = 25

    func write(to writer: inout ByteWriter) {
        writer.write(time)
        let flags: UInt8 = (keySet == nil ? 0 : 1) | (libraries == nil ? 0 : 2)
        writer.write(flags)
        if let keySet { writer.write(keySet) }
        if let libraries { writer.write(libraries) }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        time = try reader.read(UInt64.self)
        let flags = try reader.read(UInt8.self)
        guard flags <= 3 else { throw .malformed("the flags of a script's preconditions") }
        if flags & 1 != 0 { keySet = try reader.read(UInt64.self) }
        if flags & 2 != 0 { libraries = try reader.read(UInt64.self) }
    }
}
