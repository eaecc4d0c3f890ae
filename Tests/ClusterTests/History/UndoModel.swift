import DecreeRESP
import DecreeRandomness
import Foundation

/// Models one client's keys, and each command's effect on them. It learns the effects by sending the commands one by one to database 1.
struct UndoModel {
    struct Change {
        let key: String
        let before: KeyState
        /// The number of the command that made the change. Nil if an undo made it.
        let command: Int?
        /// False for a write that changed nothing, because the key was already in the resulting state.
        var isChange = true
    }

    /// K and L are keys, N is a new number, and T a new far time.
    private static let templates = [
        "SET K N", "SET K N NX", "SET K N EXAT T", "INCR K", "APPEND K N", "GETDEL K", "DEL K", "DEL K L", "MSET K N L N", "MSET K N L N",
        "EXPIREAT K T", "RENAME K L", "HSET K N N", "HSET K MANY", "HINCRBY K f N", "SADD K N N", "ZADD K N N", "ZPOPMIN K",
        "RPUSH K N N N",
        "LPOP K", "RPOP K", "LMOVE K L LEFT RIGHT", "XADD K N-0 f N", "MULTI;DEL K;RPUSH K N N;LPOP K;SET L N;EXEC",
        "MULTI;DEL K;ZADD K N N N N;EXEC", "MULTI;SET K N;SET L N;EXEC",
        "EVAL redis.call('DEL',KEYS[1])redis.call('HSET',KEYS[1],ARGV[1],1)redis.pcall('INCR',KEYS[2]) 2 K L N",
    ]

    let keys: [String]
    private var random: SplitMix64
    private var lastNumber = 0
    private(set) var commandCount = 0
    private var writes: [Change] = []
    private(set) var states: [String: KeyState] = [:]

    var changes: [Change] { writes.filter(\.isChange) }

    init(client: Int, seed: UInt64) {
        keys = ["a", "b", "n", "o"].flatMap { letter in (1...2).map { "\(letter)\(client):\($0)" } }
        random = SplitMix64(seed: seed &+ UInt64(client))
    }

    /// Generates a few more commands, runs them on `reference`, which has selected database 1, and returns their requests.
    mutating func nextPipeline(_ reference: RESPClient) throws -> [[String]] {
        try (0...random.number(below: 8)).flatMap { _ in
            let pair = Array(keys.shuffled(using: &random).prefix(2))
            let requests = Self.templates[random.number(below: Self.templates.count)].split(separator: ";").map { request in
                request.split(separator: " ").flatMap { word -> [String] in
                    lastNumber += 1000
                    switch word {
                    case "K": return [pair[0]]
                    case "L": return [pair[1]]
                    case "N", "N-0": return [word.replacing("N", with: "\(lastNumber)").description]
                    case "T": return ["\(RandomPast.farTime + lastNumber)"]
                    case "MANY": return (0..<2400).map { "\(lastNumber + $0)" }
                    default: return [String(word)]
                    }
                }
            }
            let isRefused = try requests.map { if case .error = try reference.ask($0) { true } else { false } }.contains(true)
            for key in pair where ["DEL", "GETDEL", "EXPIREAT"].contains(requests[0][0]) && requests[0].contains(key) && !isRefused {
                writes.append(Change(key: key, before: KeyState(), command: commandCount, isChange: false))
            }
            for key in pair { change(key, to: try KeyState.read(key, reference), by: commandCount) }
            commandCount += 1
            return requests
        }
    }

    private mutating func change(_ key: String, to state: KeyState, by command: Int?) {
        let before = states[key] ?? KeyState()
        if before != state { writes.append(Change(key: key, before: before, command: command)) }
        states[key] = state
    }

    /// Picks up to three commands that changed something, mostly recent ones.
    mutating func choose() -> Set<Int> {
        let all = changes.compactMap(\.command).suffix(random.number(below: 5) == 0 ? 200 : 8)
        return Set(all.shuffled(using: &random).prefix(1 + random.number(below: 3)))
    }

    /// A key that the command changed, and the number of earlier changes to that key.
    func place(of command: Int) -> (key: String, index: Int)? {
        let changes = changes
        return changes.firstIndex { $0.command == command }.map { own in
            (changes[own].key, changes[..<own].count { $0.key == changes[own].key })
        }
    }

    /// Undoes the commands in the model, and returns the keys that conflict.
    mutating func undo(_ commands: Set<Int>, overwrites: Bool) -> Set<String> {
        var conflicts: Set<String> = []
        for key in keys {
            let since = writes.filter { $0.key == key }.drop { !$0.isChange || !commands.contains($0.command ?? -1) }
            guard let former = since.first?.before, former != states[key] else { continue }
            if overwrites || since.allSatisfy({ commands.contains($0.command ?? -1) }) {
                change(key, to: former, by: nil)
            } else {
                conflicts.insert(key)
            }
        }
        return conflicts
    }
}
