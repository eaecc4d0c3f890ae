import DecreePaxos
import DecreeShardState
import DequeModule

/// The reads that wait until the table has been given a slot. One connection's reads keep their order, and other reads pass them.
struct ReadLines {
    /// The reads that keep their order. Without a connection, they are all of that node.
    struct Line: Hashable {
        let node: NodeID
        let connection: UInt64?
    }

    struct Waiter {
        let query: Query
        let read: ReadQueue.Read
        let needs: Slot
    }

    /// Ascending by slot, and then by arrival.
    private var waiters: Deque<Waiter> = []
    private var lines: [Line: (needs: Slot, count: Int)] = [:]

    var count: Int { waiters.count }
    var isEmpty: Bool { waiters.isEmpty }
    var first: Waiter? { waiters.first }

    /// The slot that the last waiter of the line needs; nil if none waits. A node names no connections until its link has the newest version.
    func slot(of line: Line?) -> Slot? {
        guard !lines.isEmpty, let line else { return nil }
        let ofNode: Slot? = lines[Line(node: line.node, connection: nil)]?.needs
        return lines[line].map { max($0.needs, ofNode ?? .none) } ?? ofNode
    }

    mutating func add(_ query: Query, _ read: ReadQueue.Read, for slot: Slot) {
        let needs: Slot = max(slot, self.slot(of: read.line) ?? .none)
        if let line = read.line { lines[line] = (needs, (lines[line]?.count ?? 0) + 1) }
        var range: Range<Int> = 0..<waiters.count
        while !range.isEmpty {
            let middle: Int = range.lowerBound + range.count / 2
            range = waiters[middle].needs <= needs ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        waiters.insert(Waiter(query: query, read: read, needs: needs), at: range.lowerBound)
    }

    mutating func removeFirst() {
        guard let line = waiters.removeFirst().read.line, let (needs, count) = lines[line] else { return }
        lines[line] = count > 1 ? (needs, count - 1) : nil
    }
}
