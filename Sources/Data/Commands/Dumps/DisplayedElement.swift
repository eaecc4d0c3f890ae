package import DecreeRows

/// An element of a collection, decoded for display to a user.
package enum DisplayedElement: Hashable {
    case field(Bytes, value: Bytes)
    case fieldExpiry(Bytes, time: UInt64)
    /// A member of a set, or an element of a list.
    case member(Bytes)
    case scoredMember(Bytes, score: Bytes)
    case entry(id: Bytes, fields: [Bytes])

    /// Returns the subkey range of the user-visible elements. The other rows are indexes, or belong to a stream's groups.
    package static func range(of kind: Collection.Kind) -> ElementRange {
        switch kind {
        case .hash: ElementRange(from: MemberSubkey.all.lower, to: FieldExpiry.times.upper)
        case .set, .sortedSet: MemberSubkey.all
        case .list: ListPositions.all
        case .stream: StreamSubkey.entries
        }
    }

    /// Decodes a row, which must lie in `range`.
    package init(_ row: Element, of kind: Collection.Kind) {
        let name = MemberSubkey.member(row.subkey)
        self =
            switch kind {
            case .hash where MemberSubkey.isMember(row.subkey): .field(name, value: row.value)
            case .hash: .fieldExpiry(name, time: row.value.bigEndianNumber())
            case .set: .member(name)
            case .sortedSet: .scoredMember(name, score: Score(bytes: row.value).text)
            case .list: .member(row.value)
            case .stream: .entry(id: row.streamID.text, fields: StreamFields.fields(row.value))
            }
    }
}
