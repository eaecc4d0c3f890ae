import DecreeRouting
import DecreeRows
import DecreeVirtualWorld
import Testing

@Suite struct KnownElementsTests {
    @Test(arguments: 1...20 as ClosedRange<UInt64>) func elementRangeCacheMatchesTheShardsAnswers(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let subkeys: [[UInt8]] = (1...30).flatMap { [[$0], [$0, 0], [$0, 1]] }
        let all = subkeys.filter { _ in Bool.random(using: &random) }.map { Element(subkey: $0, value: $0) }
        func elements(_ range: ElementRange) -> [Element] {
            let found = all.filter { !$0.subkey.precedes(range.lower) && $0.subkey.precedes(range.upper) }
            return range.isReversed ? found.reversed() : found
        }
        var (known, missCount) = (ElementRangeCache(), 0)
        for _ in 0..<400 {
            let (ends, limit) = (subkeys.shuffled(using: &random), Int.random(in: 0...6, using: &random))
            let range = ElementRange(from: ends[0], to: limit == 1 ? ends[0] + [0] : ends[1], isReversed: Bool.random(using: &random))
            if let found = known.elements(in: range, limit: limit) {
                #expect(found == Array(elements(range).prefix(limit)))
                continue
            }
            missCount += 1
            for gap in known.uncachedRanges(around: range.isReversed ? range.upper : range.lower) {
                let count = Int.random(in: 0...3, using: &random)
                known.addPage(Array(elements(gap).prefix(count)), of: gap, coversWholeGap: elements(gap).count <= count)
            }
        }
        #expect(missCount < all.count)
    }
}
