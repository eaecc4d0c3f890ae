import DecreeRows

/// Runs `SORT … STORE` in steps, in bounded memory. Phase 1 writes the elements into the draft, under subkeys that sort them. Phase 2
/// removes them in that order, and pushes the results.
///
/// `progress.count` is the number of elements processed in this phase. `progress.numbers` holds the size of the results so far.
struct SortSteps {
    let sort: Sort
    let source: Collection
    let destination: Key
    let context: OperationContext

    private static let sortEntryTag: UInt8 = 2

    /// The size limit for an element plus its sort weight; above it, the sort runs in a single step. Steps store a copy of the weight with
    /// each element, so one long weight that many elements share could fill the disk.
    private static let entryBytesMax: Int = 1024

    private enum ElementResult {
        case wrote(byteCount: Int)
        case failed(CommandFailure)
        case entryTooLong
    }

    private var needsSortKeys: Bool { sort.needsSorting(source.kind) || source.kind == .sortedSet }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows) throws -> Outcome? {
        guard source.kind != .hash, source.kind != .stream else { throw WrongKind() }
        var list = OpenCollection(draft: progress, .list, for: destination, in: &rows)
        let isFirstPhase = progress.phase == 1
        let bytesMax = max(progress.workLeft, 0) * Work.bytesPerUnit
        let (page, isLast): ([Element], Bool) = try nextPage(&progress, of: list.header, rows)
        var byteCount = 0
        for element in page {
            let result: ElementResult =
                try isFirstPhase ? addSortEntry(element, to: &list, progress, &rows) : pushResults(element, to: &list, &progress, &rows)
            switch result {
            case .wrote(let written):
                byteCount = byteCount + written
                progress.count = progress.count + 1
            case .failed(let failure):
                discardDraft(list, from: &rows)
                return .failed(failure)
            case .entryTooLong:
                discardDraft(list, from: &rows)
                return try SortInto(destination: destination, sort: sort).apply(to: &rows, in: context)
            }
            // Bound the bytes per step: values looked up by pattern may be much longer than the elements.
            guard byteCount <= bytesMax else {
                progress.draft = list.header
                progress.cursor = element.subkey
                progress.workLeft = 0
                return nil
            }
        }
        progress.draft = list.header
        if isLast {
            progress.phase = progress.phase + 1
            progress.count = 0
        }
        guard progress.phase > 2 else { return nil }
        try list.storeDraft(in: &rows, slot: context.slot)
        return .count(list.header.count)
    }

    private func discardDraft(_ list: OpenCollection, from rows: inout some Rows) {
        var draft = list.header
        // Include the temporary sort entries in the count, which decides whether the elements are deleted now or later.
        draft.count += source.count
        rows.removeElements(of: draft)
    }

    private func nextPage(_ progress: inout WriteProgress, of list: Collection, _ rows: some ReadableRows) throws -> ([Element], Bool) {
        if progress.phase == 1 {
            let range = source.kind == .list ? ListPositions.all : MemberSubkey.all
            return try progress.page(of: range, source, in: rows, work: Work.write + (sort.weightPattern.isEmpty ? 0 : 2 * Work.lookUp))
        }
        var range = ElementRange(under: [Self.sortEntryTag])
        range.isReversed = (needsSortKeys || source.kind == .list) && sort.isDescending
        return try progress.page(
            of: range, list, in: rows, work: 2 * Work.write + sort.resultPatterns.count * (2 * Work.lookUp + Work.write))
    }

    private func addSortEntry(_ found: Element, to list: inout OpenCollection, _ progress: WriteProgress, _ rows: inout some Rows) throws
        -> ElementResult
    {
        let element = source.kind == .list ? found.value : MemberSubkey.member(found.subkey)
        // A sorted set is read in the order of its members' hashes. So even without sorting, it must be put back in score order.
        let entry: SortEntry? =
            sort.skipsSorting && source.kind == .sortedSet
            ? SortEntry(element: element, numberWeight: Score(bytes: found.value).number) : try sort.entry(of: element, in: rows, context)
        guard let entry else { return .failed(.scoresNotNumbers) }
        guard !needsSortKeys || entry.textWeight.count + element.count <= Self.entryBytesMax else { return .entryTooLong }
        let subkey = [Self.sortEntryTag] + (needsSortKeys ? entry.sortKey : []) + Bytes(ordered: UInt64(progress.count))
        try list.put(element, at: subkey, insteadOf: nil, in: &rows)
        return .wrote(byteCount: subkey.count + element.count)
    }

    private func pushResults(_ sorted: Element, to list: inout OpenCollection, _ progress: inout WriteProgress, _ rows: inout some Rows)
        throws
        -> ElementResult
    {
        try list.remove(sorted, from: &rows)
        guard sort.indexesWithinLimit(of: Int(clamping: source.count)).contains(progress.count) else { return .wrote(byteCount: 0) }
        let before = Int(clamping: progress.numbers.first ?? 0)
        var results: [Bytes] = []
        var byteCount = before
        let fits: Bool = try sort.forEachResult(of: sorted.value, in: rows, context) { result in
            results.append(result ?? [])
            byteCount += BoundedAnswer.byteCount(of: result?.count ?? 0)
            return sort.resultPatterns.isEmpty || byteCount <= Outcome.bytesMax
        }
        guard fits else { return .failed(.answersTooLarge) }
        for result in results { try list.push(result, at: .right, in: &rows) }
        progress.numbers = [UInt64(byteCount)]
        return .wrote(byteCount: byteCount - before)
    }
}
