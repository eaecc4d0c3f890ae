import DecreeCheckers
import DecreeCommands
import DecreeLinearizability
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeVirtualWorld

/// Clients that send one command after the other, and go to another node when theirs fails. In some runs clients also send bursts. Each
/// seed selects its own commands.
final class Workload {
    enum Kind: String, CaseIterable {
        case get, set, setIfAbsent, setIfEqual, delete, increment, readCounter, append, readText, setPair, readPair
        case setForTime, readExpiring, transaction, procedure, readFromProcedures
        case readSeveral, existSeveral
        /// These have their own schedules. A burst is many pipelined writes, a scan goes through all keys, and a local read uses the node's
        /// own table.
        case burst, scan, localRead, library, collection, queue
        /// A read at another node, right after a command is answered.
        case readElsewhere

        static let single = allCases.filter { ![.burst, .scan, .localRead, .library, .collection, .queue, .readElsewhere].contains($0) }
    }

    /// A client. It has its own random numbers, so that events at one client do not change what others do.
    private final class Client {
        var random: SeededRandom

        init(_ simulation: Simulation, _ index: Int, at node: SimulatedNode) {
            random = SeededRandom(seed: simulation.options.seed, client: index, at: node.id)
        }
    }

    private unowned let simulation: Simulation
    private var isOver = false
    private var tag = 0
    /// The last value read from each register, for compare-and-set.
    private var seen: [String: String] = [:]
    private let thinkTime: ClosedRange<Int64>
    private let kinds: [Kind]
    private let registerCount: Int
    private let hasBursts: Bool
    private let asksAgain: Bool
    private let scans: Bool
    private let valueLength: Int
    /// The number of clients at each node.
    private let clientCounts: [Int]

    init(_ simulation: Simulation) {
        self.simulation = simulation
        var random = SeededRandom(seed: simulation.options.seed, client: 0, at: NodeID(rawValue: 0))
        thinkTime = random.pick([1...40, 5...200, 20...400])
        var kinds: [Kind] = [.set, .get, .increment]
        for kind in Kind.single where random.isTrue(perMille: 700) {
            kinds += Array(repeating: kind, count: 1 + random.below(3))
        }
        self.kinds = kinds
        registerCount = 1 + random.below(6)
        hasBursts = random.isTrue(perMille: 500)
        asksAgain = random.isTrue(perMille: 600)
        scans = random.isTrue(perMille: 500)
        let drawnLength = random.pick([0, 0, 100, 5_000])
        // No replica could catch up over a saturated link.
        valueLength = simulation.isJudgedUnderLoad ? min(drawnLength, 100) : drawnLength
        clientCounts = simulation.nodes.map { _ in 1 + random.below(3) }
    }

    func start() {
        let most = simulation.options.omissions.clientsPerNode ?? .max
        for (node, count) in zip(simulation.nodes, clientCounts) {
            for index in 0..<min(count, most) { scheduleNext(Client(simulation, index + 4, at: node), at: node) }
            if hasBursts { repeating(.burst, client: 0, at: node, every: 100...900, sendBurst) }
            if scans { repeating(.scan, client: 1, at: node, every: 100...2_000, scan) }
            if scans { repeating(.library, client: 3, at: node, every: 300...3_000, changeLibrary) }
            repeating(.collection, client: 2_000, at: node, every: 20...400, useCollection)
            repeating(.queue, client: 2_001, at: node, every: 50...700, useQueue)
            repeating(.localRead, client: 2, at: node, every: 30...300, readLocally)
        }
    }

    /// Starts a client that repeats `step` every `pause` milliseconds, until the load ends. Only reads go on in lulls.
    private func repeating(
        _ kind: Kind, client index: Int, at node: SimulatedNode, every pause: ClosedRange<Int64>,
        _ step: @escaping (Client, SimulatedNode) -> Void
    ) {
        guard isWanted(kind) else { return }
        let client = Client(simulation, index, at: node)
        func schedule() {
            let wait = client.random.milliseconds(pause)
            simulation.after(kind == .scan || kind == .localRead ? wait : outsideOfLulls(wait)) { [self] in
                guard !isOver else { return }
                step(client, node)
                schedule()
            }
        }
        schedule()
    }

