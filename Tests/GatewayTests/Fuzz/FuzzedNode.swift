import DecreeCommands
import DecreeFuzzing
import DecreeGateway
import DecreeLoops
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore
import NIOEmbedded

/// A gateway over an in-memory table. Commands and outcomes are encoded and decoded, as between two nodes.
final class FuzzedNode {
    let service = EncodingService()
    private let eventLoop = EmbeddedEventLoop()
    private let gateway: Gateway
    private var channel: EmbeddedChannel?

    init() {
        var settings = ClusterSettings()
        settings.valueBytesMax = EncodingService.valueBytesMax
        let loops = LoopSet([eventLoop])
        gateway = Gateway(
            loop: Loop(0, of: loops), shared: SharedGatewayState(loops: loops, settings: settings, limits: GatewayLimits()),
            service: service,
            clientPortAddress: Address(host: "127.0.0.1", port: 7001), version: "0", wallClockMicroseconds: { 1_000_000 },
            random: { 0x9E37_79B9_7F4A_7C15 })
    }

    /// Ends the connection. The next request makes a new one.
    func disconnect() {
        channel?.close(promise: nil)
        channel = nil
        eventLoop.run()
    }

    /// Sends the bytes, checks that the gateway's reply is valid RESP, and returns it.
    @discardableResult func send(_ bytes: [UInt8], _ fuzzer: inout Fuzzer) throws -> [UInt8] {
        fuzzer.willTry(bytes)
        if channel?.isActive != true {
            channel = EmbeddedChannel(handler: ClientHandler(gateway: gateway), loop: eventLoop)
            channel?.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 50_000), promise: nil)
            eventLoop.run()
        }
        try channel?.writeInbound(ByteBuffer(bytes: bytes))
        eventLoop.run()
        var reply: [UInt8] = []
        while let buffer = try channel?.readOutbound(as: ByteBuffer.self) { reply += buffer.readableBytesView }
        try fuzzer.require(service.violation == nil, service.violation ?? "")
        try fuzzer.require(service.changeOutcome != nil || isRESP(reply), "the reply is RESP: \(String(decoding: reply, as: UTF8.self))")
        return reply
    }

    func fill(_ fuzzer: inout Fuzzer) throws {
        for words in CommandGrammar.setup { try send(request(words), &fuzzer) }
    }
}

/// Whether the bytes are zero or more complete replies.
func isRESP(_ bytes: [UInt8]) -> Bool {
    var (rest, missing) = (bytes[...], 0)
    while let type = rest.first {
        guard let end = rest.firstIndex(of: UInt8(ascii: "\n")), end - rest.startIndex >= 2, rest[end - 1] == UInt8(ascii: "\r") else {
            return false
        }
        let count = Int(String(decoding: rest[(rest.startIndex + 1)..<(end - 1)], as: UTF8.self))
        rest = rest[(end + 1)...]
        missing = max(0, missing - 1)
        switch (Character(UnicodeScalar(type)), count) {
        case ("$", .some(-1)), ("*", .some(-1)), ("+", _), ("-", _), (":", _?), (",", _), ("_", nil), ("#", nil), ("(", _): break
        case ("$", let count?), ("=", let count?):
            guard count >= 0, rest.dropFirst(count).starts(with: "\r\n".utf8) else { return false }
            rest = rest.dropFirst(count + 2)
        case ("*", let count?), ("~", let count?), (">", let count?): missing += count
        case ("%", let count?): missing += 2 * count
        default: return false
        }
    }
    return missing == 0
}

final class EncodingService: CommandService {
    static let valueBytesMax: Int = 4096
    private static let session = SessionID(node: 1, random: 1)

    private(set) var table = ReferenceTable(machine: StateMachine(valueBytesMax: valueBytesMax))
    /// The encoded form of everything that the gateway has requested.
    private(set) var entries: [[UInt8]] = []
    private(set) var queries: [[UInt8]] = []
    private(set) var violation: String?
    /// If set, replaces each outcome, as a faulty peer would.
    var changeOutcome: ((Outcome) -> Outcome)?
    private var hasGrantedTurn: Bool = false

