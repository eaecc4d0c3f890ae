import Glibc
import RESP

/// A connection that sends one request at a time and waits for its answer.
package struct Server: ~Copyable {
    private let endpoint: Endpoint
    private let dialect: Dialect
    private let socket: Int32
    private var input = ByteQueue(capacity: 4096)

    package init(_ endpoint: Endpoint, _ peer: LoadSettings.Peer = .redis, timeout: Double = 2) throws(BenchFailure) {
        socket = try Self.connected(endpoint, timeout)
        self.endpoint = endpoint
        dialect = peer == .redis ? .redis(RedisDialect()) : .etcd(EtcdDialect(endpoint.description))
    }

    private static func connected(_ endpoint: Endpoint, _ timeout: Double) throws(BenchFailure) -> Int32 {
        let address = try endpoint.resolved()
        let socket = Glibc.socket(address.family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        let time = timeval(tv_sec: Int(timeout), tv_usec: Int((timeout - timeout.rounded(.down)) * 1_000_000))
        for option in [SO_SNDTIMEO, SO_RCVTIMEO] { Socket.set(option, to: time, on: socket) }
        guard address.with({ connect(socket, $0, $1) }) == 0 else {
            let text = errno == EINPROGRESS ? "no answer in time" : Socket.lastError
            close(socket)
            throw BenchFailure("\(endpoint): \(text)")
        }
        return socket
    }

    deinit {
        close(socket)
    }

    /// Checks that each endpoint answers a PING. Otherwise throws an error of one line, since the figures would be worthless.
    package static func check(_ endpoints: [Endpoint]) throws(BenchFailure) {
        for endpoint in endpoints {
            var server = try Server(endpoint)
            _ = try server.ask(["PING"])
        }
    }

    /// Sends a Redis command. Returns the value in its answer, if there is one.
    mutating func ask(_ words: [String]) throws(BenchFailure) -> [UInt8]? { try ask(Reply.request(words), words[0]) }

    /// Sends encoded Redis commands as a pipeline, and passes over their replies, which may be long and nested. Returns the integer of
    /// the first reply, or the number of its items, and the bytes of all replies.
    mutating func skim(_ requests: [[UInt8]]) throws(BenchFailure) -> (number: Int?, bytes: Int) {
        var (missing, end): (Int, Int) = (requests.count, 0)
        var (number, error): (Int?, String?)
        try exchange(requests.flatMap(\.self)) { input throws(MalformedReply) -> ((), end: Int)? in
            while missing > 0, end < input.count,
                let (line, length) = try ReplyLine.first(
                    in: UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(input)[end...]), itemsMax: 1 << 32)
            {
                switch line {
                case .array(let count): (missing, number) = (missing + count, end == 0 ? count : number)
                case .integer(let value) where end == 0: number = Int(value)
                case .bulk(let count): end += count + 2
                case .error(let text): error = String(decoding: text, as: UTF8.self)
                default: break
                }
                (missing, end) = (missing - 1, end + length)
            }
            return missing == 0 && end <= input.count ? ((), end) : nil
        }
        if let error { throw BenchFailure("\(endpoint) answers \(error)") }
        return (number, end)
    }

    mutating func wait(_ wait: ReplicaWait) throws(BenchFailure) { _ = try ask(wait.words) }
    mutating func set(_ key: String, _ value: String) throws(BenchFailure) { _ = try request(.set, key, value) }
    mutating func get(_ key: String) throws(BenchFailure) -> [UInt8]? { try request(.get, key, "") }

    private mutating func request(_ request: Request, _ key: String, _ value: String) throws(BenchFailure) -> [UInt8]? {
        var output = ByteQueue(capacity: 512)
        var (key, value) = (key, value)
        key.withUTF8 { key in value.withUTF8 { dialect.write(request, key: key, value: $0, into: &output) } }
        return try ask(Array(output.bytes), "a \(request)")
    }

    /// Sends a POST request with JSON, and returns the body of the answer.
    mutating func post(_ path: String, _ json: String) throws(BenchFailure) -> [UInt8] {
        let request = EtcdDialect.head(path, endpoint.description) + "\(json.utf8.count)\r\n\r\n" + json
        let (status, body) = try exchange(Array(request.utf8)) { bytes throws(MalformedReply) in
            try HTTPResponse.read(bytes).map { (($0.status, Array(bytes[$0.body])), $0.end) }
        }
        guard status == 200 else { throw BenchFailure("\(path): HTTP \(status)") }
        return body
    }

    private mutating func ask(_ bytes: [UInt8], _ name: String) throws(BenchFailure) -> [UInt8]? {
        let dialect = dialect
        let (reply, value): (Response, [UInt8]?) = try exchange(bytes) { input throws(MalformedReply) in
            guard let (reply, end) = try dialect.reply(in: input) else { return nil }
            guard case .value(let range) = reply else { return ((reply, nil), end) }
            return ((reply, dialect.decoded(UnsafeBufferPointer(rebasing: input[range]))), end)
        }
        if case .failure(let failure) = reply { throw BenchFailure("\(endpoint) refuses \(name): \(failure.code)") }
        return value
    }

    /// Sends the bytes, and reads until `read` finds a complete answer. `read` returns the answer and its end.
    private mutating func exchange<Answer>(
        _ bytes: [UInt8], _ read: (UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (Answer, end: Int)?
    ) throws(BenchFailure) -> Answer {
        guard send(socket, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count else { throw failure() }
        while true {
            do {
                if let (answer, end) = try read(input.bytes) {
                    input.removeFirst(end)
                    return answer
                }
            } catch {
                throw error.failure(at: endpoint)
            }
            let room = input.room(65_536)
            let count = recv(socket, room.baseAddress, room.count, 0)
            guard count > 0 else { throw count == 0 ? BenchFailure("\(endpoint) closed the connection") : failure() }
            input.commit(count)
        }
    }

    private func failure() -> BenchFailure {
        BenchFailure("\(endpoint): \(errno == EAGAIN ? "no answer in time" : Socket.lastError)")
    }
}
