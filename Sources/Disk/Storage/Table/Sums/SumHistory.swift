import DecreeHashing
import DecreeSQLite

/// What a start finds in a table's `-sums`: the sums at the last checkpoint, and the commits that may have followed. A crash may have lost
/// the last of these commits, and another program may have checkpointed the others.
struct SumHistory {
    private struct Commit {
        let versions: [PageVersion]
        let pageCount: Int
        let end: SumRecord.Position
    }

    /// The state after some of the commits.
    struct State {
        let sums: [UInt32]
        let end: SumRecord.Position
        let openFrameCount: Int
    }

    private var settled: [UInt32]
    private var settledEnd = SumRecord.Position()
    private var commits: [Commit] = []

    /// Nil unless the file begins with a sound base.
    init?(_ file: UnsafeRawBufferPointer) {
        guard case .base(let sums)? = SumRecord.decode(file, at: &settledEnd) else { return nil }
        settled = sums
        var position = settledEnd
        while let record = SumRecord.decode(file, at: &position) {
            switch record {
            case .base: return nil
            case .commit(let versions, let pageCount): commits.append(Commit(versions: versions, pageCount: pageCount, end: position))
            case .checkpoint:
                for commit in exchange(&commits, with: []) { settled.apply(commit.versions, pageCount: commit.pageCount) }
                settledEnd = position
            }
        }
    }

    /// The pages in which the possible states differ.
    var openPages: Set<UInt32> { Set(commits.lazy.flatMap(\.versions).map(\.page)) }

    /// The newest state that has the sums that were `found`, by page. Nil if the table has never been like that.
    func state(matching found: [UInt32: UInt32]) -> State? {
        var differing = Set(found.filter { !mayHaveHad(sum: $0.value, page: Int($0.key)) }.keys)
        var commitCount = differing.allSatisfy { $0 > settled.count } ? 0 : nil
        for (index, commit) in commits.enumerated() {
            for version in commit.versions {
                if found[version.page] == version.sum { differing.remove(version.page) } else { differing.insert(version.page) }
            }
            if differing.allSatisfy({ $0 > commit.pageCount }) { commitCount = index + 1 }
        }
        guard let happened = commitCount.map({ commits[..<$0] }) else { return nil }
        return State(
            sums: happened.reduce(into: settled) { $0.apply($1.versions, pageCount: $1.pageCount) }, end: happened.last?.end ?? settledEnd,
            openFrameCount: happened.reduce(0) { $0 + $1.versions.count })
    }

    private func mayHaveHad(sum: UInt32, page: Int) -> Bool {
        settled.indices.contains(page - 1) && (settled[page - 1] == sum || settled[page - 1] == PageChecksum.unknown)
    }
}
