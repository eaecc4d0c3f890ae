import DecreeSharding
import DecreeClient
import DecreeClusterFile
import DecreeProcesses
import Foundation

/// Follows a server that forbids replication, by scanning it repeatedly and writing what has changed.
///
/// Expiry times are not postponed. If a key expires in the cluster although the source renewed it, the next scan rewrites the whole key.
struct ScanFollower {
    /// The time and the source's write counter when a scan began.
    struct ScanStart {
        let time: ContinuousClock.Instant = .now
        /// A value that changes with each write to the server. Nil if the server does not count its writes.
        let writeCounter: String?

        init(_ server: SourceServer) {
            let fields = (try? server.info("persistence")) ?? [:]
            // Treat 0 as having no counter, since a proxy may always answer 0.
            let count = fields["rdb_changes_since_last_save"] ?? "0"
            writeCounter = count == "0" ? nil : "\(count) since \(fields["rdb_last_save_time"] ?? "")"
        }
    }

    let server: SourceServer
    let folder: ImportFolder
    let reader: ImportReader
    let writer: ImportWriter

    private var scanCount: Int { writer.state.scanCount ?? 0 }

    /// Writes the changes found by the last scan into the cluster, unless they are already written.
    func writePendingChanges() throws {
        guard writer.state.done.part < scanCount else { return }
        let file = try SourceFile(folder.snapshotPath)
        try reader.read(file, part: scanCount - 1, try reader.survey(file) { _ in }, into: writer) { _ in }
        try writer.flush()
        try writer.recordProgress(ImportPosition(part: scanCount), database: 0)
        try writer.save()
        unlink(folder.snapshotPath)
    }

    /// Rescans the source until the cut-over is requested and a whole scan has passed without a write to the source. `first` is the start
    /// of this run's first scan.
    func follow(_ cutOver: CutOver, first: ScanStart?) throws {
        var digests = try SourceDigests(path: folder.digestsPath(ofScan: scanCount))
        var writeCounter = first?.writeCounter
        var schedule = ScanSchedule(at: .now)
        var busyRounds = 0
        while true {
            var isRequested = false
            _ = Deadline(nil).wait(pollMilliseconds: 50) {
                isRequested = cutOver.isRequested
                if !isRequested { _ = cutOver.isDue(isQuiet: false) }
                return schedule.isPollDue(at: .now, isCuttingOver: isRequested)
            }
            let start = ScanStart(server)
            var isQuiet = writeCounter != nil && start.writeCounter == writeCounter
            do {
                if !isQuiet, isRequested || start.writeCounter != writeCounter || schedule.isScanDue(at: start.time) {
                    let scan = try SourceScan(server, since: digests, to: folder.snapshotPath)
                    schedule.recordScan(from: start.time, to: .now, hasChanges: scan.changeCount > 0)
                    try write(scan, begunAt: start.time)
                    digests = scan.digests
                    writeCounter = start.writeCounter
                    isQuiet = scan.changeCount == 0
                }
                if isRequested, isQuiet {
                    try server.requirePrimaryLink()
                    try checkSlots()
                }
            } catch let error as QueryError {
                guard !isRequested else {
                    throw ExitFailure.unavailable(
                        "the source can't be scanned: \(error). Try again, or keep the changes received so far with --without-source")
                }
                printNow("has lost the source, and tries again: \(error)")
            }
            schedule.recordPoll(at: .now)
            if cutOver.isDue(isQuiet: isRequested && isQuiet) { return }
            guard isRequested, !isQuiet else { continue }
            busyRounds += 1
            if busyRounds == 2 { printNow("the cut-over waits: \(server.address) still takes writes. Stop its clients") }
        }
    }

    private func write(_ scan: SourceScan, begunAt start: ContinuousClock.Instant) throws {
        try checkSlots()
        let number = scanCount + 1
        try scan.digests.save(to: folder.digestsPath(ofScan: number))
        writer.state.scanCount = number
        try writer.save()
        try writePendingChanges()
        if scan.changeCount > 0 {
            printNow(
                "follows: \(counted(scan.changeCount, "changed key")) written, lag \(ThrottledProgressLine.durationText(start.duration(to: .now)))"
            )
        }
    }

    private func checkSlots() throws { if writer.state.share != nil { try writer.checkSlots(try server.slotOwnership(), of: server) } }
}
