import DecreeShardState
import NIOCore

/// The section kinds of messages between gateways, with their wire format. The section's shard is 0.
///
///     published   whether it is sharded u8; length u32, channel; then the payload to the section's end
///     script      the source to the section's end
///     scriptsForgotten, scriptsKilled   nothing
///     pubSub      a packet to the section's end
///
/// These numbers are part of the wire format, so they must never be reused.
enum BroadcastKind: UInt8 {
    case published = 96
    case script = 97
    case scriptsFlushed = 98
    case scriptsKilled = 99
    case pubSub = 100
}

extension Broadcast {
    var kind: BroadcastKind {
        switch self {
        case .published: .published
        case .script: .script
        case .scriptsFlushed: .scriptsFlushed
        case .scriptsKilled: .scriptsKilled
        case .pubSub: .pubSub
        }
    }

    func write(to bytes: inout ByteBuffer) {
        switch self {
        case .published(let publication):
            bytes.writeFlag(publication.isSharded)
            bytes.writeByteString(publication.channel)
            bytes.writeBytes(publication.payload)
        case .script(let source): bytes.writeBytes(source)
        case .pubSub(let packet): bytes.writeBytes(packet)
        case .scriptsFlushed, .scriptsKilled: break
        }
    }

    init(kind: BroadcastKind, from reader: inout BodyReader) throws(WireError) {
        switch kind {
        case .published:
            let isSharded = try reader.flag()
            self = .published(Publication(channel: try reader.byteString(), payload: reader.rest(), isSharded: isSharded))
        case .script: self = .script(reader.rest())
        case .scriptsFlushed: self = .scriptsFlushed
        case .scriptsKilled: self = .scriptsKilled
        case .pubSub: self = .pubSub(reader.rest())
        }
    }
}
