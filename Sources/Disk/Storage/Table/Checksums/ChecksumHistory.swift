import DecreeHashing
import DecreeSQLite

/// The contents of a table's file of page checksums (`-sums`), as startup reads them: the checksums at the last checkpoint, and the commits
/// that may have followed. A crash may have lost the last of these commits, and another program may have checkpointed the others. So the
/// table can be in one of several states.
struct ChecksumHistory {
    private struct Commit {
        let writtenPages: [PageVersion]
        let databasePageCount: Int
        let recordEndPosition: ChecksumRecord.FilePosition
    }

    /// One state that the table can be in after a crash: the last checkpoint, followed by none, some or all of the later commits.
    struct RecoveredState {
        let pageChecksums: [UInt32]
        let lastRecordEnd: ChecksumRecord.FilePosition
        let walFramesSinceCheckpoint: Int
    }

    private var checksumsAtCheckpoint: [UInt32]
    private var checkpointRecordEnd = ChecksumRecord.FilePosition()
    private var commitsSinceCheckpoint: [Commit] = []

    /// Parses the file. Returns nil unless it begins with an intact `allPageChecksums` record, and has no second one.
    init?(_ file: UnsafeRawBufferPointer) {
        guard case .allPageChecksums(let checksums)? = ChecksumRecord.decode(file, at: &checkpointRecordEnd) else { return nil }
        checksumsAtCheckpoint = checksums
        var position = checkpointRecordEnd
        while let record = ChecksumRecord.decode(file, at: &position) {
            switch record {
            case .allPageChecksums: return nil
            case .commit(let versions, let pageCount):
                commitsSinceCheckpoint.append(Commit(writtenPages: versions, databasePageCount: pageCount, recordEndPosition: position))
            case .checkpoint:
                for commit in exchange(&commitsSinceCheckpoint, with: []) {
                    checksumsAtCheckpoint.apply(commit.writtenPages, pageCount: commit.databasePageCount)
                }
                checkpointRecordEnd = position
            }
        }
    }

    /// The pages that the commits since the last checkpoint have written. Comparing these pages is enough to tell which of the commits have
    /// survived.
    var pagesWrittenSinceCheckpoint: Set<UInt32> { Set(commitsSinceCheckpoint.lazy.flatMap(\.writtenPages).map(\.page)) }

    /// The checksum of each page after the last recorded commit.
    var newestPageChecksums: [UInt32] {
        commitsSinceCheckpoint.reduce(into: checksumsAtCheckpoint) { $0.apply($1.writtenPages, pageCount: $1.databasePageCount) }
    }

    /// Returns the newest recorded state (after a commit, or at the last checkpoint) that agrees with `found`, the table's actual checksums
    /// by page number. Returns nil if no state agrees.
    func newestState(matching found: [UInt32: UInt32]) -> RecoveredState? {
        var differing = Set(found.filter { !matchesCheckpoint(checksum: $0.value, page: Int($0.key)) }.keys)
        var commitCount = differing.allSatisfy { $0 > checksumsAtCheckpoint.count } ? 0 : nil
        for (index, commit) in commitsSinceCheckpoint.enumerated() {
            for version in commit.writtenPages {
                if found[version.page] == version.checksum { differing.remove(version.page) } else { differing.insert(version.page) }
            }
            if differing.allSatisfy({ $0 > commit.databasePageCount }) { commitCount = index + 1 }
        }
        guard let happened = commitCount.map({ commitsSinceCheckpoint[..<$0] }) else { return nil }
        return RecoveredState(
            pageChecksums: happened.reduce(into: checksumsAtCheckpoint) { $0.apply($1.writtenPages, pageCount: $1.databasePageCount) },
            lastRecordEnd: happened.last?.recordEndPosition ?? checkpointRecordEnd,
            walFramesSinceCheckpoint: happened.reduce(0) { $0 + $1.writtenPages.count })
    }

    /// Whether a page with this checksum may be in the main database file: it matches the last checkpoint, or any commit after it.
    func mayBeInMainFile(checksum: UInt32, page: Int) -> Bool {
        page > checksumsAtCheckpoint.count || matchesCheckpoint(checksum: checksum, page: page)
            || commitsSinceCheckpoint.contains { $0.writtenPages.contains(PageVersion(page: UInt32(page), checksum: checksum)) }
    }

    private func matchesCheckpoint(checksum: UInt32, page: Int) -> Bool {
        checksumsAtCheckpoint.indices.contains(page - 1)
            && (checksumsAtCheckpoint[page - 1] == checksum || checksumsAtCheckpoint[page - 1] == PageChecksum.unknown)
    }
}
