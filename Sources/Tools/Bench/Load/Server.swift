import DecreeRESP
import DecreeRESPWriter

/// A `BlockingClient` that speaks the dialect of a benchmarked system.
package struct Server {
    private let endpoint: Endpoint
    private let dialect: Dialect
    private let client: BlockingClient<BlockingSocket>

    package init(_ endpoint: Endpoint, _ wireProtocol: LoadSettings.WireProtocol = .redis, timeout: Double = 2) throws(BenchFailure) {
        let address = try endpoint.resolved()
        do { client = BlockingClient(try BlockingSocket(address: address.bytes, seconds: timeout)) } catch {
            throw error.failure(at: endpoint)
        }
        self.endpoint = endpoint
        dialect = wireProtocol == .redis ? .redis(RedisDialect()) : .etcd(EtcdDialect(endpoint.description))
        if let login = endpoint.login { _ = try ask(["AUTH"] + login) }
    }

    /// Checks that each endpoint answers a PING. Otherwise throws an error of one line, since the figures would be worthless.
    package static func check(_ endpoints: [Endpoint]) throws(BenchFailure) {
        for endpoint in endpoints { _ = try Server(endpoint).ask(["PING"]) }
    }

    /// Sends a Redis command. Returns the value in its answer, if there is one.
    func ask(_ words: [String]) throws(BenchFailure) -> [UInt8]? { try ask(Reply.request(words), words[0]).get() }

    /// Sends a Redis command, and returns the unparsed reply.
    func rawReply(to words: [String]) throws(BenchFailure) -> String {
        try exchange(Reply.request(words)) { input throws(MalformedReply) in
            try dialect.reply(in: input).map { (String(decoding: input[..<$0.end], as: UTF8.self), $0.end) }
        }
    }

    /// Sends encoded Redis commands as a pipeline, and skips over their replies, which may be long and nested. Returns the first reply's
    /// integer value or item count, and the total size of the replies.
    func sendSkippingReplies(_ requests: [[UInt8]]) throws(BenchFailure) -> (number: Int?, bytes: Int) {
        var missing = requests.count
        var end = 0
        var (number, error): (Int?, String?)
        try exchange(requests.flatMap(\.self)) { input throws(MalformedReply) -> ((), end: Int)? in
            while missing > 0, end < input.count,
                let (line, length) = try ReplyLine.first(
                    in: UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(input)[end...]), itemsMax: 1 << 32)
            {
                switch line {
                case .array(let count):
                    missing = missing + count
                    number = end == 0 ? count : number
                case .integer(let value) where end == 0: number = Int(value)
                case .bulk(let count): end += count + 2
                case .error(let text): error = String(decoding: text, as: UTF8.self)
                default: break
                }
                missing = missing - 1
                end = end + length
            }
            return missing == 0 && end <= input.count ? ((), end) : nil
        }
        if let error { throw BenchFailure("\(endpoint) answers \(error)") }
        return (number, end)
    }

    func wait(_ wait: ReplicaWait) throws(BenchFailure) { _ = try ask(wait.words) }

    func set(_ key: String, _ value: String) throws(BenchFailure) {
        var output = ByteQueue(capacity: 512)
        var key = key
        var value = value
        key.withUTF8 { key in value.withUTF8 { dialect.write(.set, key: key, value: $0, into: &output) } }
        _ = try ask(Array(output.bytes), "a set").get()
    }

    /// Reads neighbouring keys in one round trip. With `isLocal`, the server answers from its own copy.
    func values(of keys: [String], isLocal: Bool) throws -> [Result<[UInt8]?, BenchFailure>] {
        if case .etcd = dialect {
            let answer = try post("/v3/kv/range", EtcdDialect.range(over: keys, isLocal: isLocal))
            return try EtcdDialect.values(of: keys, in: answer).map(Result.success)
        }
        // A replica of Redis refuses the command, and answers from its own copy anyway.
        if isLocal { _ = try? ask(["READONLY"]) }
        let pipeline = keys.flatMap { Reply.request(["GET", $0]) }
        return try keys.indices.map { try ask($0 == 0 ? pipeline : [], "a get") }
    }

    /// Sends a POST request with JSON, and returns the body of the answer.
    func post(_ path: String, _ json: String) throws(BenchFailure) -> [UInt8] {
        let request = EtcdDialect.requestHead(path, endpoint.description) + "\(json.utf8.count)\r\n\r\n" + json
        let (status, body) = try exchange(Array(request.utf8)) { bytes throws(MalformedReply) in
            try HTTPResponse.read(bytes).map { (($0.status, ([$0.body] + $0.laterChunks).flatMap { bytes[$0] }), $0.end) }
        }
        guard status == 200 else { throw BenchFailure("\(path): HTTP \(status)") }
        return body
    }

    /// Returns the value or the server's refusal. Throws an error if the connection fails.
    private func ask(_ bytes: [UInt8], _ name: String) throws(BenchFailure) -> Result<[UInt8]?, BenchFailure> {
        let (reply, value): (Response, [UInt8]?) = try exchange(bytes) { input throws(MalformedReply) in
            guard let (reply, end) = try dialect.reply(in: input) else { return nil }
            guard case .value(let range) = reply else { return ((reply, nil), end) }
            return ((reply, Array(input[range])), end)
        }
        if case .failure(let failure) = reply { return .failure(refusal(of: name, code: failure.code)) }
        return .success(value)
    }

    private func refusal(of name: String, code: String) -> BenchFailure {
        let needsLogin = code == "NOAUTH" || code == "NOPERM"
        let advice = needsLogin ? ": the benchmark sends no password, except DECREE_PASSWORD with recovery --endpoint" : ""
        var failure = BenchFailure("\(endpoint) refuses \(name): \(code)\(advice)")
        failure.isPermanent = needsLogin
        return failure
    }

    /// Sends the bytes, and receives until `read` finds a complete answer. `read` returns the answer and its end offset.
    private func exchange<Answer>(
        _ bytes: [UInt8], _ read: (UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (Answer, end: Int)?
    ) throws(BenchFailure) -> Answer {
        do throws(ClientFailure) {
            try client.stream.send(bytes)
            return try client.reply(read)
        } catch {
            throw error.failure(at: endpoint)
        }
    }
}

extension ClientFailure {
    fileprivate func failure(at endpoint: Endpoint) -> BenchFailure {
        switch self {
        case .timedOut: BenchFailure("\(endpoint): no answer in time")
        case .closed: BenchFailure("\(endpoint) closed the connection")
        case .failed(let reason): BenchFailure("\(endpoint): \(reason)")
        case .malformed(let reply): reply.failure(at: endpoint)
        case .tooLarge: BenchFailure("\(endpoint) sent a reply that is too large")
        }
    }
}
