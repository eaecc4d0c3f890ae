import DecreeRows
import DecreeStorage
import Testing

@Suite struct ElementEndsTests {
    private func place(_ number: Int) -> [UInt8] { [2, UInt8(number)] }

    @Test func rangeIsNarrowedToTheCachedElementBounds() throws {
        var ends = SubkeyBoundsCache()
        let all = ElementRange(from: [2], to: [3])
        var looks = 0
        for number in 0..<100 {
            guard let part = ends.countRemovalTowardRefresh(place(number), of: 7) else { continue }
            looks += 1
            ends.setSubkeyBounds((place(number + 1), place(200)), in: part)
        }
        #expect(looks == 100 / SubkeyBoundsCache.removalsPerBoundsRefresh)
        #expect(ends.narrowedToBounds(all, of: 7) == ElementRange(from: place(96), to: place(200) + [0]))
        #expect(ends.narrowedToBounds(all, of: 8) == all)
        // A range that also covers other elements keeps its upper bound.
        #expect(ends.narrowedToBounds(ElementRange(from: [2], to: [4]), of: 7) == ElementRange(from: place(96), to: [4]))
        #expect(
            ends.narrowedToBounds(ElementRange(from: place(100), to: place(110)), of: 7) == ElementRange(from: place(100), to: place(110)))

        ends.widenBoundsToInclude(place(3), of: 7)
        ends.widenBoundsToInclude(place(201), of: 7)
        #expect(ends.narrowedToBounds(all, of: 7) == ElementRange(from: place(3), to: place(201) + [0]))
        ends.keepOnlyCollections { $0 != 7 }
        #expect(ends.narrowedToBounds(all, of: 7) == all)
    }
}
