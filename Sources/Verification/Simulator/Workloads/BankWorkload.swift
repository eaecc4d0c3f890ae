import DecreeGateway
import DecreeVirtualWorld

/// Clients move amounts between the accounts of one hash, sorted set or family of strings. Some add, and some read and write back, in a
/// script or under `WATCH`. Every atomic read finds a sum of zero.
final class BankWorkload: NodeWorkload {
    private enum Kind: CaseIterable { case hash, sortedSet, strings }

    private var kind: Kind { Kind.allCases[variant % Kind.allCases.count] }
    private let accounts = ["x", "y", "z"]

    private func key(_ account: String) -> String {
        guard kind == .strings else { return space.key("accounts") }
        return space.key(account, family: isSpread ? (accounts.firstIndex(of: account) ?? 0) % space.run.plan.familyCount : nil)
    }

    /// Whether the accounts are in several families, and so end up in several shards.
    private var isSpread: Bool { kind == .strings && variant >= 3 }
    private var keys: [String] { kind == .strings ? accounts.map(key) : [key("")] }

    private func read(_ account: String) -> [String] {
        kind == .strings ? ["GET", key(account)] : [kind == .hash ? "HGET" : "ZSCORE", key(account), account]
    }

    private func write(_ account: String, _ value: String) -> [String] {
        switch kind {
        case .hash: ["HSET", key(account), account, value]
        case .sortedSet: ["ZADD", key(account), value, account]
        case .strings: ["SET", key(account), value]
        }
    }

    private func add(_ account: String, _ amount: Int) -> [String] {
        switch kind {
        case .hash: ["HINCRBY", key(account), account, "\(amount)"]
        case .sortedSet: ["ZINCRBY", key(account), "\(amount)", account]
        case .strings: ["INCRBY", key(account), "\(amount)"]
        }
    }

    override func start() {
        // The second transfer restores the value, so only its history shows that it has changed.
        space.repeating { [self] program, connection in
            let pair = accounts.shuffled(using: &program.random)
            let amount = 1 + program.random.below(9)
            for sign in [1, -1] {
                _ = try connection.send(Request(.transaction, keys: keys, [add(pair[0], -sign * amount), add(pair[1], sign * amount)]))
            }
        }
        space.repeating(count: 2) { [self] program, connection in
            let pair = accounts.shuffled(using: &program.random)
            switch program.random.below(8) {
            case 0: try transferUnderWatch(pair[0], pair[1], connection)
            case 1, 2: try check(connection.send(Request(space.run.way(program, commandCount: 3), keys: keys, accounts.map(read))), program)
            case 3, 4: _ = try connection.send(sumInScript())
            default: _ = try connection.send(transferInScript(pair[0], pair[1]))
            }
        }
    }

    private func call(_ words: [String]) -> String {
        "redis.call(\(words.map { $0.hasPrefix("(") ? $0 : "'\($0)'" }.joined(separator: ", ")))"
    }

    /// A script that sums the accounts. If it reads an inconsistent state, it would normally be retried, which hides that. So it then
    /// returns an oversized reply, which is refused immediately, and that error is a violation.
    private func sumInScript() -> Request {
        let sum = accounts.map { "(tonumber(\(call(read($0)))) or 0)" }.joined(separator: " + ")
        let source = """
            -- sees a state that never existed
            if \(sum) ~= 0 then return string.rep('.', \(space.run.simulation.limits.gateway.commandBytesMax + 1)) end
            return 0
            """
        // Declare only one key: declared keys are read together, before the script begins.
        return Request(script: source, keys: [keys[0]], features: Feature.of(read(accounts[0])))
    }

    private func transferInScript(_ from: String, _ to: String) -> Request {
        let source = """
            local from = tonumber(\(call(read(from)))) or 0
            local to = tonumber(\(call(read(to)))) or 0
            \(call(write(from, "(from - 1)")))
            return \(call(write(to, "(to + 1)")))
            """
        return Request(script: source, keys: keys, features: Feature.of(read(from)))
    }

    private func transferUnderWatch(_ from: String, _ to: String, _ connection: ClientConnection) throws {
        let responses = try connection.send([Request(.plain, keys: keys, [["WATCH"] + keys]), Request(read(from)), Request(read(to))])
        guard responses.allSatisfy(\.isDone) else { return connection.close() }
        let balances = responses.map { $0.value.number ?? 0 }
        let writes = [write(from, "\(balances[1] - 1)"), write(to, "\(balances[2] + 1)")]
        let asOne = ["MSETEX", "2"] + writes.flatMap { $0.dropFirst() } + ["KEEPTTL"]
        var request = Request(.transaction, keys: keys, kind == .strings && from < to ? [asOne] : writes)
        request.features = [.watch]
        _ = try connection.send(request, mayConnect: false)
    }

    private func check(_ response: Response, _ program: Program) throws {
        let balances = response.values.map { $0.number ?? 0 }
        try program.expect(balances.reduce(0, +) == 0, "atomicity: the accounts of \(keys[0]) hold \(balances), and their sum is not 0")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        try check(space.connection(program, at: node).insist(Request(.transaction, keys: keys, accounts.map(read))), program)
    }
}
