import DecreeCommandFixtures
import DecreeCommands
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct ClockResetTests {
    @Test(arguments: [false, true]) func clockResetPreservesRemainingTTLsAndIdleTimes(restartsAtEachStep: Bool) throws {
        let table = try DrivenTable()
        for line in [
            "SET gone v PX 5", "SET kept v PX 5000", "SET plain v", "HSETEX h PX 3000 FIELDS 4 a v b v c v d v", "PEXPIRE h 4000",
            "HPEXPIRE h 5 FIELDS 1 a", "XADD x * f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >",
        ] { table.write(line) }
        table.time += 100
        let lines = ["GET gone", "PTTL kept", "PTTL plain", "PTTL h", "HPTTL h FIELDS 4 a b c d", "XPENDING x g - + 9"]
        var reads: [Query] = lines.map { Query.request($0) }
        reads += [.request("XINFO CONSUMERS x g"), .modifiedSlots(keys: [bytes("kept"), bytes("h"), bytes("x")])]
        let before = reads.map(table.read)
        table.workMax = 30
        table.apply(.resetClock(wallTime: 100_100))
        let slot = table.slot
        table.write("SET waiting v PXAT 100600")
        #expect(table.apply(.resetClock(wallTime: 100_100)) == .failed(.resetBlocked))
        #expect(table.apply(.transfer(.begin(receiver: 1, .all))) == .failed(.locked))
        for _ in 0..<50 where table.outcome(of: slot) == .failed(.deferred) {
            #expect(table.read("GET kept") == .failed(.locked))
            table.step()
            if restartsAtEachStep { try table.restart() }
        }
        #expect(table.outcome(of: slot) == .integer(900_000))
        #expect(reads.map(table.read) == before)
        #expect(table.read("PTTL waiting") == .integer(500))
        #expect(table.write("XADD x * f v") == .value(bytes("1000000-1")))
        #expect(table.apply(.resetClock(wallTime: 100_100)) == .integer(0))
        table.replica.table.findExpiredKeys(at: table.time, includingReported: false)
        #expect(table.recorder.seen.expiries.last?.expiredKeys == [bytes("gone"), bytes("h")])
        #expect(table.recorder.seen.expiries.last?.nextKeyExpiryTime == table.time + 500)
    }

    @Test func scriptEffectsFromBeforeClockResetAreRefused() throws {
        let table = try DrivenTable()
        table.apply(.resetClock(wallTime: 100_000))
        for _ in 0..<2 { table.step() }
        let effects = Transaction(conditions: [], commands: [.mutation(.request("SET k v PX 50"))], reply: [])
        #expect(table.apply(.transaction(effects.with(preconditions: Preconditions(time: table.time)))) == .failed(.outOfOrder))
        #expect(table.apply(.transaction(effects.with(preconditions: Preconditions(time: 100_000)))) == .value([]))
    }

    @Test func resetIsRefusedIfClocksDisagreeOrKeysAreMoving() throws {
        let table = try DrivenTable()
        #expect(table.apply(.resetClock(wallTime: 0)) == .failed(.clocksDisagree))
        table.apply(.transfer(.begin(receiver: 1, .all)))
        #expect(table.apply(.resetClock(wallTime: 100_000)) == .failed(.resetBlocked))
    }
}
