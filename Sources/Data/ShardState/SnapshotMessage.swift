/// Requests a chunk of a snapshot. The receiver pulls, so it gets no more than it can store, and can resume after a broken connection.
package struct SnapshotRequest: Hashable, Sendable {
    /// The lowest slot at which a snapshot is useful to the requester.
    package let atLeast: UInt64
    /// The slot of the snapshot that is being received. It is 0 in the first request, when any snapshot will do.
    package let slot: UInt64
    /// The byte offset of the requested chunk.
    package let offset: UInt64
    /// The feature level that the requester's program supports. It can't read a file from a program that supports a higher one.
    package let supportedLevel: UInt16
    /// Whether the requester is a witness, which needs no rows, only the slot at which its log begins.
    package let isFromWitness: Bool

    package init(atLeast: UInt64, slot: UInt64, offset: UInt64, supportedLevel: UInt16, isFromWitness: Bool = false) {
        self.atLeast = atLeast
        self.slot = slot
        self.offset = offset
        self.supportedLevel = supportedLevel
        self.isFromWitness = isFromWitness
    }
}

/// A chunk of a snapshot file, with the size and hash of the whole file.
package struct SnapshotChunk: Hashable, Sendable {
    /// All chunks but the last have this size.
    package static let bytesMax = 256 << 10

    package let slot: UInt64
    /// The size of the whole file.
    package let byteCount: UInt64
    /// The hash of the whole file (`Checksum`).
    package let hash: UInt64
    package let offset: UInt64
    package let bytes: [UInt8]

    package init(slot: UInt64, byteCount: UInt64, hash: UInt64, offset: UInt64, bytes: [UInt8]) {
        self.slot = slot
        self.byteCount = byteCount
        self.hash = hash
        self.offset = offset
        self.bytes = bytes
    }
}
