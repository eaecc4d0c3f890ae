import ClusterFile
import Rows
import Sharding
import Synchronization

/// Writes a running server's changes into the cluster, until the cut-over.
struct ChangeFollower {
    /// The part of the positions that come after the snapshot.
    static let part: Int = 1

    private let reader: ImportReader
    private let writer: ImportWriter
    private let spool: ChangeSpool
    private var commands: CommandReader
    private var progress: PeriodicLine = PeriodicLine()
    private var changeCount: Int = 0
    /// Counts no deletions, which go on in a source without clients, as its keys expire.
    private var writeCount: Int = 0
    private var slotCheckAt: ContinuousClock.Instant = .now

    init(_ reader: ImportReader, _ writer: ImportWriter, _ spool: ChangeSpool) {
        self.reader = reader
        self.writer = writer
        self.spool = spool
        commands = CommandReader(
            name: "the source's stream", at: writer.state.done.offset, database: writer.state.database, read: spool.bytes)
    }

    /// Returns once the cut-over is wanted, the source has taken no write for a second, and the cluster has all its changes.
    mutating func follow(_ link: ReplicaLink, isCutOverWanted: () -> Bool) throws {
        var quietRounds: Int = 0
        while true {
            let count: Int = writeCount
            let start: ContinuousClock.Instant = .now
            let isWanted: Bool = isCutOverWanted()
            try follow(link) { _ in start.duration(to: .now) > .milliseconds(isWanted ? 1000 : 100) }
            guard isWanted else { continue }
            let end: Int = try Self.end(of: link)
            try follow(link) { $0 >= end }
            if writeCount == count, isCutOverWanted() {
                if writer.state.share != nil { try checkSlots(try link.server.share(), of: link.server) }
                return try writer.flush()
            }
            quietRounds += 1
            if quietRounds == 3 { printNow("the cut-over waits: \(link.server.address) still takes writes. Stop its clients") }
        }
    }

    /// In the stream, a key that leaves for another primary looks like any deleted key.
    private func checkSlots(_ current: SlotShare?, of server: SourceServer) throws {
        if let current, !current.isMigrating, current.slots == writer.state.share?.slots {
            writer.state.share = current
            return
        }
        writer.state.hasMovedSlots = true
        try writer.save()
        throw SlotShare.moved(at: server.address.description)
    }

    /// The offset in the spool that the source has reached.
    private static func end(of link: ReplicaLink) throws -> Int {
        let (own, trouble): (ImportState.Replication, String?) = link.status.withLock { ($0.replication, $0.trouble) }
        do throws(QueryError) {
            let current: ImportState.Replication = try link.server.replication()
            guard trouble == nil, current.id == own.id else { throw QueryError(trouble ?? "it has another replication ID") }
            return current.offset - own.offset
        } catch {
            throw ExitFailure.unavailable(
                "the source does not say whether all changes have come: \(error). Try again, or keep what has come with --without-source")
        }
    }

    private mutating func follow(_ link: ReplicaLink, until isOver: (_ offset: Int) -> Bool) throws {
        repeat {
            if let failure = link.status.withLock({ $0.failure }) { throw failure }
            if writer.state.share != nil, slotCheckAt <= .now {
                // This check only tells the operator early. The one at the cut-over needs an answer.
                if let share = try? link.server.share() { try checkSlots(share, of: link.server) }
                slotCheckAt = .now + .seconds(2)
            }
            let hasMore: Bool = try takeSome()
            let offset: Int = commands.offset
            let trouble: String? = link.status.withLock { status in
                writer.state.replication = status.replication
                return status.trouble
            }
            let lag: Duration = spool.age(of: offset)
            let count: Int = changeCount
            let behind: Int = spool.end - offset
            progress.print(
                trouble.map { "has lost the source, and tries again: \($0)" }
                    ?? "follows: \(count) changes written, \(PeriodicLine.size(behind)) behind, lag \(PeriodicLine.time(lag))")
            if !hasMore, !isOver(offset) { spool.wait() }
        } while !isOver(commands.offset)
    }

    /// Writes all that the spool has.
    mutating func drain() throws { while try takeSome() {} }

    /// Returns whether more may be there.
    private mutating func takeSome() throws -> Bool {
        let limit: Int = commands.offset + (1 << 20)
        while commands.offset < limit, let ready = try commands.next() {
            for command in ready {
                let requests: [ImportRequest] = try reader.requests(for: command, part: Self.part) ?? []
                try requests.forEach(writer.add)
                changeCount += requests.isEmpty ? 0 : 1
                writeCount += requests.count { !["DEL", "HDEL"].contains($0.words[0].uppercasedText) }
            }
        }
        try writer.flush()
        try writer.reached(ImportPosition(part: Self.part, offset: commands.offset), database: commands.database)
        spool.removeFiles(before: writer.savedPosition.offset)
        return commands.offset >= limit
    }
}
