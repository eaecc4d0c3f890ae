/// Estimates the size of the next reply, so that memory can be budgeted before it arrives. The estimate is a decaying maximum of recent
/// sizes.
struct ReplySizeEstimate {
    /// The memory that a reply needs in addition to its payload.
    private static let overheadBytes = 64

    /// The estimated size of the next reply. It rises to the size of a larger reply immediately, and shrinks by an eighth with each smaller
    /// one.
    private(set) var nextReplyBytes: Int

    init(valueBytesMax: Int) { nextReplyBytes = valueBytesMax + Self.overheadBytes }

    mutating func recordReplySize(_ byteCount: Int) {
        nextReplyBytes = max(byteCount + Self.overheadBytes, nextReplyBytes - nextReplyBytes / 8)
    }
}