    private func isWanted(_ kind: Kind) -> Bool { !simulation.options.omissions.commands.contains(kind.rawValue) }

    /// Extends a wait that would end in a lull, a period in which no client writes.
    private func outsideOfLulls(_ wait: TimeSpan) -> TimeSpan {
        guard simulation.options.hasLulls else { return wait }
        let phase = TimeSpan(nanoseconds: (simulation.now + wait).nanoseconds % Self.lullPeriod.nanoseconds)
        return phase < Self.lullPeriod / 5 ? wait : wait + Self.lullPeriod - phase
    }

    private static let lullPeriod = TimeSpan.milliseconds(2_000)

    func stop() { isOver = true }

    /// The requests that every node has to answer once there are no more faults: a write, a read, an increment and a local read in each
    /// shard.
    func last(at node: SimulatedNode) -> [ClientRequest] {
        simulation.cluster.shards.indices.flatMap { ordinal in
            let shard = simulation.letter(ofShard: ordinal)
            return [
                ClientRequest(input: .set(newTag()), key: "\(shard):r0"), ClientRequest(input: .get, key: "\(shard):r0"),
                ClientRequest(input: .increment(by: 1), key: "\(shard):c0"),
                ClientRequest(input: .get, key: "\(shard):c0", isLocal: true),
            ]
        }
    }

    private func scheduleNext(_ client: Client, at node: SimulatedNode) {
        simulation.after(client.random.milliseconds(thinkTime)) { [self] in
            guard !isOver else { return }
            let kind = outsideOfLulls(.zero) > .zero ? .get : client.random.pick(kinds)
            guard isWanted(kind) else { return scheduleNext(client, at: node) }
            if kind == .transaction { return askForTransaction(client, at: node) }
            if let request = several(kind, client) { ask(request, client, at: node) } else { ask(single(kind, client), client, at: node) }
        }
    }

    private func ask(_ request: ClientRequest, _ client: Client, at node: SimulatedNode) {
        let number = simulation.ask(request, at: node) { [self] reply in
            switch reply {
            case .outcome(let outcome):
                if case .value(let bytes?) = outcome { seen[request.key] = String(decoding: bytes, as: UTF8.self) }
                readElsewhere(after: request, client, at: node)
                scheduleNext(client, at: node)
            case .failed(let failure): failure.isDefinitelyNotApplied ? failOver(client) : failOver(client, with: request)
            }
        }
        if let number { watch(number, at: node) { [self] in failOver(client, with: request) } } else { failOver(client) }
    }

    /// Sometimes reads the same key at another node right after an answer. Another replica lags behind that answer only for a moment, which
    /// other reads seldom hit.
    private func readElsewhere(after request: ClientRequest, _ client: Client, at node: SimulatedNode) {
        guard simulation.options.aimsAtDistance, isWanted(.readElsewhere), client.random.isTrue(perMille: 400) else { return }
        let other = client.random.pick(simulation.nodes.filter { $0 !== node })
        simulation.after(client.random.span(1...50)) { [self] in
            if !isOver { simulation.ask(ClientRequest(input: .get, key: request.key, isPair: request.isPair), at: other) }
        }
    }

    /// Increments a number that only transactions write: watches and reads it, then sets the next number unless another client wrote
    /// meanwhile.
    private func askForTransaction(_ client: Client, at node: SimulatedNode) {
        let key = "\(anyShard(client)):w0"
        var isAnswered = false
        // The process may end before it answers.
        simulation.after(simulation.cluster.settings.requestTimeout * 2) { [self] in if !isAnswered { failOver(client) } }
        let isSent = simulation.watch(key, at: node) { [self] watched, value in
            guard !isAnswered else { return }
            isAnswered = true
            let number = value.flatMap { Int($0.drop { $0 != "#" }.dropFirst()) } ?? 0
            let next = "\(key)#\(number + 1)"
            let input: KeyCommand = value.map { .setIfEqual(expected: $0, next) } ?? .setIfAbsent(next)
            ask(ClientRequest(input: input, key: key, watched: watched), client, at: node)
        }
        guard !isSent else { return }
        isAnswered = true
        failOver(client)
    }

