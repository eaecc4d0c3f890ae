import DecreeRESP
import DecreeCommands
import DecreeFuzzing
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

/// Fuzzes the paths from a client's bytes to the table, and from a peer's bytes to the table and to the client.
@Suite struct CommandFuzzTests {
    /// Sends mutated requests, including inline ones, in chunks of any size.
    @Test func fuzzRequests() throws {
        try Fuzzer.run(.requests, rounds: 4) { fuzzer in
            let node = FuzzedNode()
            defer { node.disconnect() }
            for _ in 0..<100 {
                let words = CommandGrammar.request(from: CommandGrammar.data, &fuzzer)
                let quoted = words.map { word in
                    fuzzer.pick([word, [0x22] + word + [0x22], [0x27] + word + [0x27], Array("\"\\x4".utf8) + word])
                }
                let valid = fuzzer.isTrue(oneIn: 3) ? Array(quoted.joined(separator: [0x20])) + [0x0D, 0x0A] : request(words)
                var rest = (fuzzer.mutated(valid) + request("PING"))[...]
                while !rest.isEmpty {
                    let chunk = rest.prefix(fuzzer.number(1...100))
                    rest = rest.dropFirst(chunk.count)
                    try node.send(Array(chunk), &fuzzer)
                }
                node.disconnect()
            }
        }
    }

    @Test func fuzzCommands() throws {
        try Fuzzer.run(.commands, rounds: 3) { fuzzer in
            let node = FuzzedNode()
            defer { node.disconnect() }
            try node.fill(&fuzzer)
            // Commands that the grammar does not have get random arguments.
            let names = try node.send(request("COMMAND", "LIST"), &fuzzer).split(separator: 0x0A).filter { $0.first ?? 0 >= 0x61 }
            for _ in 0..<400 {
                guard fuzzer.isTrue(oneIn: 8) else {
                    let patterns = fuzzer.isTrue(oneIn: 15) ? CommandGrammar.connection : CommandGrammar.data
                    let reply = try node.send(request(CommandGrammar.request(from: patterns, &fuzzer)), &fuzzer)
                    try fuzzer.require(!reply.starts(with: "-INDETERMINATE".utf8), "a command's outcome has the form of its reply")
                    if reply.isEmpty { try Self.reset(node, &fuzzer) }
                    continue
                }
                let prefix: [String] = fuzzer.pick([[], [], [], ["COMMAND", "GETKEYS"], ["ACL", "DRYRUN", "default"]])
                let name = fuzzer.pick(names).dropLast().split(separator: UInt8(ascii: "|")).map { Array($0) }
                let arguments = (0..<fuzzer.number(0...5)).map { _ in CommandGrammar.anyWord(&fuzzer) }
                try node.send(request(prefix.map { Array($0.utf8) } + name + arguments), &fuzzer)
                node.disconnect()
            }
        }
    }

    /// Ends a pause, or whatever else is holding back replies.
    private static func reset(_ node: FuzzedNode, _ fuzzer: inout Fuzzer) throws {
        node.disconnect()
        try node.send(request("CLIENT", "UNPAUSE"), &fuzzer)
    }

    /// The same commands over staged rows, as the leader runs them for a script.
    @Test func fuzzProcedures() throws {
        let shard = try ScriptShard(requestTimeout: 600_000)
        try Fuzzer.run(.procedures, rounds: 10) { fuzzer in
            let requests = (0..<60).map { _ in
                CommandGrammar.request(from: fuzzer.isTrue(oneIn: 2) ? CommandGrammar.computed : CommandGrammar.data, &fuzzer)
            }
            fuzzer.willTry(requests.flatMap { request($0) })
            let result = try shard.run(
                Procedure(requests: (CommandGrammar.setup + requests).map(CopiedArguments.init), isTransaction: true, keys: []))
            try fuzzer.require(isRESP(Array((result.transactionWithReadChecks.reply ?? []).dropFirst())), "the reply is RESP")
        }
    }

    /// Sends mutated entries and queries, as from a peer. Those that decode are run, between valid commands.
    @Test func fuzzEntries() throws {
        try Fuzzer.run(.entries, rounds: 2) { fuzzer in
            let node = FuzzedNode()
            defer { node.disconnect() }
            try node.fill(&fuzzer)
            for _ in 0..<100 {
                let isTransaction = fuzzer.isTrue(oneIn: 8)
                if isTransaction { try node.send(request("MULTI"), &fuzzer) }
                for _ in 0..<2 { try node.send(request(CommandGrammar.request(from: CommandGrammar.data, &fuzzer)), &fuzzer) }
                if isTransaction { try node.send(request("EXEC"), &fuzzer) }
                for _ in 0..<3 {
                    if !node.service.queries.isEmpty { try Self.tryQuery(node.service, &fuzzer) }
                    try Self.tryEntry(node.service, &fuzzer)
                }
            }
        }
    }

    private static func tryQuery(_ service: EncodingService, _ fuzzer: inout Fuzzer) throws {
        let bytes = fuzzer.mutated(fuzzer.pick(service.queries))
        fuzzer.willTry(bytes)
        if let query = try? Query(bytes: bytes) { _ = service.reply(to: .query(query)) }
        try fuzzer.require(service.violation == nil, service.violation ?? "")
    }

    private static func tryEntry(_ service: EncodingService, _ fuzzer: inout Fuzzer) throws {
        var bytes = fuzzer.mutated(fuzzer.pick(service.entries))
        if bytes.count > 1, fuzzer.isTrue(oneIn: 10) { bytes[1] = UInt8(fuzzer.number(1...40)) }
        fuzzer.willTry(bytes)
        guard let command = try? SessionCommand(bytes: bytes) else { return }
        try fuzzer.require(try SessionCommand(bytes: command.bytes) == command, "what is read can be written")
        // A transfer sets a collection's count separately from its elements, so only a correct sender keeps the two equal.
        if case .transfer = command.mutation { return }
        _ = service.reply(to: .mutation(command.mutation))
        try fuzzer.require(service.violation == nil, service.violation ?? "")
    }

    /// A peer answers with mutated outcomes, or with those of other commands.
    @Test func fuzzOutcomes() throws {
        try Fuzzer.run(.outcomes, rounds: 2) { fuzzer in
            let node = FuzzedNode()
            defer { node.disconnect() }
            try node.fill(&fuzzer)
            var (peer, earlier) = (fuzzer, [Outcome.done])
            node.service.changeOutcome = { outcome in
                earlier.append(outcome)
                // Leave pages unchanged, since KEYS keeps asking until a page is marked as the last.
                if case .page = outcome { return outcome }
                if peer.isTrue(oneIn: 3) { return peer.pick(earlier) }
                for _ in 0..<10 { if let changed = try? Outcome(bytes: peer.mutated(outcome.bytes)) { return changed } }
                return outcome
            }
            for _ in 0..<300 {
                if try node.send(request(CommandGrammar.request(from: CommandGrammar.data, &fuzzer)), &fuzzer).isEmpty { node.disconnect() }
            }
        }
    }
}
