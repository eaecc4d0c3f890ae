import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeVirtualWorld
import Testing

/// Three datacenters, 60 ms of round trip apart, in virtual time. The first one leads.
private final class Datacenters {
    final class Call {
        var reply: ServiceReply?
        var roundTrips = Double.infinity
        var text: String? {
            if case .outcome(.value(let value))? = reply { value.map { String(decoding: $0, as: UTF8.self) } ?? "nil" } else { nil }
        }
    }

    let world: World

    init(_ reads: ReadMode?, staleness: TimeSpan = ClusterSettings().stalenessMax) {
        var cluster = ClusterSettings()
        cluster.stalenessMax = staleness
        cluster.reads = reads
        world = World(seed: 7, cluster: cluster, preferredLeader: NodeID(rawValue: 1))
        world.network.jitter = 30_000...30_000
        for machine in world.machines {
            machine.start()
            machine.life?.server.connectedPeersChanged(with: world.nodes.filter { $0 != machine.node })
        }
        pass(6000)
        #expect(world.leader?.node == NodeID(rawValue: 1))
        for node in UInt16(1)...3 {
            wait(write("SET k old", at: node))
            wait(send(.mutation(.procedure(script("push", "queue"))), at: node))
        }
        pass(300)
    }

    deinit { #expect(world.failures.isEmpty, "\(world.report)") }

    func pass(_ milliseconds: Int64) { world.run(for: .milliseconds(milliseconds)) }

    @discardableResult func wait(_ call: Call) -> Call {
        #expect(world.run { call.reply != nil })
        return call
    }

    @discardableResult func write(_ line: String, at node: UInt16) -> Call { send(.mutation(.request(line)), at: node, of: 9) }
    func read(_ line: String, at node: UInt16, of connection: UInt64 = 1) -> Call { send(.query(.request(line)), at: node, of: connection) }

    func readLocally(_ key: String, at node: UInt16) -> Call { send(.query(.get(key: bytes(key))), at: node, isLocal: true) }

    func readLocallyWhileLocked(_ key: String, at node: UInt16) -> Call {
        world[node].lockedKey = bytes(key)
        let call = readLocally(key, at: node)
        pass(5)
        world[node].lockedKey = nil
        return call
    }

    @discardableResult func run(_ name: String, _ key: String, at node: UInt16) -> Call {
        send(.query(.script(ScriptRead(script(name, key)))), at: node, of: 8)
    }

    func send(_ command: Command, at node: UInt16, of connection: UInt64 = 1, isLocal: Bool = false) -> Call {
        let call = Call()
        let start = world.now
        world[node].life?.server.execute(command, isLocal: isLocal, connection: ConnectionID(rawValue: connection)) { [unowned world] in
            call.reply = $0
            call.roundTrips = (world.now - start).milliseconds / 60
        }
        return call
    }
}

@Suite("Writes and reads far from the leader")
struct DistanceTests {
    @Test(arguments: [ReadMode.lease, .quorum]) func writeAtAFollowerTakesOneRoundTripAndIsVisibleAtLeader(reads: ReadMode) {
        let cluster = Datacenters(reads)
        #expect(cluster.wait(cluster.write("SET k new", at: 3)).roundTrips < 1.2)
        #expect(cluster.wait(cluster.read("GET k", at: 1)).text == "new")
    }

    @Test(arguments: [1, 2, 3] as [UInt16]) func pipelineOfReadsTakesOneRoundTripByDefault(node: UInt16) {
        let cluster = Datacenters(nil)
        let messages = cluster.world.roundMessageCount
        let calls = (0..<300).map { _ in cluster.read("GET k", at: node) } + [cluster.run("read", "k", at: node)]
        #expect(calls.allSatisfy { cluster.wait($0).text == "old" && (1...1.2).contains($0.roundTrips) })
        #expect((cluster.world.roundMessageCount == messages) == (node != 1), "a follower's query carries the second vote")
    }

    @Test func readThatArrivesDuringARoundWaitsForItsOwnOnly() {
        let cluster = Datacenters(nil)
        _ = cluster.read("GET k", at: 1)
        cluster.pass(20)
        #expect((1...1.1).contains(cluster.wait(cluster.read("GET k", at: 1)).roundTrips))
    }

    @Test(arguments: [false, true]) func readThatIsValidatedLaterTakesNoRound(mayBeStale: Bool) {
        let cluster = Datacenters(nil)
        var read = ParticipantRead()
        read.mayBeStale = mayBeStale
        #expect((cluster.wait(cluster.send(.query(.part(read)), at: 1)).roundTrips < 0.1) == mayBeStale)
    }

