import DecreePaxos
import DecreeRESP
import DecreeRESPWriter
import DecreeSharding
import DecreeVirtualWorld

/// A program's connection. It connects when it is needed, and to any node unless it is pinned to one.
final class ClientConnection {
    private unowned let program: Program
    private let database: Int
    private let pinned: SimulatedNode?
    private let preamble: [[String]]
    private let features: [Feature]
    private var socket: ClientSocket?
    /// The node of the last connection.
    private(set) var node: SimulatedNode?
    /// Changes with each new connection, which starts without the state of the previous one.
    private(set) var number = 0

    /// The errors that mean that a request had no effect, and that any request may get during faults.
    private static let refusals = [
        "UNAVAILABLE", "BUSY ", "DISKFULL", "STALE", "TRYAGAIN", "ERR the script has run for", "ERR the transaction would hold up",
    ]

    init(_ program: Program, database: Int = 0, at node: SimulatedNode? = nil, login: [String]? = nil, readsLocally: Bool = false) {
        self.program = program
        self.database = database
        pinned = node
        preamble = [login.map { ["AUTH"] + $0 }, database == 0 ? nil : ["SELECT", "\(database)"], readsLocally ? ["READONLY"] : nil]
            .compactMap(\.self)
        features = [login == nil ? nil : Feature.user, database == 0 ? nil : .database, readsLocally ? .localRead : nil].compactMap(\.self)
    }

    deinit { socket?.close() }

    private var simulation: Simulation { program.simulation }

    func close() {
        socket?.close()
        socket = nil
    }

    /// Sends one request. A transaction after `WATCH` must not reconnect, since the new connection would not watch the keys.
    func send(_ request: Request, mayConnect: Bool = true) throws -> Response { try send([request], mayConnect: mayConnect)[0] }

    /// Sends the request again until it is done, so it has to be idempotent. Fails if that takes long although there are no faults.
    @discardableResult func insist(_ request: Request) throws -> Response {
        let since = program.now
        while true {
            let response = try send(request)
            if response.isDone || request.expects(response.error) { return response }
            try program.expect(
                !program.run.isOverdue(since: since),
                "liveness: all is well, and \(text(of: request)) gets \(response.error ?? "no answer")\(simulation.views)")
            try program.sleep(milliseconds: 20...200)
        }
    }

    /// Sends the requests as a pipeline, together or with pauses between them, and then waits for their replies.
    func send(_ requests: [Request], mayConnect: Bool = true, spacing: TimeSpan? = nil) throws -> [Response] {
        try program.run.admit(program)
        defer { program.run.release(program) }
        guard mayConnect || isConnected, let socket = try connected() else {
            return requests.map { _ in Response(fate: .refused, error: "no connection", sentAt: program.now, answeredAt: program.now) }
        }
        let sentAt = program.now
        let surroundings = requests.map(surroundings)
        let epoch = node?.process?.host?.mapDriver.routedEpoch
        let sent = requests.map { $0.sent(hash: program.run.scriptHash ?? "") }
        let written = zip(requests, sent).map { request, commands in commands.flatMap(request.bytes) }
        for bytes in spacing == nil ? [Array(written.joined())] : written {
            socket.send(bytes, &program.random)
            if let spacing { try program.sleep(spacing) }
        }
        for request in requests { simulation.note("\(program.name) sends \(text(of: request))") }
        var responses: [Response] = []
        for (index, request) in requests.enumerated() {
            let replies = try read(sent[index].count, socket) { "\(text(of: request))" }
            let response = try response(to: request, replies, sentAt: sentAt)
            // A node with the newest map knows every shard that a key may be in. A script may use other keys than it names.
            let isLost = response.error?.hasPrefix("TRYAGAIN") == true && request.way == .plain && request.keys.count == 1
            try program.expect(
                !isLost || epoch != program.run.epoch || !Set(request.allFeatures).isDisjoint(with: [.script, .function, .computed]),
                "routes: \(text(of: request)) is sent to a shard that does not have its key")
            simulation.note("\(program.name) gets \(response.error ?? "\(response.fate) \(response.values.flatMap(\.words))")")
            program.run.record(request, response, features + surroundings[index] + (requests.count > 1 ? [.pipeline] : []))
            responses.append(response)
        }
        return responses
    }