    let shardCount: Int = 1
    let guaranteedFollowerAckCount: Int = 1

    init() { _ = reply(to: .mutation(.openSession(timeToLive: .max))) }

    /// Encodes the session's next command. Every second one is in the format of release 0.2.0, without a limit on its answer's size.
    func entry(for mutation: Mutation) -> [UInt8] {
        let slot = table.appliedUpTo + 1
        var bytes = SessionCommand(session: Self.session, sequence: slot, answeredBelow: slot, mutation: mutation, time: 1000 + slot).bytes
        if slot.isMultiple(of: 2), SessionCommand.needsLimits(bytes) {
            SessionCommand.add(
                answerBytesMax: 600, workMax: 100, rules: slot.isMultiple(of: 8) ? .level5 : slot.isMultiple(of: 4) ? .level4 : .unmarked,
                to: &bytes)
        }
        return bytes
    }

    /// Runs the remaining steps of a long command, and returns its final outcome.
    private func finished(_ first: Outcome) throws -> Outcome {
        var outcome = first
        while !table.machine.deferred.isIdle {
            let step = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .step(workMax: 100))
            try table.apply(step, slot: table.appliedUpTo + 1, stamp: 0) { turn, _ in
                if case .finished(_, let last) = turn { outcome = last }
            }
        }
        return outcome
    }

    func reply(to command: Command) -> ServiceReply {
        do {
            let outcome: Outcome
            switch command {
            case .query(let query):
                queries.append(query.bytes)
                if try Query(bytes: query.bytes) != query { violation = "a query is decoded as it was encoded" }
                outcome = try table.answer(query)
            case .mutation(let mutation):
                let bytes = entry(for: mutation)
                entries.append(bytes)
                if try SessionCommand(bytes: bytes).mutation != mutation { violation = "a mutation is decoded as it was encoded" }
                if bytes.count > 2 * command.byteCount + 64 { violation = "the estimate of a command's size is at least half of it" }
                outcome = try finished(table.apply(bytes: bytes, slot: table.appliedUpTo + 1, stamp: 0))
            }
            if try Outcome(bytes: outcome.bytes) != outcome { violation = "an outcome is decoded as it was encoded" }
            if outcome.bytes.count > outcome.byteCount { violation = "an outcome is no longer than its estimate" }
            return .outcome(changeOutcome?(outcome) ?? outcome)
        } catch {
            violation = "what was accepted can be decoded and applied: \(error)"
            return .failed(.unavailable("no outcome"))
        }
    }

    func execute(_ request: ServiceRequest, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) -> Int? {
        switch request {
        case .command(.query(.read(let wait))) where wait is AwaitElements:
            // A blocked client gets one attempt, and then an error.
            _ = reply(to: .query(.read(wait)))
            hasGrantedTurn.toggle()
            completion(hasGrantedTurn ? .outcome(.integer(1)) : .failed(.unavailable("no element")))
        case .command(.mutation(.procedure)): completion(.failed(.unavailable("no scripts")))
        case .command(let command): completion(reply(to: command))
        case .localReplicaQuery(let query): completion(reply(to: .query(query)))
        case .crossShardProcedure: completion(.failed(.unavailable("there is one shard")))
        case .scan(let cursor, let count, let pattern, _, let kind, let database):
            completion(reply(to: .query(.scan(after: cursor, count: count, pattern: pattern, kind: kind, in: database))))
        case .totalKeyCount: completion(reply(to: .query(.count)))
        case .keyspaceStatistics: completion(reply(to: .query(.keyCounts)))
        case .randomKey(_, let database): completion(reply(to: .query(.randomKey(seed: table.appliedUpTo, in: database))))
        }
        return 0
    }

    func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void) { completion(.done) }
    func shardPlacement(of keys: [[UInt8]]) -> KeyPlacement { .oneShard }
    func hasLocalTable(for key: [UInt8]) -> Bool { true }
    func setKeyChangeReporting(_ isWanted: Bool) {}
    func statusJSON(completion: @escaping (String) -> Void) { completion("{}") }
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) { completion([]) }
}
