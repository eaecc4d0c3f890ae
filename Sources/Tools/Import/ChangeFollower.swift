import DecreeClient
import DecreeClusterFile
import DecreeRows
import DecreeSharding
import Foundation
import Synchronization

/// Writes a running server's changes into the cluster, until the cut-over.
struct ChangeFollower {
    /// The `ImportPosition.part` at which the changes begin. The snapshot is part 0.
    static let firstPart: Int = 1

    private let reader: ImportReader
    private let writer: ImportWriter
    private let spool: ChangeSpool
    private let snapshotPath: String
    private let expiryRepair: ExpiryRepair
    private var commands: CommandReader
    private var progress = ThrottledProgressLine()
    private var changeCount: Int = 0
    /// The number of writes, not counting deletions, since expiring keys cause deletions even in a source without clients.
    private var writeCount: Int = 0
    private var nextSlotCheckAt: ContinuousClock.Instant = .now

    init(_ reader: ImportReader, _ writer: ImportWriter, _ spool: ChangeSpool, snapshotPath: String) throws {
        self.reader = reader
        self.writer = writer
        self.spool = spool
        self.snapshotPath = snapshotPath
        expiryRepair = ExpiryRepair(reader: reader, writer: writer, spool: spool)
        try expiryRepair.resumeStream()
        commands = CommandReader(
            name: "the source's stream", at: writer.state.done.offset, database: writer.state.database, read: spool.bytes)
    }

    /// Follows the source until the cut-over is requested, the source has had no write for a second, and the cluster has all its changes.
    mutating func follow(_ link: ReplicaLink, _ cutOver: CutOver) throws {
        var busyRounds = 0
        while true {
            let count = writeCount
            let start: ContinuousClock.Instant = .now
            let isRequested = cutOver.isRequested
            try follow(link) { _ in start.duration(to: .now) > .milliseconds(isRequested ? 1000 : 100) }
            if link.status.withLock({ $0.disconnectReason == nil }) { try repair(link) }
            if isRequested {
                let end = try Self.end(of: link)
                try follow(link) { $0 >= end }
            }
            let isQuiet = isRequested && writeCount == count && writer.state.repair == nil
            if isQuiet, writer.state.share != nil { try writer.checkSlots(try link.server.slotOwnership(), of: link.server) }
            if cutOver.isDue(isQuiet: isQuiet) { return }
            guard isRequested, writeCount != count else { continue }
            busyRounds += 1
            if busyRounds == 3 { printNow("the cut-over waits: \(link.server.address) still takes writes. Stop its clients") }
        }
    }

    private mutating func repair(_ link: ReplicaLink) throws {
        guard let repair = writer.state.repair else { return }
        let end = try Self.end(of: link)
        try follow(link) { $0 >= end }
        if try !expiryRepair.changedKeys(since: repair, before: commands.offset).isEmpty {
            printNow("keys may have expired while the import stood still, so it copies the changed keys again")
            let taken = try link.server.snapshot(to: snapshotPath) { [writer] _ in try writer.postponeDueExpiries() }?.1
            defer { unlink(snapshotPath) }
            guard let taken, let own = writer.state.replication, taken.id == own.id, taken.offset - own.offset >= commands.offset else {
                throw ExitFailure.unavailable("\(link.server.address) gives no snapshot that fits its changes. Run the command again")
            }
            let offset = taken.offset - own.offset
            try follow(link, before: offset) { $0 >= offset }
            try expiryRepair.rewrite(try expiryRepair.changedKeys(since: repair, before: offset), from: try SourceFile(snapshotPath))
        }
        // If more keys may have expired meanwhile, `repair` stays set, and the repair runs again.
        if writer.state.repair == repair { writer.state.repair = nil }
        try writer.save()
    }

    /// Returns the spool offset that corresponds to the source's current replication offset.
    private static func end(of link: ReplicaLink) throws -> Int {
        let (own, disconnectReason): (ImportState.Replication, String?) = link.status.withLock { ($0.replication, $0.disconnectReason) }
        do throws(QueryError) {
            let current = try link.server.replication()
            guard disconnectReason == nil, current.id == own.id else {
                throw QueryError(disconnectReason ?? "it has another replication ID")
            }
            return current.offset - own.offset
        } catch {
            throw ExitFailure.unavailable(
                "can't confirm that all of the source's changes have arrived: \(error). Try again, or keep the changes received so far with --without-source"
            )
        }
    }

    private mutating func follow(_ link: ReplicaLink, before end: Int = .max, until isOver: (_ offset: Int) -> Bool) throws {
        repeat {
            if let failure = link.status.withLock({ $0.failure }) { throw failure }
            if writer.state.share != nil, nextSlotCheckAt <= .now {
                // Ignore a failed request, since this check is only an early warning. The same check at the cut-over must get an answer.
                if let share = try? link.server.slotOwnership() { try writer.checkSlots(share, of: link.server) }
                nextSlotCheckAt = .now + .seconds(2)
            }
            if case let name = link.server.address.description, !writer.state.hasSource(name) {
                writer.state.promotedSource = name
                try writer.save()
                printNow("goes on at the promoted replica \(name)")
            }
            let hasMore = try writeNextChanges(before: end)
            let offset = commands.offset
            let disconnectReason: String? = link.status.withLock { status in
                writer.state.replication = status.replication
                return status.disconnectReason
            }
            let lag = spool.age(of: offset)
            let count = changeCount
            let behind = spool.end - offset
            progress.print(
                disconnectReason.map { "has lost the source, and tries again: \($0)" }
                    ?? "follows: \(counted(count, "change")) written, \(ThrottledProgressLine.sizeText(behind)) behind, lag \(ThrottledProgressLine.durationText(lag))"
            )
            if !hasMore, !isOver(offset) { spool.wait() }
        } while !isOver(commands.offset)
    }

    /// Writes all remaining changes in the spool, without contacting the source.
    mutating func writePendingChanges() throws {
        while try writeNextChanges(before: .max) {}
        guard let repair = writer.state.repair, case let count = try expiryRepair.changedKeys(since: repair, before: .max).count, count > 0
        else { return }
        try reader.refuse(
            "the last changes of \(counted(count, "key"))",
            "these may have expired while the import stood still, and only the source has them")
    }

    /// Writes about 1 MiB of changes from the spool, up to `end`. Returns whether more may be waiting.
    private mutating func writeNextChanges(before end: Int) throws -> Bool {
        let limit = min(commands.offset + (1 << 20), end)
        let part = writer.state.done.part
        while commands.offset < limit, let ready = try commands.next() {
            for command in ready {
                let requests = try reader.requests(for: command, part: part) ?? []
                try requests.forEach(writer.add)
                changeCount += requests.isEmpty ? 0 : 1
                writeCount += requests.count { !["DEL", "HDEL"].contains($0.words[0].uppercasedText) }
            }
        }
        try writer.flush()
        try writer.recordProgress(ImportPosition(part: part, offset: commands.offset), database: commands.database)
        spool.removeFiles(before: writer.oldestNeededOffset)
        return commands.offset >= limit
    }
}
