package import DecreeRows

/// The value of a key, as Redis's dump format holds it.
package enum RDBValue: Hashable, Sendable {
    package struct Field: Hashable, Sendable {
        package let name: Bytes
        package let value: Bytes
        /// When the field expires, in milliseconds since 1970. Without a TTL it is nil, or 0 if the format has a time for every field.
        package let expiresAt: Int64?

        package init(name: Bytes, value: Bytes, expiresAt: Int64? = nil) {
            self.name = name
            self.value = value
            self.expiresAt = expiresAt
        }
    }

    package struct Member: Hashable, Sendable {
        package let name: Bytes
        package let score: Score

        package init(name: Bytes, score: Score) {
            self.name = name
            self.score = score
        }
    }

    case string(Bytes)
    case hash([Field])
    case set([Bytes])
    case sortedSet([Member])
    case list([Bytes])
    case stream(WholeStream)

    var kind: KeyKind {
        switch self {
        case .string: .string
        case .hash: .hash
        case .set: .set
        case .sortedSet: .sortedSet
        case .list: .list
        case .stream: .stream
        }
    }

    var hasFieldTTLs: Bool { if case .hash(let fields) = self { fields.earliestFieldExpiry != nil } else { false } }

    /// False for what Redis never stores: an empty collection other than a stream, or an inconsistent stream.
    package var isValid: Bool {
        switch self {
        case .string: true
        case .hash(let fields): !fields.isEmpty
        case .set(let items), .list(let items): !items.isEmpty
        case .sortedSet(let members): !members.isEmpty
        case .stream(let stream): stream.isConsistent
        }
    }
}

/// A value's RDB encoding. Each data type has several: small collections are packed into one string, and newer versions store more.
enum RDBType: UInt8 {
    case string = 0
    case list = 1
    case set = 2
    case sortedSetWithTextScores = 3
    case hash = 4
    case sortedSet = 5
    case module = 7
    case zipmapHash = 9
    case ziplistList = 10
    case intset = 11
    case ziplistSortedSet = 12
    case ziplistHash = 13
    case ziplistQuicklist = 14
    case streamVersion1 = 15
    case listpackHash = 16
    case listpackSortedSet = 17
    case listpackQuicklist = 18
    case stream = 19
    case listpackSet = 20
    /// A stream that also stores when each consumer last received an entry.
    case streamVersion3 = 21
    /// A hash with field expiry times, in Valkey 9. Release candidates of Redis 7.4 used this number for another format.
    case valkeyHashWithTTLs = 22
    /// A hash with field expiry times, in Redis.
    case hashWithTTLs = 24
    case listpackHashWithTTLs = 25
    case streamWithProducers = 26
    case streamWithReleasedEntries = 27
    case array = 28

    var isStream: Bool { [.streamVersion1, .stream, .streamVersion3, .streamWithProducers, .streamWithReleasedEntries].contains(self) }

    /// The encoding that Decree writes: the one that the oldest versions can read.
    init(_ kind: KeyKind, hasFieldTTLs: Bool) {
        self =
            switch kind {
            case .string: .string
            case .hash: hasFieldTTLs ? .hashWithTTLs : .hash
            case .set: .set
            case .sortedSet: .sortedSet
            case .list: .list
            case .stream: .stream
            }
    }

    /// The oldest RDB version that supports this encoding, since Redis refuses newer versions than its own. Versions 6, 8, 10 and 12 came
    /// with Redis 2.6, 4.0, 7.0 and 7.4.
    var version: UInt16 {
        switch self {
        case .sortedSet: 8
        case .stream: 10
        case .hashWithTTLs: 12
        default: 6
        }
    }
}

extension [RDBValue.Field] {
    var earliestFieldExpiry: Int64? { lazy.compactMap(\.expiresAt).filter { $0 > 0 }.min() }
}
