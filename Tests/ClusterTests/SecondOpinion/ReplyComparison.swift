import DecreeRESP

/// Decides whether two replies to one command are equivalent: equal, except for the differences that the command's traits allow.
struct ReplyComparison {
    private let traits: Set<CommandCatalog.Trait>

    /// How much later than Decree the other server may receive a command.
    private static let delaySecondsMax: Int64 = 60

    init(_ traits: Set<CommandCatalog.Trait>) {
        self.traits = traits
    }

    func agree(_ one: Reply, _ other: Reply) -> Bool { areClose(canonical(one), canonical(other)) }

    private func canonical(_ reply: Reply) -> Reply {
        guard case .array(let items) = reply else { return reply }
        if traits.contains(.page), items.count == 2, case .array(let page) = items[1] {
            return .array([items[0], .array(canonical(page))])
        }
        return .array(canonical(items))
    }

    private func canonical(_ items: [Reply]) -> [Reply] {
        var items = items
        if traits.contains(.idle) {
            items = items.map { item in
                guard case .array(var parts) = item, parts.count > 2 else { return item }
                parts.remove(at: 2)
                return .array(parts)
            }
        }
        if traits.contains(.groups) {
            // The name, the number of pending entries, and the last ID.
            items = items.map { group in .array(group.items.enumerated().filter { [1, 5, 7].contains($0.offset) }.map(\.element)) }
        }
        if traits.contains(.pairs) {
            items = stride(from: 0, to: items.count, by: 2).map { .array(Array(items[$0..<min($0 + 2, items.count)])) }
        }
        return traits.isDisjoint(with: [.pairs, .unordered]) ? items : items.sorted { $0.shown < $1.shown }
    }

    private func areClose(_ one: Reply, _ other: Reply) -> Bool {
        if one == other { return true }
        switch (one, other) {
        case (.array(let ones), .array(let others)): return ones.count == others.count && zip(ones, others).allSatisfy(areClose)
        case (.integer(let first), .integer(let second)) where first > 0 && second > 0:
            let unitsPerSecond: Int64 = traits.contains(.milliseconds) ? 1_000 : traits.contains(.seconds) ? 1 : 0
            return abs(first - second) <= Self.delaySecondsMax * unitsPerSecond
        case (.bulk, .bulk) where traits.contains(.decimal):
            guard let first = one.text.flatMap({ Double($0) }), let second = other.text.flatMap({ Double($0) }) else { return false }
            return abs(first - second) < 1e-12
        default: return false
        }
    }
}