    @Test func checkOfAnEarlierReadTakesARound() throws {
        let cluster = Datacenters(nil)
        var read = ParticipantRead()
        guard case .outcome(let outcome)? = cluster.wait(cluster.send(.query(.part(read)), at: 1)).reply else {
            return #expect(Bool(false), "the first read fails")
        }
        read.since = try #require(ParticipantAnswer(outcome, to: read)).readPoint
        #expect(cluster.wait(cluster.send(.query(.part(read)), at: 1)).roundTrips >= 1)
    }

    @Test func leaderAnswersLocalReadsEvenIfItsLastQuorumIsTooOld() {
        let cluster = Datacenters(nil, staleness: .milliseconds(10))
        let call = Datacenters.Call()
        let leader = cluster.world[1].life
        leader?.perform { leader?.server.execute(.query(.request("GET k")), isLocal: true) { call.reply = $0 } }
        #expect(cluster.wait(call).text == "old")
    }

    /// The first read finds its key locked, and goes to the leader. A replica that fetches a snapshot forwards its reads in the same way.
    @Test func localReadDoesNotGoBackAfterAForwardedOne() {
        let cluster = Datacenters(.lease)
        cluster.write("SET k new", at: 1)
        cluster.pass(35)
        let first = cluster.readLocallyWhileLocked("k", at: 3)
        #expect(cluster.wait(first).text == "new")
        #expect(cluster.wait(cluster.readLocally("other", at: 3)).roundTrips < 0.1)
        #expect(cluster.wait(cluster.readLocally("k", at: 3)).text == "new")
    }

    @Test(arguments: [ReadMode.lease, .quorum]) func busyKeyIsReadLocallyAgainAfterAForwardedRead(reads: ReadMode) {
        let cluster = Datacenters(reads)
        cluster.wait(cluster.readLocallyWhileLocked("k", at: 3))
        let roundTrips = (0..<30).map { _ in cluster.wait(cluster.readLocally("k", at: 3)).roundTrips }
        #expect(roundTrips.allSatisfy { $0 < 6 } && roundTrips.suffix(5).allSatisfy { $0 < 0.1 })
    }

