import DecreeCommands
import DecreeInvariants
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import NIOCore

extension ByteBuffer {
    mutating func write(_ answer: PendingReplyRing.Answer, in form: ReplyForm, as version: ProtocolVersion) {
        switch answer {
        case .fromCommandService(let reply): write(reply, in: form, as: version)
        case .fromGateway(let reply): write(reply, as: version)
        case .encodedRESP(let bytes): if readableBytes == 0 { self = bytes } else { writeImmutableBuffer(bytes) }
        case .transaction(let outcomes, let replies): write(replies, outcomes, as: version)
        case .notYetReceived: invariant(false, "a reply that is taken from the ring is there")
        }
    }

    mutating func write(_ reply: ServiceReply, in form: ReplyForm, as version: ProtocolVersion) {
        switch reply {
        case .failed(let failure): writeError(failure.codeAndText.code, failure.codeAndText.text)
        case .outcome(let outcome): write(form.reply(to: outcome), as: version)
        }
    }

    mutating func write(_ replies: [QueuedCommandReply], _ outcomes: [Outcome], as version: ProtocolVersion) {
        writeNumber("*", Int64(replies.count))
        var outcomes = outcomes[...]
        for reply in replies {
            switch reply {
            case .gatewayReply(let reply): write(reply, as: version)
            case .nextShardOutcome(let form): write(form.reply(to: outcomes.popFirst() ?? .done), as: version)
            }
        }
    }
}

extension ReplyForm {
    /// The reply format of `EXEC`: a null array if the transaction was aborted because a watched key has changed.
    static let transaction = ReplyForm { $0 == .transaction(nil) ? .nullArray : nil }
}

extension ServiceReply {
    /// The reply's approximate size in memory.
    var byteCount: Int {
        guard case .outcome(let outcome) = self else { return 128 }
        switch outcome {
        case .value(let value), .set(_, let value): return (value?.count ?? 0) + 16
        case .values(let values): return 16 + 16 * values.count + values.stringByteCount
        case .integers(let numbers): return 16 + 16 * numbers.count
        case .page(_, let keys): return keys.reduce(16) { $0 + $1.count + 16 }
        case .transaction(let outcomes): return outcomes?.reduce(16) { $0 + ServiceReply.outcome($1).byteCount } ?? 16
        case .items(let outcomes): return outcomes.reduce(16) { $0 + ServiceReply.outcome($1).byteCount }
        case .done, .integer, .type, .failed: return 16
        }
    }
}
