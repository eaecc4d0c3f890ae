package import DecreeClient
import DecreeClusterFile
import DecreePaxos
import DecreeStatus
package import DecreeStorage

/// Fetches from a running cluster the entries that come after the logs of a backup or a node.
package final class LogTails {
    private static let fetchIntervalMilliseconds: Int64 = 1_000

    private let source: ConnectedNodes
    private let status: ClusterStatus
    private let directory: String
    private var downloads: [String: LogDownload] = [:]
    private var lastFetchAt: Int64
    /// For each shard whose newer log entries can't be fetched from the cluster, the reason.
    package private(set) var failureReasonByShard: [String: String] = [:]
    package let title: String

    /// `stretches` has the newest stored log of each shard. The entries after them are downloaded into files in `directory`.
    package init(after stretches: [LogStretch], from access: NodeAccess, in directory: String) throws {
        source = ConnectedNodes(access)
        status = try source.status()
        title = status.title(access)
        self.directory = directory
        lastFetchAt = source.milliseconds
        for shard in status.shardNames where !status.hasNotBootstrapped(shard) {
            guard let stretch = stretches.first(where: { $0.shard == shard }) else {
                failureReasonByShard[shard] = "the source has no log of it"
                continue
            }
            do { try begin(after: stretch) } catch let error as ExitFailure where error.isUnavailable { dropTail(shard, "\(error)") }
        }
    }

    package func log(of shard: String) -> BackupLog? { downloads[shard]?.log }

    private func begin(after stretch: LogStretch) throws {
        let (shard, last): (String, Slot) = (stretch.shard, stretch.log.lastSlot)
        let log = BackupLog(path: "\(directory)/\(shard).tail", after: last, environment: .onRealFileSystem())
        let download = LogDownload(shard, into: log, from: status.hosts(of: shard), source)
        downloads[shard] = download
        // Check that the cluster continues this log. After a restore, or a restart from older files, the same slots have other entries.
        var isSame = stretch.genesis.map { genesis in status.geneses(of: shard).allSatisfy { $0 == genesis } } ?? true
        if isSame, last > .none {
            if let chosen = try download.chosenEntry(at: last) {
                isSame = try chosen.stamp == (stretch.log.entry(at: last)?.stamp ?? stretch.stampBeforeLog())
            } else {
                isSame = download.hasCompacted(through: last) && stretch.genesis != nil
            }
        }
        guard isSame else {
            return dropTail(shard, "the cluster's log does not continue the source's, or can't be read (\(download.failureSummary))")
        }
        try catchUp(shard)
    }

    private func dropTail(_ shard: String, _ problem: String) {
        downloads[shard] = nil
        failureReasonByShard[shard] = problem
    }

    /// Fetches all of the shard's entries that were chosen before the call. Gives up on the shard if the nodes have compacted any of them.
    package func catchUp(_ shard: String) throws {
        guard let download = downloads[shard] else { return }
        guard let last = try download.endSlot(askingFirst: nil, retries: true) else {
            throw ExitFailure.unavailable("no leader of \(shard) says where its log ends (\(download.failureSummary))")
        }
        if download.log.lastSlot < last { try download.fetchNewEntries() }
        if download.log.lastSlot < last { try download.fetchFromAll() }
        guard download.log.lastSlot >= last || !download.isNextEntryCompacted else {
            return dropTail(shard, "the nodes have dropped the entries after slot \(download.log.lastSlot)")
        }
        try download.fetch(through: last)
    }

    /// Fetches new entries, which makes the nodes retain their logs. Call it often during long work: it acts at most once a second.
    package func fetchNewEntries() throws {
        guard source.milliseconds >= lastFetchAt + Self.fetchIntervalMilliseconds else { return }
        for download in downloads.values { try download.fetchNewEntries() }
        lastFetchAt = source.milliseconds
    }

    package func fetchNewEntries(during work: @escaping @Sendable () throws -> Void) throws {
        try source.start(work).wait(meanwhile: fetchNewEntries)
    }

    package func stop(allBut shards: Set<String>) { downloads = downloads.filter { shards.contains($0.key) } }
}
