import DecreeStorage
import Testing

@Suite struct LockRetriesTests {
    /// How many of 100,000 reads get their retries, if every `period`th one fails after so many of them.
    private func grantedCount(wastingEvery period: Int, after used: Int = LockRetryBudget.retriesPerReadMax) -> Int {
        var retries = LockRetryBudget()
        return (0..<100_000).count { read in
            let granted = retries.grantRetries()
            if read.isMultiple(of: period), granted > 0 { retries.chargeFailedRead(retries: used) }
            return granted == LockRetryBudget.retriesPerReadMax
        }
    }

    @Test func rareColdReadsLeaveCachedOnesTheirRetries() { #expect(grantedCount(wastingEvery: 200) == 100_000) }

    @Test func coldReadsThatFindTheLockFreeAreLimitedOnlyInAFlood() {
        #expect(grantedCount(wastingEvery: 10, after: 0) == 100_000)
        #expect(grantedCount(wastingEvery: 1, after: 0) < 20_000)
    }

    @Test func aFloodOfColdReadsWastesAboutOneRetryEach() { #expect((500...600).contains(grantedCount(wastingEvery: 1))) }
}
