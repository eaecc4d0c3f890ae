import DecreeCommands
import DecreePaxos
import DecreeShardState
import DequeModule

/// The reads that another thread answers, in their order. Each keeps back the answers to the later reads of its connection, since a node takes
/// the order of answers for the order in which the table has read.
struct LongReads {
    final class Entry {
        let read: ReadQueue.Read
        fileprivate(set) var followers: [(query: Query, read: ReadQueue.Read, outcome: Outcome)] = []

        fileprivate init(_ read: ReadQueue.Read) { self.read = read }
    }

    /// Includes the followers.
    private(set) var count: Int = 0
    private var entries: Deque<Entry> = []
    private var lastEntries: [ReadLines.Line: Entry] = [:]

    var reads: [ReadQueue.Read] { entries.map(\.read) }

    func count(arrivedBefore moment: Instant) -> Int { entries.prefix { $0.read.arrivedAt < moment }.count }

    mutating func add(_ read: ReadQueue.Read) {
        let entry = Entry(read)
        entries.append(entry)
        count += 1
        if let line = read.line, line.connection != nil { lastEntries[line] = entry }
    }

    /// False if no long read of its connection is under way.
    mutating func keepsBack(_ query: Query, _ read: ReadQueue.Read, _ outcome: Outcome) -> Bool {
        guard !lastEntries.isEmpty, let line = read.line, let entry = lastEntries[line] else { return false }
        entry.followers.append((query, read, outcome))
        count += 1
        return true
    }

    mutating func removeFirst() -> Entry {
        let entry: Entry = entries.removeFirst()
        count -= 1 + entry.followers.count
        if let line = entry.read.line, lastEntries[line] === entry { lastEntries[line] = nil }
        return entry
    }
}
