import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Foundation

/// Sends random commands of all types, and records what a client reads of each key after each of them.
struct RandomPast {
    static let keys = ["a1", "a2", "a3", "n1", "n2", "n3"]
    /// An expiry time far in the future. Any earlier TTL in these tests expires immediately, so no client reads it.
    static let farTime = 4_000_000_000

    /// K and L are keys, N is a small number, T a far time, and MANY makes a command run in steps. `;` separates requests.
    private static let templates = [
        "SET K N", "SET K N NX", "SET K N EXAT T", "INCR K", "APPEND K N", "GETDEL K", "DEL K", "DEL K L", "MSET K N L N", "EXPIREAT K T",
        "PERSIST K", "PEXPIRE K 1", "RENAME K L", "COPY K L REPLACE", "HSET K N N N N", "HSET K MANY", "HDEL K N", "HINCRBY K N N",
        "SADD K N N N", "SADD K MANY", "SPOP K", "SMOVE K L N", "SUNIONSTORE K K L", "ZADD K N N N N", "ZINCRBY K N N", "ZPOPMIN K",
        "RPUSH K N N N", "LPOP K", "LINSERT K BEFORE N N", "LMOVE K L LEFT RIGHT", "XADD K * f N", "XTRIM K MAXLEN 1",
        "MULTI;DEL K;RPUSH K N N;LPOP K;SET L N;EXEC", "MULTI;DEL K;ZADD K N N N N;EXEC", "MULTI;DEL K;XADD K * f N;EXEC",
        "WATCH K;SET K N;MULTI;SET L N;EXEC",
        "EVAL redis.call('DEL',KEYS[1])redis.call('HSET',KEYS[1],ARGV[1],1)redis.pcall('INCR',KEYS[2]) 2 K L N",
    ]

    private let client: RESPClient
    private var random: SplitMix64
    /// The state of all keys after each command.
    private(set) var states: [[String: KeyState]] = []

    init(seed: UInt64, _ client: RESPClient) {
        self.client = client
        random = SplitMix64(seed: seed)
    }

    func read() throws -> [String: KeyState] {
        Dictionary(uniqueKeysWithValues: try Self.keys.map { ($0, try KeyState.read($0, client)) }).filter { $1 != KeyState() }
    }

    mutating func run(count: Int) throws { for _ in 0..<count { try send(Self.templates[random.number(below: Self.templates.count)]) } }

    mutating func send(_ template: String) throws {
        let keys = Self.keys.shuffled(using: &random)
        for request in template.split(separator: ";") {
            let words = request.split(separator: " ").flatMap { word -> [String] in
                switch word {
                case "K": [keys[0]]
                case "L": [keys[1]]
                case "N": ["\(random.number(below: 5))"]
                case "T": ["\(Self.farTime + random.number(below: 100))"]
                case "MANY": (0..<2400).map(String.init)
                default: [String(word)]
                }
            }
            _ = try client.ask(words)
            if words[0] == "PEXPIRE" { _ = try Deadline(30).wait { try client.ask(["EXISTS", keys[0]]) == .integer(0) } }
        }
        states.append(try read())
    }

    /// Returns the states without consecutive duplicates.
    static func changes(among states: [KeyState]) -> [KeyState] {
        let seen = states.filter { $0.expiresAt ?? farTime >= farTime }.map(\.unordered)
        return zip([KeyState()] + seen, seen).filter { $0 != $1 }.map(\.1)
    }

    func changes(of key: String) -> [KeyState] { Self.changes(among: states.map { $0[key] ?? KeyState() }) }
}
