import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter

/// Knows which of the `ModelKey`s a trial has written, and compares a node's answers with that. It accepts a refusal, an unknown outcome
/// and a broken connection. Any other error is a wrong answer.
struct AnswerModel {
    /// A description of each wrong answer, by key name.
    typealias Mismatches = [String: String]

    private var written: Set<String> = []
    /// Keys whose writes got no answer, and so may or may not have happened.
    private var uncertain: Set<String> = []

    mutating func doubtAllWrites() { uncertain.formUnion(written) }

    mutating func write(_ keys: [ModelKey], at node: Cluster.Node) -> Mismatches {
        var wrong = Mismatches()
        for (key, reply) in zip(keys, Self.send(keys.map { ($0.database, $0.write.words) }, to: node)) where reply?.isRefusal != true {
            guard let reply, !reply.isIndeterminate else {
                uncertain.insert(key.name)
                continue
            }
            written.insert(key.name)
            if Self.answer(reply) != key.write.answer { wrong[key.name] = "\(key.write.words[0]) answers \(reply.shown.prefix(200))" }
        }
        return wrong
    }

    /// Reads the keys and returns the wrong answers. Retries until all reads are answered, or the node exits.
    func read(_ keys: [ModelKey] = ModelKey.all, at node: Cluster.Node, of cluster: Cluster) throws -> Mismatches {
        var wrong = Mismatches()
        var open = keys.flatMap { key in key.reads.map { (key: key, read: $0) } }
        let isSettled = Deadline(60).wait(pollMilliseconds: 100) {
            let replies = Self.send(open.map { ($0.key.database, $0.read.words) }, to: node)
            for ((key, read), reply) in zip(exchange(&open, with: []), replies) {
                guard let reply, !reply.isRefusal, !reply.isIndeterminate else {
                    open.append((key, read))
                    continue
                }
                let answer = ["HGETALL", "SMEMBERS"].contains(read.words[0]) ? Self.answer(reply).sorted() : Self.answer(reply)
                if !answers(to: read, of: key).contains(answer) { wrong[key.name] = "\(read.words[0]) answers \(reply.shown.prefix(200))" }
            }
            return open.isEmpty || cluster.process(node)?.poll() != nil
        }
        guard isSettled else { throw HarnessFailure(description: "\(node.name) neither answers nor ends:\n\(cluster.lastLines(node, 4))") }
        return wrong.merging(list(at: node)) { first, _ in first }
    }

    /// Sends one pipeline. A reply is nil if the connection has broken before it.
    static func send(_ commands: [(database: Int, words: [String])], to node: Cluster.Node) -> [Reply?] {
        var groups: [[[String]]] = []
        var selected = 0
        for (database, words) in commands {
            groups.append(exchange(&selected, with: database) == database ? [words] : [["SELECT", "\(database)"], words])
        }
        var replies: [Reply?] = []
        do {
            let client = try RESPClient(node.client, seconds: 30)
            try client.send(groups.flatMap(\.self))
            for group in groups { replies.append(try group.map { _ in try client.reply() }.last) }
        } catch {
            replies += repeatElement(nil, count: commands.count - replies.count)
        }
        return replies
    }

    /// Checks the result of `KEYS`, which takes a different path through the file than a look-up does.
    private func list(at node: Cluster.Node) -> Mismatches {
        let replies = Self.send([0, 1, 3].map { ($0, ["KEYS", "*"]) }, to: node).compactMap(\.self).filter { $0.errorCode == nil }
        guard replies.count == 3 else { return [:] }
        var listed = Set(replies.flatMap(Self.answer))
        var wrong = Mismatches()
        for key in ModelKey.all where key.name != ModelKey.library.name {
            let isListed = listed.remove(key.name) != nil
            guard !answers(to: key.reads[0], of: key).contains(where: { ($0 != ModelKey.null) == isListed }) else { continue }
            wrong[key.name] = isListed ? "KEYS has it" : "KEYS lacks it"
        }
        for name in listed where name != PageSpecimen.filler { wrong[name] = "KEYS has it" }
        return wrong
    }

    private func answers(to read: ModelKey.Read, of key: ModelKey) -> [[String]] {
        uncertain.contains(key.name) ? [read.before, read.after] : [written.contains(key.name) ? read.after : read.before]
    }

    private static func answer(_ reply: Reply) -> [String] {
        if case .array(let items) = reply { items.flatMap(answer) } else { [reply.text ?? reply.shown] }
    }
}
