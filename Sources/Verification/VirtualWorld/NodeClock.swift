package import DecreePaxos

/// One machine's clock, in relation to true time. Its rate may change at any time. It restarts with the machine, and never goes back while
/// the machine runs.
package final class NodeClock {
    /// The largest error of a clock within the bound that leases need, in parts per million. The bound itself is 10 000.
    package static let rateMax: Int64 = 9_900

    /// How much faster than true time the clock runs, in parts per million.
    private var rate: Int64
    /// The clock's reading at `since`, as if the machine had never restarted.
    private var total: Int64
    private var since = Instant.zero
    /// When the machine started, on the same scale as `total`.
    package private(set) var begun: Int64 = 0

    package init(rate: Int64, offset: Int64) {
        self.rate = rate
        total = offset
    }

    package func setRate(_ rate: Int64, at now: Instant) {
        total = self.total(at: now)
        since = now
        self.rate = rate
    }

    /// Skips ahead, as `CLOCK_BOOTTIME` does when a hypervisor corrects it.
    package func jump(by span: TimeSpan) { total += span.nanoseconds }

    /// Simulates a frozen machine: the clock has not advanced since `earlier`.
    package func forget(since earlier: Instant, at now: Instant) {
        total = total(at: earlier)
        since = now
    }

    /// Restarts the local time at zero, as a reboot does.
    package func restart(at now: Instant) { begun = total(at: now) }

    package func local(_ instant: Instant) -> Instant { Instant(nanoseconds: total(at: instant) - begun) }

    /// The true time at which the clock reaches `local`, if its rate stays the same. The result may be slightly late, but never early.
    package func trueTime(of local: Instant) -> Instant {
        if local == .distantFuture { return local }
        return Instant(nanoseconds: since.nanoseconds + (local.nanoseconds + begun - total) * 1_000_000 / (1_000_000 + rate) + 1_000)
    }

    /// The time on a clock that continues over restarts of the machine.
    package func total(at instant: Instant) -> Int64 {
        let elapsed = instant.nanoseconds - since.nanoseconds
        return total + elapsed + elapsed * rate / 1_000_000
    }
}
