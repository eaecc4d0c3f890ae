package import DecreeRows

/// A part of a value, so that a large one need not be in memory as a whole.
package enum RDBChunk: Hashable, Sendable {
    case string(Bytes)
    case hash([RDBValue.Field])
    case set([Bytes])
    case sortedSet([RDBValue.Member])
    case list([Bytes])
    case entries([WholeStream.Entry])
    /// A stream's state and groups, without entries. It follows the `entries` chunks.
    case streamEnd(WholeStream)

    /// A chunk ends once it has this many elements or bytes.
    package static let countMax: Int = 1000
    package static let bytesMax: Int = 256 << 10

    package var count: Int {
        switch self {
        case .string: 1
        case .hash(let fields): fields.count
        case .set(let items), .list(let items): items.count
        case .sortedSet(let members): members.count
        case .entries(let entries): entries.count
        case .streamEnd: 0
        }
    }
}

struct ChunkJoiner {
    private var strings: [Bytes] = []
    private var fields: [RDBValue.Field] = []
    private var members: [RDBValue.Member] = []
    private var entries: [WholeStream.Entry] = []
    private var lastChunk: RDBChunk?

    mutating func add(_ chunk: RDBChunk) {
        lastChunk = chunk
        switch chunk {
        case .hash(let more): fields += more
        case .set(let more), .list(let more): strings += more
        case .sortedSet(let more): members += more
        case .entries(let more): entries += more
        case .string, .streamEnd: break
        }
    }

    /// The assembled value; nil for an empty collection.
    var value: RDBValue? {
        switch lastChunk {
        case .string(let string): return .string(string)
        case .hash: return .hash(fields)
        case .set: return .set(strings)
        case .list: return .list(strings)
        case .sortedSet: return .sortedSet(members)
        case .streamEnd(var stream):
            stream.entries = entries
            return .stream(stream)
        case .entries, nil: return nil
        }
    }
}
