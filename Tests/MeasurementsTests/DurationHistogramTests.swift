import DecreeMeasurements
import Testing

@Suite struct DurationHistogramTests {
    private func histogram(_ milliseconds: [Int64]) -> DurationHistogram {
        milliseconds.reduce(into: DurationHistogram()) { $0.add(nanoseconds: $1 * 1_000_000) }
    }

    @Test func aDurationGoesToTheSmallestBucketThatHoldsIt() {
        let histogram = histogram([1, 2, 60_000])
        let place = DurationHistogram.bounds.firstIndex(of: 1_000_000)
        #expect(histogram.counts.enumerated().filter { $0.element > 0 }.map(\.offset) == [place, place.map { $0 + 1 }, 15])
        #expect(histogram.count == 3 && histogram.totalNanoseconds == 60_003_000_000)
    }

    @Test func aQuantileLiesWithinItsBucket() throws {
        let quick = histogram(Array(repeating: 3, count: 99) + [90])
        #expect((0.0025...0.005).contains(try #require(quick.quantile(0.5))))
        #expect((0.05...0.1).contains(try #require(quick.quantile(0.995))))
        #expect(histogram([60_000]).quantile(0.99) == 5, "whatever is above the last bound counts as that")
        #expect(DurationHistogram().quantile(0.99) == nil)
    }

    @Test func differenceContainsOnlyLaterSamples() {
        let earlier = histogram([1, 1, 30])
        var later = earlier
        later.add(histogram([30]))
        #expect(later.since(earlier) == histogram([30]))
    }
}
