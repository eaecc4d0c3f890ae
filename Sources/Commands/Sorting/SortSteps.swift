import Rows

/// `SORT … STORE` as a merge sort. Each step of phase 1 adds a sorted run of entries to `strings`. Phase 2 merges the runs into the draft.
///
/// `numbers` are the size of the result so far, and then for each run the index of its next entry and its end. `count` entries are merged.
struct SortSteps {
    private let sort: Sort
    private let source: Collection
    private let destination: Key
    private let context: OperationContext
    /// A sorted set that keeps its order is read by its members, and so has to be sorted again.
    private let isByScore: Bool
    /// Nil if the elements stay as they are.
    private let order: SortOrder?

    /// What it costs to sort an entry, or to merge it.
    private static let entryWork: Int = 2

    init(_ sort: Sort, of source: Collection, into destination: Key, in context: OperationContext) {
        (self.sort, self.source, self.destination, self.context) = (sort, source, destination, context)
        isByScore = sort.isUnsorted && source.kind == .sortedSet
        order = isByScore ? SortOrder(weights: .numbers, isDescending: sort.isDescending) : sort.order(of: source.kind)
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows) throws -> Outcome? {
        guard source.kind != .hash, source.kind != .stream else { throw WrongKind() }
        return try progress.phase == 1 ? addRun(&progress, rows) : merge(&progress, on: &rows)
    }

    private func addRun(_ progress: inout WriteProgress, _ rows: some ReadableRows) throws -> Outcome? {
        var (run, hasFailed): ([Bytes], Bool) = ([], false)
        let range: ElementRange = source.kind == .list ? ListPositions.all : MemberSubkey.all
        let work: Int = Self.entryWork + (sort.weightPattern.isEmpty ? 0 : 2 * Work.lookUp)
        let isLast: Bool = try progress.scan(range, of: source, in: rows, work: work) { found in
            if let entry: Bytes = try entry(of: found, rows) { run.append(entry) } else { hasFailed = true }
            return !hasFailed
        }
        guard !hasFailed else { return .failed(.scoresNotNumbers) }
        if let order { run.sort(by: order.comesBefore) }
        if progress.numbers.isEmpty { progress.numbers = [0] }
        progress.numbers += [UInt64(progress.strings.count), UInt64(progress.strings.count + run.count)]
        progress.strings += run
        if isLast { progress.phase = 2 }
        return nil
    }

    private func entry(of found: Element, _ rows: some ReadableRows) throws -> Bytes? {
        let element: Bytes = source.kind == .list ? found.value : MemberSubkey.member(found.subkey)
        guard let order else { return element }
        return isByScore
            ? SortOrder.entry(element, number: Score(bytes: found.value).number) : try sort.entry(of: element, in: order, rows, context)
    }

    private func merge(_ progress: inout WriteProgress, on rows: inout some Rows) throws -> Outcome? {
        var runs: Runs = Runs(progress.strings, bounds: progress.numbers.dropFirst(), order)
        var (list, byteCount): (OpenCollection, Int) = (
            OpenCollection(draft: progress, .list, for: destination, in: &rows), Int(progress.numbers[0])
        )
        let kept: Range<Int> = sort.kept(of: progress.strings.count)
        let work: Int = Self.entryWork + max(sort.resultPatterns.count * (2 * Work.lookUp + Work.write), Work.write)
        let indexes: Range<Int> = progress.count..<min(kept.upperBound, progress.count + progress.affordable(work))
        for index in indexes {
            guard let entry: Bytes = runs.next(), kept.contains(index) else { continue }
            var results: [Bytes] = []
            let fits: Bool = try sort.forEachResult(of: order?.element(of: entry) ?? entry, in: rows, context) { result in
                results.append(result ?? [])
                byteCount += BoundedAnswer.byteCount(of: result?.count ?? 0)
                return sort.resultPatterns.isEmpty || byteCount <= Outcome.bytesMax
            }
            guard fits else {
                rows.removeElements(of: list.header)
                return .failed(.answersTooLarge)
            }
            for result in results { try list.push(result, at: .right, in: &rows) }
        }
        (progress.count, progress.room) = (indexes.upperBound, progress.room - indexes.count * work)
        (progress.draft, progress.numbers) = (list.header, [UInt64(byteCount)] + runs.bounds)
        guard progress.count == kept.upperBound else { return nil }
        try list.finishDraft(in: &rows, slot: context.slot)
        return .count(list.header.count)
    }
}

/// Gives the entries of sorted runs in their common order.
private struct Runs {
    private let entries: [Bytes]
    private let order: SortOrder?
    /// What is left of each run. The last one has the next entry.
    private var rests: [Range<Int>] = []

    init(_ entries: [Bytes], bounds: ArraySlice<UInt64>, _ order: SortOrder?) {
        (self.entries, self.order) = (entries, order)
        for (start, end) in Array(bounds).inPairs { insert(Int(start)..<Int(end)) }
    }

    var bounds: [UInt64] { rests.flatMap { [UInt64($0.lowerBound), UInt64($0.upperBound)] } }

    mutating func next() -> Bytes? {
        guard let rest: Range<Int> = rests.popLast() else { return nil }
        insert(rest.dropFirst())
        return entries[rest.lowerBound]
    }

    private mutating func insert(_ rest: Range<Int>) {
        guard !rest.isEmpty else { return }
        var (low, high): (Int, Int) = (0, rests.count)
        while low < high {
            let middle: Int = (low + high) / 2
            let (own, other): (Int, Int) = (rest.lowerBound, rests[middle].lowerBound)
            if order?.comesBefore(entries[own], entries[other]) ?? (own < other) { low = middle + 1 } else { high = middle }
        }
        rests.insert(rest, at: low)
    }
}
