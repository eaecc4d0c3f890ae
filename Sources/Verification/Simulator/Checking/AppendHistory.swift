import DecreePaxos

/// Transactions that append unique tags to lists, and read whole lists. The final lists give the order of all appends, so each dependency
/// between two transactions is known (Kingsbury and Alvaro, *Elle*). The history is strictly serializable if and only if the dependencies
/// and the real-time order form no cycle.
struct AppendHistory {
    struct Transaction {
        let tag: String
        let appended: [String]
        /// The lists that it read, by key.
        var read: [String: [String]] = [:]
        let response: Response
    }

    private var all: [Transaction] = []

    var count: Int { all.count }

    mutating func add(_ transaction: Transaction) { all.append(transaction) }

    /// Checks the history against the final `lists`. Returns nil if it is strictly serializable.
    func problem(with lists: [String: [String]]) -> String? {
        let present = Set<String>(lists.values.joined())
        let happened = all.filter { $0.response.isDone || present.contains($0.tag) }
        let indexes = Dictionary(uniqueKeysWithValues: zip(happened.map(\.tag), happened.indices))
        var successors: [[Int]] = Array(repeating: [], count: happened.count)
        func order(_ earlier: Int?, _ later: Int?) { if let earlier, let later, earlier != later { successors[earlier].append(later) } }
        for list in lists.sorted(by: { $0.key < $1.key }).map(\.value) {
            for (earlier, later) in zip(list, list.dropFirst()) { order(indexes[earlier], indexes[later]) }
        }
        for (index, own) in happened.enumerated() {
            if own.response.fate == .refused { return "exactly once: \(own.tag) has happened, and got \(own.response.error ?? "null")" }
            if let key = own.appended.first(where: { lists[$0]?.count { $0 == own.tag } != 1 }) {
                return "atomicity: \(own.tag) has happened, and is not once in \(key)"
            }
            for (key, seen) in own.read.sorted(by: { $0.key < $1.key }) {
                guard let list = lists[key], list.starts(with: seen) else {
                    return "appends: \(own.tag) has read \(seen), which \(key) does not begin with"
                }
                order(seen.last.flatMap { indexes[$0] }, index)
                order(index, list.dropFirst(seen.count).first.flatMap { indexes[$0] })
            }
            guard own.response.isDone else { continue }
            for (later, other) in happened.enumerated() where other.response.sentAt > own.response.answeredAt { order(index, later) }
        }
        let left = Self.unordered(successors).prefix(4).map { happened[$0].tag }
        return left.isEmpty ? nil : "serializability: no order fits \(left.joined(separator: ", ")) and what follows them"
    }

    /// The nodes that a topological sort can't order, because they are in a cycle or follow one.
    private static func unordered(_ successors: [[Int]]) -> [Int] {
        var waitCounts = Array(repeating: 0, count: successors.count)
        for later in successors.joined() { waitCounts[later] += 1 }
        var free = waitCounts.indices.filter { waitCounts[$0] == 0 }
        while let next = free.popLast() {
            for later in successors[next] {
                waitCounts[later] -= 1
                if waitCounts[later] == 0 { free.append(later) }
            }
        }
        return waitCounts.indices.filter { waitCounts[$0] > 0 }
    }
}
