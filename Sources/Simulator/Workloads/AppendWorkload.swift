import Paxos
import RESP

/// Clients append unique tags to one list, string or stream, in every way and in pipelines. The value then shows which appends have
/// happened, how often, and in which order.
final class AppendWorkload: NodeWorkload {
    private enum Kind: CaseIterable { case list, string, stream }

    private struct Append {
        /// The first tag of its pipeline, and its position there.
        let pipeline: String
        let index: Int
        var response: Response?
    }

    private struct Element: Equatable {
        let tag: String
        /// The right reply to its append: the new length, or the entry's ID.
        let reply: String
    }

    private var kind: Kind { Kind.allCases[variant % Kind.allCases.count] }
    private var key: String { space.key("log") }
    /// Scripts read this counter too. Its writer makes them run again.
    private var counter: String { space.key("counter") }
    private var appends: [String: Append] = [:]
    private var acknowledged: [String] = []
    private var longest: [Element] = []

    override func start() {
        space.repeating(count: 2) { [self] program, connection in try append(program, connection) }
        space.repeating { [self] program, connection in
            switch program.random.below(8) {
            case 0: try read(program, connection, Request(readCommand, space.run.way(program)))
            case 1:
                let response = try ClientConnection(program, database: space.database, readsLocally: true).send(Request(readCommand))
                if response.isDone { try check(response.value, contains: [], program) }
            default: _ = try connection.send(Request(["INCR", counter]))
            }
        }
    }

    private var readCommand: [String] {
        switch kind {
        case .list: ["LRANGE", key, "0", "-1"]
        case .string: ["GET", key]
        case .stream: ["XRANGE", key, "-", "+"]
        }
    }

    private func request(appending tag: String, _ way: Request.Way) -> Request {
        let command =
            switch kind {
            case .list: ["RPUSH", key, tag]
            case .string: ["APPEND", key, tag + ","]
            case .stream: ["XADD", key, "*", "t", tag]
            }
        return Request(way, keys: [key], way.isScripted ? [command, ["GET", counter]] : [command])
    }

    private func append(_ program: Program, _ connection: ClientConnection) throws {
        // The whole value has to stay below the smallest limits.
        guard appends.count < 250 else { return }
        let tags = (0..<program.random.pick([1, 1, 2, 3])).map { _ in space.run.newTag("t") }
        // Below feature level 3, scripts keep neither their IDs nor their order.
        let shared = !space.run.hasNewestLevel() ? .transaction : program.random.isTrue(perMille: 500) ? space.run.way(program) : nil
        var requests = tags.map { request(appending: $0, shared ?? space.run.way(program)) }
        if program.random.isTrue(perMille: 100) { requests.append(Request(readCommand, shared ?? .plain)) }
        for (index, tag) in tags.enumerated() { appends[tag] = Append(pipeline: tags[0], index: index) }
        let responses = try connection.send(requests)
        for (tag, response) in zip(tags, responses) {
            appends[tag]?.response = response
            if response.isDone { acknowledged.append(tag) }
        }
        guard responses.count > tags.count, let read = responses.last, read.isDone else { return }
        try check(read.value, contains: zip(tags, responses).filter(\.1.isDone).map(\.0), program)
    }

    private func read(_ program: Program, _ connection: ClientConnection, _ request: Request) throws {
        let before = acknowledged
        let response = try connection.send(request)
        if response.isDone { try check(response.value, contains: before, program) }
    }

    private func elements(_ value: Reply) -> [Element] {
        switch kind {
        case .list: return value.words.enumerated().map { Element(tag: $1, reply: "\($0 + 1)") }
        case .stream: return value.items.map(\.words).map { Element(tag: $0.last ?? "", reply: $0.first ?? "") }
        case .string:
            var length = 0
            return (value.text ?? "").utf8.split(separator: UInt8(ascii: ",")).map { tag in
                length += tag.count + 1
                return Element(tag: String(decoding: tag, as: UTF8.self), reply: "\(length)")
            }
        }
    }

    /// Of any two reads, one is the beginning of the other.
    private func check(_ value: Reply, contains tags: [String], _ program: Program) throws {
        let seen = elements(value)
        if let (one, other) = zip(seen, longest).first(where: { $0 != $1 }) {
            try program.fail("appends: one read of \(key) has \(one) where another one has \(other)")
        }
        if seen.count > longest.count { longest = seen }
        let present = Set(seen.map(\.tag))
        if let tag = tags.first(where: { !present.contains($0) }) {
            try program.fail("appends: \(tag) was acknowledged before a read of \(key), which has \(seen.count) others")
        }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let response = try space.connection(program, at: node).insist(Request(readCommand))
        try check(response.value, contains: acknowledged + longest.map(\.tag), program)
        var seen: Set<String> = []
        var lastIndexes: [String: Int] = [:]
        var lastSentAt = Instant.zero
        for element in longest {
            let tag = element.tag
            guard let append = appends[tag], let response = append.response else { try program.fail("appends: no client has sent \(tag)") }
            try program.expect(seen.insert(tag).inserted, "exactly once: \(key) has \(tag) twice")
            try program.expect(response.fate != .refused, "exactly once: \(key) has \(tag), which got \(response.error ?? "null")")
            lastSentAt = max(lastSentAt, response.sentAt)
            guard response.isDone else { continue }
            try program.expect(
                response.value.words == [element.reply],
                "replies: the append of \(tag) to \(key) was answered \(response.value.words), and the value says \(element.reply)")
            try program.expect(
                response.answeredAt >= lastSentAt, "order: in \(key), \(tag) follows an append that was sent after its answer")
            try program.expect(
                lastIndexes.updateValue(append.index, forKey: append.pipeline) ?? -1 < append.index,
                "order: in \(key), \(tag) follows a later append of its pipeline")
        }
    }
}
