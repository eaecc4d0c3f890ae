import DecreeClient
import DecreeClusterFile
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeStorage

/// Fetches one shard's chosen entries into a `BackupLog`. All replicas have the same chosen entries, so any of them can continue the
/// download.
final class LogDownload {
    private static let replyTimeoutSeconds: Int = 10
    /// How long to keep retrying the nodes. It is longer than an election takes.
    private static let retryMilliseconds: Int64 = 15_000

    let shard: String
    let log: BackupLog
    private let source: any BackupSource
    /// The nodes that have a replica of the shard, in the order in which they are asked. The first retains its log for this backup.
    private var nodes: [String]
    private var failureReasons: [String: String] = [:]

    init(_ shard: String, into log: BackupLog, from nodes: [String], _ source: any BackupSource) {
        self.shard = shard
        self.log = log
        self.nodes = nodes
        self.source = source
    }

    /// Replaces the nodes. The current first node stays first, if it is among `hosts`.
    func setNodes(_ hosts: [String]) {
        nodes = hosts.filter { $0 == nodes.first } + hosts.filter { $0 != nodes.first }
        failureReasons = [:]
    }

    /// Whether a node reported that it has already compacted the next entry that this download needs.
    var isNextEntryCompacted: Bool { hasCompacted(through: log.lastSlot.next) }

    func hasCompacted(through slot: Slot) -> Bool { failureReasons.values.contains { $0.contains("does not have slot \(slot) ") } }

    /// The chosen entry at `slot`. Nil if no node returns it.
    func chosenEntry(at slot: Slot) throws -> Entry? {
        for node in nodes {
            guard case .bulk(let bytes)? = try ask(node, ["READ", shard, String(slot.rawValue)]) else { continue }
            if let row = try? LogPage(bytes: bytes).entries.first, row.slot == slot { return row.entry }
        }
        return nil
    }

    /// Fetches the new entries from the first node that answers. If none does, a later call catches up.
    func fetchNewEntries() throws {
        for _ in nodes.indices {
            if try fetchAvailable(from: nodes[0]) { return }
            nodes.append(nodes.removeFirst())
        }
    }

    /// Fetches everything that any node has now.
    func fetchFromAll() throws { for node in nodes { _ = try fetchAvailable(from: node) } }

    /// Returns a slot at or above every slot chosen before the call. Nil if no leader answers.
    func endSlot(askingFirst leader: String?, retries: Bool) throws -> Slot? {
        var end: Slot?
        _ = try tryEachNode(nodes.filter { $0 == leader } + nodes.filter { $0 != leader }, for: retries ? Self.retryMilliseconds : 0) {
            node in
            if case .integer(let slot)? = try ask(node, ["END", shard]), slot >= 0 { end = Slot(UInt64(slot)) }
            return end != nil
        }
        return end
    }

    func fetch(through end: Slot) throws {
        guard log.lastSlot < end,
            try !tryEachNode(nodes, for: Self.retryMilliseconds, { try fetchAvailable(from: $0, through: end) && log.lastSlot >= end })
        else { return }
        throw ExitFailure.unavailable(
            "no node gives the log of \(shard) from slot \(log.lastSlot.next) on (\(failureSummary)): run this again, and raise log-bytes if the logs "
                + "were compacted meanwhile")
    }

    var failureSummary: String { nodes.compactMap { node in failureReasons[node].map { "\(node): \($0)" } }.joined(separator: "; ") }

    /// Tries the nodes in turn until `attempt` returns true, or the time runs out.
    private func tryEachNode(_ nodes: [String], for milliseconds: Int64, _ attempt: (String) throws -> Bool) throws -> Bool {
        let deadline = source.milliseconds + milliseconds
        while try !nodes.contains(where: attempt) {
            guard source.milliseconds < deadline else { return false }
            try source.pause()
        }
        return true
    }

    /// Fetches the entries that `node` has now, and returns false on failure. It stops at the log end that the first reply reports, since a
    /// busy log keeps growing.
    private func fetchAvailable(from node: String, through end: Slot = Slot(.max)) throws -> Bool {
        var goal = end
        repeat {
            guard let reply = try ask(node, ["READ", shard, String(log.lastSlot.next.rawValue)]) else { return false }
            guard case .bulk(let bytes) = reply, let available = try log.append(logReadReply: bytes) else {
                failureReasons[node] = "the answer is not a page of a log that this decree knows"
                return false
            }
            goal = min(goal, available)
        } while log.lastSlot < goal
        failureReasons[node] = "its log ends at slot \(goal)"
        return true
    }

    private func ask(_ node: String, _ words: [String]) throws -> Reply? {
        switch try source.ask(node, ["LOG"] + words, seconds: Self.replyTimeoutSeconds, meanwhile: {}) {
        case .success(let reply): return reply
        case .failure(let error):
            if error.code == .noperm {
                throw ExitFailure.configuration("\(node): \(error); a backup of several shards needs a user with +decree|log")
            }
            failureReasons[node] = "\(error)"
            return nil
        }
    }
}
