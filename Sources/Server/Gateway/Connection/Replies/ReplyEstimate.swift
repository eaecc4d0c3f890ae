/// Estimates the size of the next reply, which is not known in advance. The estimate is the largest recent size.
struct ReplyEstimate {
    /// What a reply takes in memory besides its bytes.
    private static let overheadBytes = 64

    /// The estimated size of the next reply. It rises to the size of a larger reply immediately, and shrinks by an eighth with each smaller
    /// one.
    private(set) var bytes: Int

    init(valueBytesMax: Int) { bytes = valueBytesMax + Self.overheadBytes }

    mutating func observe(_ byteCount: Int) { bytes = max(byteCount + Self.overheadBytes, bytes - bytes / 8) }
}
