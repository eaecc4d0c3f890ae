/// Why bytes can't be decoded. Nothing has been changed, and retrying with this release will not help.
@usableFromInline package enum CodingError: Error, Hashable, CustomStringConvertible {
    /// The bytes end before the value does.
    case truncated
    case trailingBytes(Int)
    /// Another version of this software wrote the bytes.
    case unknownVersion(UInt8)
    /// The version is known, but the kind tag is not.
    case unknownKind(UInt8)
    /// A field holds a value that no writer produces.
    case malformed(String)

    @usableFromInline package var description: String {
        switch self {
        case .truncated: "the bytes end too early"
        case .trailingBytes(let count): "\(count) bytes are left over"
        case .unknownVersion(let version): "format version \(version) is unknown"
        case .unknownKind(let kind): "kind \(kind) is unknown"
        case .malformed(let field): "\(field) is malformed"
        }
    }
}