    @Test func overlappingReadsDoNotKeepEachOtherForwarded() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.readLocallyWhileLocked("k0", at: 3))
        let roundTrips = (0..<40).map {
            cluster.wait(cluster.send(.query(.request("MGET k\($0) k\($0 + 1)")), at: 3, isLocal: true)).roundTrips
        }
        #expect(roundTrips[0] >= 1 && roundTrips.suffix(5).allSatisfy { $0 < 0.1 })
    }

    @Test func followerAmongThreeIsAsFreshAsWithALease() {
        func staleReadCount(_ reads: ReadMode) -> Int {
            let cluster = Datacenters(reads, staleness: .milliseconds(220))
            let follower = cluster.world[2].life
            var count = 0
            for _ in 0..<400 {
                follower?.perform {
                    follower?.server.execute(.query(.request("GET k")), isLocal: true) { if case .failed = $0 { count += 1 } }
                }
                cluster.pass(13)
            }
            return count
        }
        #expect(staleReadCount(.quorum) == staleReadCount(.lease))
    }

    /// The old leader's clock stands still, so it never notices that it is cut off.
    @Test(arguments: [
        Query.request("GET k"), .request("LLEN k"), .count, .modifiedSlots(keys: [Array("k".utf8)]),
        .transaction(Transaction(conditions: [WatchedKey(key: Array("k".utf8), modifiedSlot: 1)], commands: [])),
        .script(ScriptRead(script("read", "k"))), .part(ParticipantRead()),
    ])
    func frozenLeaderShowsNothingOfItsTableByDefault(query: Query) {
        let cluster = Datacenters(nil)
        let world = cluster.world
        world[1].clock.setRate(-999_999, at: world.now)
        world.isolate(NodeID(rawValue: 1))
        #expect(cluster.wait(cluster.write("DEL k", at: 2)).reply == .outcome(.integer(1)))
        let call = cluster.send(.query(query), at: 1)
        cluster.pass(2_000)
        #expect(world[1].life?.server.report.role == .leader && call.reply == nil)
        world[1].clock.setRate(0, at: world.now)
        world.network.heal()
        world[1].life?.server.wakeTimerFired()
        let isRepeated = if case .outcome? = cluster.wait(call).reply { true } else { false }
        #expect(isRepeated)
        if case .get = query { #expect(call.text == "nil") }
    }

    @Test func leaderReadSeesWritesOrderedBeforeSlotThatFollowerLearnedEarly() {
        let cluster = Datacenters(.lease)
        let copy = cluster.write("COPY k copy", at: 3)
        cluster.pass(25)
        cluster.write("SET k new", at: 1)
        cluster.wait(copy)
        #expect(cluster.wait(cluster.read("GET k", at: 1)).text == "new")
    }

    @Test func leadersOwnWritesDoNotDelayReads() {
        let cluster = Datacenters(.lease)
        cluster.write("SET k new", at: 1)
        cluster.pass(10)
        #expect(cluster.wait(cluster.read("GET k", at: 1)).roundTrips < 0.1)
    }

    @Test func waitingReadDelaysOtherKeysOnlyOnItsOwnConnection() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET k new", at: 3))
        let reads = [cluster.read("GET k", at: 1), cluster.read("GET other", at: 1), cluster.read("GET other", at: 1, of: 2)]
        #expect(reads.map { cluster.wait($0).roundTrips < 0.1 } == [false, false, true])
    }

    /// The client's node would drop an early answer, and ask again.
    @Test func theLeaderAnswersAPipelineInOrder() {
        let cluster = Datacenters(.lease)
        cluster.write("SET k new", at: 3)
        cluster.pass(15)
        let reads = [cluster.read("GET k", at: 2), cluster.read("GET other", at: 2)].map(cluster.wait)
        #expect(reads[0].text == "new")
        #expect(reads[1].roundTrips - reads[0].roundTrips < 0.1)
    }

    @Test func keylessReadsAndWritesConflictWithEveryKey() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET third 1", at: 3))
        #expect(cluster.wait(cluster.send(.query(.count), at: 1)).reply == .outcome(.integer(3)))
        cluster.wait(cluster.write("FLUSHALL", at: 3))
        #expect(cluster.wait(cluster.read("GET k", at: 1)).text == "nil")
    }

    @Test func scriptAtTheLeaderSeesAFollowersWrite() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET k new", at: 3))
        #expect(cluster.wait(cluster.run("get", "queue", at: 1)).roundTrips < 0.1)
        #expect(cluster.wait(cluster.run("get", "alias of k", at: 1)).reply == .outcome(ScriptRead.needsLogEntry))
        #expect(cluster.wait(cluster.run("get", "k", at: 1)).text == "new")
    }

    @Test(arguments: UInt16(1)...3, UInt16(1)...3) func everyReplicaReadsEveryWriteLocally(writer: UInt16, reader: UInt16) {
        let cluster = Datacenters(.everywhere)
        #expect(cluster.wait(cluster.write("SET k new", at: writer)).roundTrips < (writer == 1 ? 1.2 : 1.7))
        let read = cluster.wait(cluster.read("GET k", at: reader))
        #expect(read.text == "new" && read.roundTrips < 0.1)
        let script = cluster.wait(cluster.run("get", "k", at: reader))
        #expect(script.text == "new" && script.roundTrips < 0.1)
        #expect(cluster.world[reader].life?.server.report.forwardedReadCount == 0)
    }

    @Test func leaseholderReadWaitsForUndecidedWriteToItsKey() {
        let cluster = Datacenters(.everywhere)
        cluster.world.network.cut([Link(from: NodeID(rawValue: 2), to: NodeID(rawValue: 3))], .everything)
        cluster.wait(cluster.write("SET k new", at: 1))
        let calls = [cluster.read("GET k", at: 3), cluster.run("get", "k", at: 3), cluster.read("GET other", at: 3, of: 2)]
        #expect(calls.map { cluster.wait($0).text } == ["new", "new", "nil"])
        #expect(calls[2].roundTrips < 0.1)
    }

    @Test func aHolderThatIsCutOffPausesWritesOnceAndStopsReading() {
        let cluster = Datacenters(.everywhere)
        cluster.world.isolate(NodeID(rawValue: 3))
        #expect(cluster.wait(cluster.write("SET k new", at: 1)).roundTrips < 600 / 60)
        let calls = [cluster.read("GET k", at: 3), cluster.run("get", "k", at: 3)]
        #expect(cluster.wait(cluster.write("SET other 1", at: 2)).roundTrips < 1.2)
        cluster.world.network.heal()
        #expect(calls.map { cluster.wait($0).text } == ["new", "new"])
        #expect(cluster.world.run { cluster.world[3].life?.server.report.holdsReadLease == true })
    }

    @Test func readOfAJustExpiredKeyForwardsItsPipelineToTheLeader() {
        let cluster = Datacenters(.everywhere)
        cluster.wait(cluster.write("SET brief 1 PX 200", at: 3))
        cluster.pass(300)
        let reads = [cluster.read("GET brief", at: 3), cluster.read("GET k", at: 3), cluster.read("GET k", at: 3, of: 2)]
        cluster.pass(10)
        let late = cluster.read("GET k", at: 3)
        #expect((reads + [late]).map { cluster.wait($0).roundTrips < 0.1 } == [false, false, true, false])
        #expect(reads[0].text == "nil")
        #expect(cluster.world[3].life?.server.report.forwardedReadCount == 2, "the late one has only waited")
        #expect(cluster.wait(cluster.read("GET k", at: 3)).roundTrips < 0.1)
    }

    @Test func forwardedReadIsNotDelayedBySlowTableThread() {
        let cluster = Datacenters(.lease)
        cluster.world[1].tableDelay = 300_000...300_000
        let read = cluster.wait(cluster.read("GET k", at: 2))
        #expect(read.text == "old" && read.roundTrips < 1.2)
    }

    /// The node would drop an answer that comes out of order, and ask again.
    @Test func forwardedReadWaitsForItsConnectionsEarlierLongRead() {
        let cluster = Datacenters(.lease)
        cluster.world[1].longKey = Array("long".utf8)
        let reads = [cluster.read("GET long", at: 2), cluster.read("GET k", at: 2), cluster.read("GET k", at: 2, of: 2)]
        let trips = reads.map { cluster.wait($0).roundTrips }
        #expect(trips[2] < trips[0] && trips[1] < trips[0] + 0.5)
    }

    @Test func pipelinedReadsDoNotOvertakeReadOfExpiredKey() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET brief 1 PX 200", at: 1))
        cluster.pass(300)
        cluster.write("SET k new", at: 1)
        let reads = [cluster.read("MGET k brief", at: 1), cluster.read("GET k", at: 1), cluster.read("GET k", at: 1, of: 2)]
        cluster.pass(10)
        #expect((reads + [cluster.read("GET k", at: 1)]).map { cluster.wait($0).text } == [nil, "new", "old", "new"])
        #expect(reads[0].reply == .outcome(.values([Array("new".utf8), nil])))
    }

    @Test func pipelinedReadsDoNotOvertakeLongReadOfExpiredKey() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET brief 1 PX 200", at: 1))
        cluster.pass(300)
        cluster.world[1].longKey = Array("brief".utf8)
        cluster.write("SET k new", at: 1)
        let reads = [cluster.read("MGET k brief", at: 1), cluster.read("GET k", at: 1), cluster.read("GET k", at: 1, of: 2)]
        #expect(reads.map { cluster.wait($0).text } == [nil, "new", "old"])
    }

    @Test func longReadOfExpiredKeyIsNotStarvedByTTLWrites() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET brief 1 PX 200", at: 1))
        cluster.pass(300)
        cluster.world[1].longKey = Array("brief".utf8)
        let read = cluster.read("MGET k brief", at: 1)
        for _ in 0..<600 {
            cluster.write("SET other 1 EX 1000", at: 1)
            cluster.world.run(for: TimeSpan(nanoseconds: 200_000))
        }
        #expect(cluster.wait(read).roundTrips < 5)
    }

    @Test func pipelineOfLongReadsWaitsForExpiryOnlyOnce() {
        let cluster = Datacenters(.lease)
        for number in 0..<10 { cluster.write("SET brief\(number) 1 PX \(200 + 250 * number)", at: 1) }
        cluster.pass(300)
        cluster.world[1].longKey = Array("long".utf8)
        let reads = (0..<10).flatMap { [cluster.read("MGET long brief\($0)", at: 1), cluster.read("GET k", at: 1)] }
        #expect(reads.allSatisfy { cluster.wait($0).roundTrips < 5 })
    }

    @Test func shortReadsPipelinedWithLongOnesAreNotRetried() {
        let cluster = Datacenters(.lease)
        cluster.world[1].longKey = Array("long".utf8)
        let reads = (0..<20).map { cluster.read($0 % 2 == 0 ? "GET long" : "GET k", at: 3) }
        #expect(cluster.wait(cluster.read("GET k", at: 3, of: 2)).roundTrips < 1.2)
        #expect(reads.allSatisfy { cluster.wait($0).roundTrips < 3 })
    }

    @Test func scriptsRunLocallyAgainOnceReadLeaseIsRegained() {
        let cluster = Datacenters(.everywhere)
        cluster.world.isolate(NodeID(rawValue: 3))
        cluster.wait(cluster.write("SET k new", at: 1))
        cluster.world.network.heal()
        var last = cluster.run("get", "k", at: 3)
        for _ in 0..<150 {
            cluster.pass(20)
            last = cluster.run("get", "k", at: 3)
        }
        #expect(cluster.wait(last).roundTrips < 0.1)
    }

    @Test func keylessScriptWaitsForUndecidedFlush() {
        let cluster = Datacenters(.lease)
        #expect(cluster.wait(cluster.run("constant", "k", at: 1)).roundTrips < 0.1)
        cluster.wait(cluster.write("FLUSHALL", at: 3))
        #expect(cluster.wait(cluster.run("constant", "k", at: 1)).roundTrips > 0.3)
    }

    @Test func inlineReadIsRefusedWhileChosenEntriesAreUnapplied() {
        let cluster = Datacenters(.lease)
        let read = { cluster.world[1].life?.server.tableForInlineReads()?.answer(.request("GET k")) }
        #expect(read() == .value(Array("old".utf8)))
        cluster.world[1].tableDelay = 200_000...200_000
        cluster.wait(cluster.write("SET k new", at: 3))
        cluster.wait(cluster.write("SET other 1", at: 3))
        #expect(read() == nil)
    }

    @Test func pipelinedReadsDoNotOvertakeALockedSort() {
        let cluster = Datacenters(.lease)
        cluster.world[1].lockedKey = Array("hot".utf8)
        var reads = [cluster.read("SORT_RO hot BY nosort GET k*", at: 1), cluster.read("GET k", at: 1)]
        cluster.pass(5)
        reads += [cluster.read("GET k", at: 1), cluster.read("GET k", at: 1, of: 2)]
        cluster.wait(cluster.write("SET k new", at: 1))
        cluster.world[1].lockedKey = nil
        #expect(reads.map { cluster.wait($0).text } == [nil, "new", "new", "old"])
    }

    @Test func lockedKeyDelaysOnlyTheConnectionThatReadsIt() {
        let cluster = Datacenters(.everywhere)
        cluster.world[3].lockedKey = Array("hot".utf8)
        var reads = [cluster.read("GET hot", at: 3), cluster.read("GET k", at: 3), cluster.read("GET k", at: 3, of: 2)]
        cluster.pass(10)
        reads += [cluster.read("GET k", at: 3), cluster.read("GET k", at: 3, of: 2)]
        let watch = cluster.send(.query(.modifiedSlots(keys: [Array("k".utf8)])), at: 3, of: 0)
        #expect(reads.map { cluster.wait($0).roundTrips < 0.1 } == [false, false, true, false, true])
        #expect(reads[3].roundTrips + 10 / 60 > reads[1].roundTrips, "it began 10 ms later")
        #expect(cluster.wait(watch).roundTrips < 1.2)
    }

    @Test func scriptAtLeaseholderWaitsLocallyForUndecidedWrite() {
        let cluster = Datacenters(.everywhere)
        cluster.write("SET k new", at: 1)
        cluster.pass(40)
        let call = cluster.wait(cluster.run("get", "k", at: 3))
        #expect(call.text == "new" && call.roundTrips < 0.9)
    }

    @Test func onlyTheFirstPageOfAScanWaitsForAFollowersWrites() {
        let cluster = Datacenters(.lease)
        cluster.wait(cluster.write("SET k new", at: 3))
        let pages = [0, 1].map { cluster.send(.query(.scan(after: $0, count: 1, pattern: nil)), at: 1, of: $0 + 1) }
        #expect(pages.map { cluster.wait($0).roundTrips < 0.1 } == [false, true])
    }

    @Test func slowLocalReadIsUsedIfItFinishesBeforeLeadersAnswer() {
        let cluster = Datacenters(.everywhere)
        for machine in cluster.world.machines { machine.tableDelay = 1_500_000...1_500_000 }
        #expect(cluster.wait(cluster.read("GET k", at: 3)).roundTrips < 1600 / 60)
    }

    @Test func readFallsBackToLeaderIfLeaseholdersTableHangs() {
        let cluster = Datacenters(.everywhere)
        cluster.world[3].tableDelay = 60_000_000...60_000_000
        #expect([cluster.read("GET k", at: 3), cluster.run("get", "k", at: 3)].map { cluster.wait($0).text } == ["old", "old"])
    }
}