    private func ask(_ request: SeveralRequest, _ client: Client, at node: SimulatedNode) {
        let number = simulation.ask(request, at: node) { [self] reply in
            if case .outcome = reply { scheduleNext(client, at: node) } else { failOver(client) }
        }
        if let number { watch(number, at: node) { [self] in failOver(client) } } else { failOver(client) }
    }

    /// Fails over after an indeterminate answer. The command may have taken effect, but in some runs clients send it again.
    private func failOver(_ client: Client, with request: ClientRequest) {
        guard request.canBeRepeated, asksAgain else { return failOver(client) }
        simulation.after(client.random.milliseconds(thinkTime)) { [self] in
            if !isOver { ask(request, client, at: client.random.pick(simulation.nodes)) }
        }
    }

    private func failOver(_ client: Client) { scheduleNext(client, at: client.random.pick(simulation.nodes)) }

    /// Calls `then` if the node's process ends before the call is answered, so that the client can continue at another node.
    private func watch(_ number: Int, at node: SimulatedNode, _ then: @escaping () -> Void) {
        let process = node.process?.number
        simulation.after(.milliseconds(300)) { [self] in
            guard simulation.calls[number].reply == nil else { return }
            if node.process?.number == process { watch(number, at: node, then) } else { then() }
        }
    }

    /// A new value. No two writes have the same one.
    private func newTag() -> String { tagForText() + String(repeating: ".", count: valueLength) }

    private func anyShard(_ client: Client) -> String {
        simulation.letter(ofShard: client.random.below(simulation.cluster.shards.count))
    }

    /// A request for keys of several shards. Nil if `kind` is a single-shard command, or if the cluster has only one shard.
    private func several(_ kind: Kind, _ client: Client) -> SeveralRequest? {
        var shards = simulation.cluster.shards.indices.map { simulation.letter(ofShard: $0) }
        guard shards.count > 1 else { return nil }
        shards.shuffle(using: &client.random)
        shards.removeLast(client.random.below(shards.count - 1))
        let registers = shards.map { "\($0):r\(client.random.below(registerCount))" }
        switch kind {
        case .readSeveral:
            let isLocal = client.random.isTrue(perMille: 300)
            return SeveralRequest(kind: .read, keys: isLocal ? shards.map { "\($0):c0" } : registers, isLocal: isLocal)
        case .existSeveral: return SeveralRequest(kind: .exist, keys: registers)
        default: return nil
        }
    }

    private func single(_ kind: Kind, _ client: Client) -> ClientRequest {
        let shard = anyShard(client)
        let register = "\(shard):r\(client.random.below(registerCount))"
        switch kind {
        case .get, .readSeveral, .existSeveral, .burst, .scan, .localRead, .library, .collection, .queue, .readElsewhere:
            return ClientRequest(input: .get, key: register)
        case .set: return ClientRequest(input: .set(newTag()), key: register)
        case .setForTime:
            return ClientRequest(input: .set(newTag()), key: "\(shard):x0", timeToLive: client.random.pick([150, 600, 3_000]))
        case .readExpiring, .transaction: return ClientRequest(input: .get, key: "\(shard):x0")
        // Now and then a plain command writes the same key, so that procedures that have read it must start again.
        case .procedure:
            return ClientRequest(input: .increment(by: 1), key: "\(shard):s0", isProcedure: client.random.isTrue(perMille: 850))
        case .readFromProcedures: return ClientRequest(input: .get, key: "\(shard):s0")
        case .setIfAbsent: return ClientRequest(input: .setIfAbsent(newTag()), key: register)
        case .setIfEqual: return ClientRequest(input: .setIfEqual(expected: seen[register] ?? "none", newTag()), key: register)
        case .delete where tag.isMultiple(of: 2):
            return ClientRequest(input: .deleteIfEqual(expected: seen[register] ?? "none"), key: register)
        case .delete: return ClientRequest(input: .delete, key: register)
        case .increment: return ClientRequest(input: .increment(by: 1), key: "\(shard):c0")
        case .readCounter: return ClientRequest(input: .get, key: "\(shard):c0")
        case .append: return ClientRequest(input: .append("\(tagForText()),"), key: "\(shard):t0")
        case .readText: return ClientRequest(input: .get, key: "\(shard):t0")
        case .setPair: return ClientRequest(input: .set(newTag()), key: "\(shard):p0", isPair: true)
        case .readPair: return ClientRequest(input: .get, key: "\(shard):p0", isPair: true)
        }
    }

