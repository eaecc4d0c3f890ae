import DecreeRows

/// How sets and sorted sets are combined. The raw values are part of the log format. In the methods, a nil source is a missing key.
enum SetOperation: Int64, Hashable, Sendable {
    case union = 0
    case intersection = 1
    case difference = 2

    /// The operation's part of a command name, such as `inter` in `SINTER` and `ZINTERSTORE`.
    var commandStem: String { self == .union ? "union" : self == .intersection ? "inter" : "diff" }

    /// Returns the sources that must be scanned to find every member of the result.
    func sourcesToScan(of sources: [Collection?]) -> [(index: Int, source: Collection)] {
        let existing = sources.enumerated().compactMap { index, source in source.map { (index: index, source: $0) } }
        return switch self {
        case .union: existing
        case .intersection: existing.count < sources.count ? [] : existing.min { $0.source.count < $1.source.count }.map { [$0] } ?? []
        case .difference: existing.first?.index == 0 ? [existing[0]] : []
        }
    }

    /// Whether the member `subkey` of the scanned source at `index` belongs to the result.
    func includes(_ subkey: Bytes, of sources: [Collection?], at index: Int, in rows: some ReadableRows) throws -> Bool {
        guard self != .union else { return true }
        for case (let other, let source?) in sources.enumerated() where other != index {
            if try (rows.element(subkey, of: source) != nil) != (self == .intersection) { return false }
        }
        return true
    }

    /// Calls `body` for the next members of the scanned sources. `progress.count` is the number of finished sources. Returns false if more
    /// steps are needed.
    func scanSources<Base: Rows>(
        _ sources: [Collection?], isOrdered: Bool = false, _ progress: inout WriteProgress, in rows: inout Base,
        _ body: (Element, Int, inout Base) throws -> Void
    ) throws -> Bool {
        let work = Work.write + Work.lookUp * (self == .union ? 1 : sources.count)
        for (index, source) in sourcesToScan(of: sources).dropFirst(progress.count) {
            let (page, isLast) =
                try isOrdered && source.count <= SmallCollection.countMax
                ? progress.orderedPage(of: source, in: rows, work: work) : progress.page(of: MemberSubkey.all, source, in: rows, work: work)
            for member in page { try body(member, index, &rows) }
            guard isLast else { return false }
            progress.count += 1
            if progress.workLeft <= 0 { return false }
        }
        return true
    }
}

extension WriteProgress {
    /// Returns the next members of a small set, in the order that the command uses when it runs without steps. `numbers` holds how many
    /// were returned before.
    fileprivate mutating func orderedPage(of set: Collection, in rows: some ReadableRows, work: Int) throws -> (
        elements: [Element], isLast: Bool
    ) {
        let doneCount = Int(clamping: numbers.first ?? 0)
        var page: [Element] = []
        var position = 0
        var isLast = true
        try rows.forEachMember(of: set, isOrdered: true) { member in
            position += 1
            guard position > doneCount else { return true }
            isLast = workLeft > 0 || page.isEmpty
            guard isLast else { return false }
            workLeft -= Work.ofReading(member) + work
            page.append(member)
            return true
        }
        numbers = isLast ? [] : [UInt64(doneCount + page.count)]
        return (page, isLast)
    }
}
