import DecreeStorage
import Testing

@Suite struct LockRetriesTests {
    /// How many of 100,000 reads get their retries, if every `period`th one wastes them all.
    private func grantedCount(wastingEvery period: Int) -> Int {
        var retries = LockRetryBudget()
        return (0..<100_000).count { read in
            let granted = retries.grantRetriesForRead()
            if read.isMultiple(of: period) { retries.chargeFailedRetries(granted) }
            return granted == LockRetryBudget.retriesPerReadMax
        }
    }

    @Test func rareColdReadsDoNotExhaustTheRetryBudget() { #expect(grantedCount(wastingEvery: 200) == 100_000) }

    @Test func frequentColdReadsGetAboutOneLockRetryEach() { #expect((500...600).contains(grantedCount(wastingEvery: 1))) }
}
