/// Estimates the size of the next reply, so that memory can be budgeted before it arrives. The estimate is a decaying maximum of recent
/// sizes.
struct ReplyEstimate {
    /// The memory that a reply needs in addition to its payload.
    private static let overheadBytes = 64

    /// The estimated size of the next reply. It rises to the size of a larger reply immediately, and shrinks by an eighth with each smaller
    /// one.
    private(set) var bytes: Int

    init(valueBytesMax: Int) { bytes = valueBytesMax + Self.overheadBytes }

    mutating func observe(_ byteCount: Int) { bytes = max(byteCount + Self.overheadBytes, bytes - bytes / 8) }
}
