import DecreeBench
import Glibc
import Testing

@Suite("What servers have taken")
struct UsageTests {
    @Test("A process that computes has taken a processor's time and memory")
    func busyProcessHasCPUAndMemoryUsage() {
        var sum = 0
        // Waits until the kernel has counted a clock tick. That always happens at some point.
        while Usage([getpid()]).cpu == 0 { sum &+= (0..<100_000).reduce(0, &+) }
        #expect(sum >= 0)
        #expect(Usage([getpid()]).cpu > 0)
        #expect(Usage([getpid()]).peakMemory > 1_000_000)
    }

    @Test("A process that is gone has taken nothing")
    func usageOfNoProcessesIsZero() {
        let usage = Usage([])
        #expect(usage.cpu == 0)
        #expect(usage.dirtiedBytes == 0)
    }
}
