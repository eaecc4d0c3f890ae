/// The elements of one collection, seen through layers of changes over a base. Newer changes hide older ones.
package struct LayeredElements {
    /// The layers of changes, newest first.
    private let layers: [SortedMap]

    package init(_ layers: [SortedMap]) { self.layers = layers }

    /// Returns the first `limit` elements of the range. `base` reads up to a given number of elements from the base.
    package func elements(
        in range: ElementRange, limit: Int, base: (ElementRange, Int) throws -> [Element]
    ) rethrows -> [Element] {
        guard limit > 0, !range.isEmpty else { return [] }
        guard !layers.isEmpty else { return try base(range, limit) }
        var found: [Element] = []
        var rest = range
        var pageLimit = limit
        while true {
            let page = try base(rest, pageLimit)
            // A full page means that the base may have more elements.
            let isLast = page.count < pageLimit
            let covered = isLast ? rest : rest.through(page[page.count - 1].subkey)
            merge(page, in: covered, limit: limit, into: &found)
            if isLast || found.count >= limit { return found }
            rest = rest.following(page[page.count - 1].subkey)
            if rest.isEmpty { return found }
            // The layers may have deleted many elements of the base, so read larger pages.
            pageLimit = max(pageLimit, min(2 * pageLimit, 1024))
        }
    }

    /// A layer's index, and a cursor at its next entry in the range. The merge compares entries through the cursor, since copying them
    /// would dominate its cost.
    private struct LayerCursor {
        let layer: Int
        var cursor: SortedMap.Cursor
    }

    private func merge(_ page: [Element], in range: ElementRange, limit: Int, into found: inout [Element]) {
        if page.isEmpty, found.isEmpty, layers.count == 1 {
            found = layers[0].elements(in: range, limit: limit)
            return
        }
        var sources = layers.indices.compactMap { index in layers[index].cursor(in: range).map { LayerCursor(layer: index, cursor: $0) } }
        var rest = page[...]
        while found.count < limit {
            guard !sources.isEmpty else {
                found.append(contentsOf: rest.prefix(limit - found.count))
                return
            }
            // Find the layer with the next key. On a tie the newest layer wins, which is the first one.
            var next = 0
            for index in sources.indices.dropFirst() where isOrdered(sources[index], before: sources[next], range) { next = index }
            let key = layers[sources[next].layer].key(at: sources[next].cursor)
            while let element = rest.first, isOrdered(element.subkey, before: key, range) {
                found.append(element)
                rest.removeFirst()
                if found.count == limit { return }
            }
            if rest.first?.subkey == key { rest.removeFirst() }
            if let value = layers[sources[next].layer].value(at: sources[next].cursor) { found.append(Element(subkey: key, value: value)) }
            let sortPrefix = sources[next].cursor.sortPrefix
            for index in sources.indices.reversed() where sources[index].cursor.sortPrefix == sortPrefix {
                let layer = layers[sources[index].layer]
                guard index == next || layer.key(at: sources[index].cursor) == key else { continue }
                if !layer.advance(&sources[index].cursor, isReversed: range.isReversed) { sources.remove(at: index) }
            }
        }
    }

    private func isOrdered(_ source: LayerCursor, before other: LayerCursor, _ range: ElementRange) -> Bool {
        let sortPrefix = source.cursor.sortPrefix
        let otherPrefix = other.cursor.sortPrefix
        if sortPrefix != otherPrefix { return range.isReversed ? sortPrefix > otherPrefix : sortPrefix < otherPrefix }
        return isOrdered(layers[source.layer].key(at: source.cursor), before: layers[other.layer].key(at: other.cursor), range)
    }

    private func isOrdered(_ subkey: [UInt8], before other: [UInt8], _ range: ElementRange) -> Bool {
        range.isReversed ? other.precedes(subkey) : subkey.precedes(other)
    }
}
