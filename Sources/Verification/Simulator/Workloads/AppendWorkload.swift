import DecreePaxos
import DecreeRESP
import DecreeVirtualWorld

/// Clients append unique tags to one list, string or stream, with every kind of request and in pipelines. The value then shows which
/// appends took effect, how often, and in which order. Reads may be anywhere in the pipelines, and some scripts append only on a condition.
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
        /// The correct reply to its append: the new length, or the entry's ID.
        let reply: String
    }

    private var kind: Kind { Kind.allCases[variant % Kind.allCases.count] }
    private var key: String { space.key("log") }
    /// A counter that the scripts also read. Writes to it make them run again.
    private var counter: String { space.key("counter") }
    /// The tags that conditional scripts have appended.
    private var marks: String { space.key("marks") }
    private var declined: Set<String> = []
    private var appends: [String: Append] = [:]
    private var acknowledged: [String] = []
    private var longest: [Element] = []

    override func start() {
        space.repeating(count: 2) { [self] program, connection in try append(program, connection) }
        space.repeating { [self] program, connection in
            switch program.random.below(8) {
            case 0, 2, 3: try read(program, connection, Request(readCommand, space.run.way(program)))
            case 1:
                let response = try ClientConnection(program, database: space.database, readsLocally: true).send(Request(readCommand))
                if response.isDone { try check(response.value, contains: [], program) }
            default: _ = try connection.send(Request(["INCR", counter]))
            }
        }
        for node in space.run.simulation.nodes {
            space.run.startClient(space.name) { [self] in try readAfterOutages($0, space.connection($0, at: node)) }
        }
    }

    /// Reads right after the first append that follows an outage. A new leader may have made that append, and for a moment the deposed one
    /// does not know that.
    private func readAfterOutages(_ program: Program, _ connection: ClientConnection) throws {
        while program.simulation.isUnderLoad {
            let count = acknowledged.count
            let since = program.now
            try program.sleep { acknowledged.count > count || !program.simulation.isUnderLoad }
            guard program.now - since >= Settings().electionTimeout else { continue }
            try read(program, connection, Request(readCommand, program.random.pick([.plain, .readingScript])))
        }
    }

    private var readCommand: [String] {
        switch kind {
        case .list: ["LRANGE", key, "0", "-1"]
        case .string: ["GET", key]
        case .stream: ["XRANGE", key, "-", "+"]
        }
    }

    private func command(appending tag: String) -> [String] {
        switch kind {
        case .list: ["RPUSH", key, tag]
        case .string: ["APPEND", key, tag + ","]
        case .stream: ["XADD", key, "*", "t", tag]
        }
    }

    private func request(appending tag: String, _ way: Request.Way) -> Request {
        Request(way, keys: [key], way.isScripted ? [command(appending: tag), ["GET", counter]] : [command(appending: tag)])
    }

    /// A script that appends, unless the counter is odd or it has run before. So one attempt may be a read, and another one a write.
    private func conditionalRequest(appending tag: String) -> Request {
        let source = """
            if redis.call('SISMEMBER', KEYS[3], ARGV[1]) == 1 then return 'again' end
            if (redis.call('GET', KEYS[2]) or 0) % 2 == 1 then return 'declined' end
            redis.call('SADD', KEYS[3], ARGV[1])
            return redis.call(unpack(ARGV, 2))
            """
        let command = command(appending: tag)
        return Request(script: source, keys: [key, counter, marks], [tag] + command, features: Feature.of(command))
    }

    private func append(_ program: Program, _ connection: ClientConnection) throws {
        // The whole value has to stay below the smallest limits.
        guard appends.count < 250 else { return }
        var shared = program.random.isTrue(perMille: 300) ? space.run.way(program) : nil
        // After this many reads, the node does not expect the script to write.
        if shared == .script {
            shared = .readingScript
            _ = try connection.send(Array(repeating: Request(["GET", counter], .readingScript), count: 8))
        }
        // In `tags`, nil stands for a read.
        let areReads = (0..<program.random.pick([1, 1, 2, 3, 6])).map { _ in program.random.isTrue(perMille: 300) }
        // Only a read between two writes can see a later write when it is resent.
        let tags = (program.random.isTrue(perMille: 300) ? [false, true, false] : areReads).map { $0 ? nil : space.run.newTag("t") }
        let requests = tags.map { tag in
            guard let tag else { return Request(readCommand, shared ?? space.run.way(program)) }
            let isConditional = program.random.isTrue(perMille: 300)
            return isConditional ? conditionalRequest(appending: tag) : request(appending: tag, shared ?? space.run.way(program))
        }
        let own = tags.compactMap(\.self)
        for (index, tag) in own.enumerated() { appends[tag] = Append(pipeline: own[0], index: index) }
        var earlier = visible
        for (index, response) in try connection.send(requests).enumerated() {
            if let tag = tags[index] {
                appends[tag]?.response = response
                try program.expect(response.value.text != "again", "exactly once: the script of \(tag) has found its own write")
                if response.value.text == "declined" {
                    declined.insert(tag)
                } else if response.isDone {
                    acknowledged.append(tag)
                    earlier.append(tag)
                }
            } else if response.isDone {
                try check(response.value, contains: earlier, program)
                guard let later = elements(response.value).first(where: { tags[index...].contains($0.tag) }) else { continue }
                try program.fail("order: a read of \(key) has \(later.tag), which comes behind it in its pipeline")
            }
        }
    }

    /// The tags that every read that begins now must find.
    private var visible: [String] { acknowledged + longest.map(\.tag) }

    private func read(_ program: Program, _ connection: ClientConnection, _ request: Request) throws {
        let before = visible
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

    /// Checks that the value has `tags`, and that of any two reads one is a prefix of the other.
    private func check(_ value: Reply, contains tags: [String], _ program: Program) throws {
        let seen = elements(value)
        if let (one, other) = zip(seen, longest).first(where: { $0 != $1 }) {
            try program.fail("appends: one read of \(key) has \(one) where another one has \(other)")
        }
        if seen.count > longest.count { longest = seen }
        let present = Set(seen.map(\.tag))
        if let tag = tags.first(where: { !present.contains($0) }) {
            try program.fail("appends: \(tag) was acknowledged or read before a read of \(key), which has \(seen.count) others")
        }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let response = try space.connection(program, at: node).insist(Request(readCommand))
        try check(response.value, contains: visible, program)
        var seen: Set<String> = []
        var lastIndexes: [String: Int] = [:]
        var lastSentAt = Instant.zero
        for element in longest {
            let tag = element.tag
            guard let append = appends[tag], let response = append.response else { try program.fail("appends: no client has sent \(tag)") }
            try program.expect(seen.insert(tag).inserted, "exactly once: \(key) has \(tag) twice")
            try program.expect(response.fate != .refused, "exactly once: \(key) has \(tag), which got \(response.error ?? "null")")
            try program.expect(!declined.contains(tag), "exactly once: \(key) has \(tag), whose script has said that it wrote nothing")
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
