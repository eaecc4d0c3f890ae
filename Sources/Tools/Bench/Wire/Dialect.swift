package import DecreeRESP
import DecreeRESPWriter

/// What a load needs to know of a reply, in any protocol.
package enum Response: Hashable {
    case done
    case integer(Int)
    /// The position of the value within the received bytes.
    case value(Range<Int>)
    case absent
    /// An array of this many strings.
    case strings(Int)
    /// An array of two integers, as `WAITAOF` answers.
    case pair(Int, Int)
    case failure(Failure)

    package struct Failure: Hashable {
        /// The name under which errors are counted: `BUSY`, `INDETERMINATE`, …
        package let code: String
        /// Whether the operation may have happened, or may still happen.
        package let isIndefinite: Bool

        /// The reply is not an error, but it is not what the command should return.
        static let wrongReply = Failure(code: "WRONGREPLY", isIndefinite: true)

        package init(code: String, isIndefinite: Bool) {
            self.code = code
            self.isIndefinite = isIndefinite
        }
    }
}

extension MalformedReply {
    func failure(at endpoint: Endpoint) -> BenchFailure { BenchFailure("\(endpoint) answers '\(start)': is this the right server?") }
}

package enum Request: Hashable {
    case set
    case get
}

/// Writes requests and reads replies. It is an enum with a case for each protocol, so that the load loop needs no dynamic dispatch.
package enum Dialect {
    case redis(RedisDialect)
    case etcd(EtcdDialect)

    /// The first bytes on each connection, and the number of replies to them.
    var greeting: (bytes: [UInt8], replyCount: Int) {
        guard case .redis(let dialect) = self else { return ([], 0) }
        let commands: [[String]] = [dialect.login.map { ["AUTH"] + $0 }, dialect.isReadOnly ? ["READONLY"] : nil].compactMap(\.self)
        return (commands.flatMap { Reply.request($0) }, commands.count)
    }

    package func write(_ request: Request, key: UnsafeBufferPointer<UInt8>, value: UnsafeBufferPointer<UInt8>, into queue: inout ByteQueue)
    {
        switch self {
        case .redis(let dialect): dialect.write(request, key, value, into: &queue)
        case .etcd(let dialect): dialect.write(request, key, value, into: &queue)
        }
    }

    /// The first reply and its end; nil while the reply is incomplete.
    package func reply(in bytes: UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (reply: Response, end: Int)? {
        switch self {
        case .redis(let dialect): try dialect.reply(in: bytes)
        case .etcd(let dialect): try dialect.reply(in: bytes)
        }
    }
}
