import DecreeHashing
import DecreeSQLite

/// The contents of a table's file of page checksums (`-sums`), as startup reads them: the checksums at the last checkpoint, and the commits
/// that may have followed. A crash may have lost the last of these commits, and another program may have checkpointed the others. So the
/// table can be in one of several states.
struct ChecksumHistory {
    private struct Commit {
        let versions: [PageVersion]
        let pageCount: Int
        let end: ChecksumRecord.Position
    }

    /// One state that the table can be in after a crash: the last checkpoint, followed by none, some or all of the later commits.
    struct State {
        let checksums: [UInt32]
        let end: ChecksumRecord.Position
        let framesSinceCheckpoint: Int
    }

    private var checkpointChecksums: [UInt32]
    private var checkpointEnd = ChecksumRecord.Position()
    private var commits: [Commit] = []

    /// Parses the file. Returns nil unless it begins with an intact `allPages` record, and has no second one.
    init?(_ file: UnsafeRawBufferPointer) {
        guard case .base(let checksums)? = ChecksumRecord.decode(file, at: &checkpointEnd) else { return nil }
        checkpointChecksums = checksums
        var position = checkpointEnd
        while let record = ChecksumRecord.decode(file, at: &position) {
            switch record {
            case .base: return nil
            case .commit(let versions, let pageCount): commits.append(Commit(versions: versions, pageCount: pageCount, end: position))
            case .checkpoint:
                for commit in exchange(&commits, with: []) { checkpointChecksums.apply(commit.versions, pageCount: commit.pageCount) }
                checkpointEnd = position
            }
        }
    }

    /// The pages that the commits since the last checkpoint have written. Comparing these pages is enough to tell which of the commits have
    /// survived.
    var pagesSinceCheckpoint: Set<UInt32> { Set(commits.lazy.flatMap(\.versions).map(\.page)) }

    /// Returns the state after the latest commit that agrees with `found`, the table's actual checksums by page number. The last checkpoint
    /// counts too. Returns nil if no state agrees.
    func state(matching found: [UInt32: UInt32]) -> State? {
        var differing = Set(found.filter { !matchesCheckpoint(checksum: $0.value, page: Int($0.key)) }.keys)
        var commitCount = differing.allSatisfy { $0 > checkpointChecksums.count } ? 0 : nil
        for (index, commit) in commits.enumerated() {
            for version in commit.versions {
                if found[version.page] == version.checksum { differing.remove(version.page) } else { differing.insert(version.page) }
            }
            if differing.allSatisfy({ $0 > commit.pageCount }) { commitCount = index + 1 }
        }
        guard let happened = commitCount.map({ commits[..<$0] }) else { return nil }
        return State(
            checksums: happened.reduce(into: checkpointChecksums) { $0.apply($1.versions, pageCount: $1.pageCount) },
            end: happened.last?.end ?? checkpointEnd,
            framesSinceCheckpoint: happened.reduce(0) { $0 + $1.versions.count })
    }

    private func matchesCheckpoint(checksum: UInt32, page: Int) -> Bool {
        checkpointChecksums.indices.contains(page - 1)
            && (checkpointChecksums[page - 1] == checksum || checkpointChecksums[page - 1] == PageChecksum.unknown)
    }
}
