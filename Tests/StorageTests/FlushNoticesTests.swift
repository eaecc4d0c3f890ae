import DecreePaxos
import DecreeStorage
import Testing

@Suite struct FlushNoticesTests {
    @Test func flushCommandsAreLoggedAtMostThreeTimesInTenMinutes() {
        var notices = FlushNoticeLimiter()
        let lines = (1...1000).compactMap { notices.record(in: "s", at: Slot($0), unixMilliseconds: $0 * 100) }
        #expect(lines.map { $0.firstMatch(of: /--before \S+\d/)?.output } == ["--before s:1", "--before s:2", "--before s:3"])
        #expect(lines.map { $0.contains("further ones get no line") } == [false, false, true])
        #expect(notices.record(in: "s", at: Slot(1001), unixMilliseconds: 600_100)?.contains("stop one node") == true)
        #expect(notices.record(in: "s", at: Slot(1002), unixMilliseconds: 5)?.contains("stop one node") == true)
    }
}
