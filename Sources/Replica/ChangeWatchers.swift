import KeyValue
import Paxos

/// The nodes that want to hear from this one which keys have changed.
struct ChangeWatchers {
    private static let timeout = TimeSpan.milliseconds(10_000)

    private var numbers: [NodeID: (number: UInt64, until: Instant)] = [:]

    var isEmpty: Bool { numbers.isEmpty }

    /// True for a node that has not asked lately.
    mutating func add(_ node: NodeID, firstNumber: UInt64, at now: Instant) -> Bool {
        let number = numbers[node]?.number
        numbers[node] = (number ?? firstNumber, now + Self.timeout)
        return number == nil
    }

    /// The message that tells a node that this one is still there.
    func answer(to node: NodeID) -> ServiceMessage? { numbers[node].map { .changes(number: $0.number, KeyChanges()) } }

    /// The messages that tell all of them.
    mutating func tell(_ changes: KeyChanges?, at now: Instant) -> [(ServiceMessage, NodeID)] {
        numbers = numbers.filter { $0.value.until > now }
        return numbers.keys.sorted().map { node in
            numbers[node]?.number &+= 1
            return (.changes(number: numbers[node]?.number ?? 0, changes), node)
        }
    }
}