    private func tagForText() -> String {
        tag += 1
        return "v\(tag)"
    }

    /// Sends pipelined sets of one key. They must take effect in submission order.
    private func sendBurst(_ client: Client, at node: SimulatedNode) {
        let key = "\(anyShard(client)):b\(node.id)"
        for _ in 0..<(2 + client.random.below(14)) { simulation.ask(ClientRequest(input: .set(newTag()), key: key), at: node) }
        if client.random.isTrue(perMille: 300) { simulation.ask(ClientRequest(input: .get, key: key), at: node) }
    }

    private func scan(_ client: Client, at node: SimulatedNode) {
        Scan(simulation, pageSize: 1 + client.random.below(12), at: node)?.next()
    }

    /// Loads or deletes a function library now and then. The client ignores the answer: at the end, every table has to have what the log
    /// says.
    private func changeLibrary(_ client: Client, at node: SimulatedNode) {
        let name = [UInt8("a".utf8.first ?? 0) + UInt8(client.random.below(3))]
        let function = FunctionLibrary.Function(name: name, isReadOnly: true, description: nil)
        let library = FunctionLibrary(name: name, source: Array(newTag().utf8), functions: [function])
        simulation.change(client.random.isTrue(perMille: 300) ? .delete(name: name) : .load([library], .replace), at: node)
    }

    /// Uses counters, registers and texts that are stored in collections. They are checked with the same models as plain strings.
    private func useCollection(_ client: Client, at node: SimulatedNode) {
        let shard = anyShard(client)
        let isRead = client.random.isTrue(perMille: 400)
        let request: ClientRequest =
            switch client.random.below(4) {
            // While keys move, a collection may be deleted and created again.
            case 0 where !isRead && simulation.options.movesKeys && client.random.isTrue(perMille: 300):
                ClientRequest(input: .delete, key: "\(shard):hr")
            case 0: ClientRequest(input: isRead ? .get : .set(newTag()), key: "\(shard):hr", collection: .hash)
            case 1: ClientRequest(input: isRead ? .get : .increment(by: 1), key: "\(shard):hc", collection: .hash)
            case 2: ClientRequest(input: isRead ? .get : .increment(by: 1), key: "\(shard):zc", collection: .sortedSet)
            default: ClientRequest(input: isRead ? .get : .append("\(tagForText()),"), key: "\(shard):lt", collection: .list)
            }
        simulation.ask(request, at: node)
    }

    /// Puts jobs into a queue, and takes some.
    private func useQueue(_ client: Client, at node: SimulatedNode) {
        let ordinal = client.random.below(simulation.cluster.shards.count)
        if client.random.isTrue(perMille: 500) {
            simulation.queues[ordinal].push("\(tagForText())j", at: node)
        } else {
            simulation.queues[ordinal].take(at: node)
        }
    }

    private func readLocally(_ client: Client, at node: SimulatedNode) {
        simulation.ask(ClientRequest(input: .get, key: "\(anyShard(client)):c0", isLocal: true), at: node)
    }
}