    /// The next message of a subscription; nil if none comes in time.
    func message(within span: TimeSpan) throws -> Reply? {
        guard let socket, try program.wait(atMost: span, until: { !socket.replies.isEmpty }) else { return nil }
        return socket.replies.removeFirst()
    }

    var isConnected: Bool { socket.map { $0.isOpen && !$0.isOrphaned } ?? false }

    private func connected() throws -> ClientSocket? {
        if isConnected { return socket }
        close()
        let next = pinned ?? program.random.pick(simulation.nodes)
        node = next
        number += 1
        guard let process = next.process else { return nil }
        let socket = ClientSocket(to: process) { [weak program] in program?.wake() }
        self.socket = socket
        socket.send(preamble.flatMap(Reply.request), &program.random)
        guard let replies = try read(preamble.count, socket, { "\(preamble)" }) else { return nil }
        try program.expect(replies.allSatisfy { $0 == .ok }, "replies: \(preamble) is answered \(replies)")
        return socket
    }

    /// Waits for `count` replies. Nil if the connection ends first.
    private func read(_ count: Int, _ socket: ClientSocket, _ text: () -> String) throws -> [Reply]? {
        socket.awaitsReplies = true
        defer { socket.awaitsReplies = false }
        // A command may wait for a timeout at several stages, and its node may be paused meanwhile.
        let deadline = program.now + simulation.cluster.settings.requestTimeout * 5 + .milliseconds(10_000)
        while try !program.wait(atMost: .milliseconds(500), until: { socket.replies.count >= count || !socket.isOpen }), !socket.isOrphaned
        {
            try program.expect(program.now < deadline, "answers: \(text()) is never answered\(simulation.views)")
        }
        guard socket.replies.count >= count else {
            try program.expect(socket.isOrphaned || features.contains(.user), "answers: the connection is closed after \(text())")
            // Partial replies to this request must not be mistaken for replies to the next one.
            socket.close()
            socket.replies = []
            return nil
        }
        defer { socket.replies.removeFirst(count) }
        return Array(socket.replies.prefix(count))
    }

    private func response(to request: Request, _ replies: [Reply]?, sentAt: Instant) throws -> Response {
        let now = program.now
        guard let replies else { return Response(fate: .unknown, sentAt: sentAt, answeredAt: now) }
        guard let values = request.values(from: replies) else {
            return Response(fate: .refused, isAborted: true, sentAt: sentAt, answeredAt: now)
        }
        guard let error = values.lazy.compactMap(\.errorText).first else {
            try program.expect(values.count == request.commands.count, "replies: \(text(of: request)) is answered \(values)")
            return Response(fate: .done, values: values, sentAt: sentAt, answeredAt: now)
        }
        if error.hasPrefix("INDETERMINATE") { return Response(fate: .unknown, error: error, sentAt: sentAt, answeredAt: now) }
        let isPossible =
            Self.refusals.contains { error.hasPrefix($0) } || request.expects(error)
            || request.way == .loadedScript && error.hasPrefix("NOSCRIPT")
        try program.expect(isPossible, "replies: \(text(of: request)) is answered \(error)")
        return Response(fate: .refused, error: error, sentAt: sentAt, answeredAt: now)
    }

    /// The features of this connection's node, for the shard of the request.
    private func surroundings(of request: Request) -> [Feature] {
        guard let node, let process = node.process else { return [] }
        var features: [Feature] = program.run.isRestored ? [.restored] : []
        if node.epoch < program.run.epoch { features.append(.staleMap) }
        let map = simulation.map(at: node.id)
        guard let key = request.keys.first, let index = map.ordinal(owning: Array(key.utf8)) else { return features }
        let shard = process.shards[simulation.ordinal(of: map.shards[index].id)]
        if shard.openServer == nil { features.append(.noReplica) } else if shard.isWitness { features.append(.witness) }
        if simulation.nodes.contains(where: { !$0.isUpgraded }) { features.append(.olderLevel) }
        return features
    }

    private func text(of request: Request) -> String {
        let commands = request.commands.prefix(4).map {
            $0.prefix(10).map { $0.prefix(40).replacing("\n", with: " ") }.joined(separator: " ")
        }
        return "\(request.way) \(commands.joined(separator: "; ")) (database \(database), \(node.map { "\($0.id)" } ?? "no node"))"
    }
}
