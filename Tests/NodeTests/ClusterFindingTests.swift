import DecreeNode
import DecreeSharding
import DecreeStatus
import Foundation
import Testing

/// The findings that the monitoring page reports, and a node's readiness.
@Suite struct ClusterFindingTests {
    /// The report of one node of three about its one shard. `more` has further fields of the shard.
    private func status(_ node: String, role: String, leader: String? = "dc1", more: String = "", paths: [String: String] = [:]) -> String {
        let peers = ["dc1", "dc2", "dc3"].filter { $0 != node }.map { peer in
            """
            {"node": "\(peer)", "path": "\(paths[peer] ?? "udp")", "isConnected": true, "sentByDatagram": 1, "receivedByDatagram": 1,
             "sentByStream": 0, "receivedByStream": 0, "queuedBytes": 0}
            """
        }
        return """
            {
              "version": "0.2.0", "cluster": "demo", "node": "\(node)", "datacenter": "D", "processID": 1, "uptimeSeconds": 1, "clients": 0,
              "nodes": [],
              "shards": [{
                "name": "shard1", "keys": "a*", "role": "\(role)", \(leader.map { "\"leader\": \"\($0)\"," } ?? "")
                "promised": { "round": 7, "node": "dc1" }, "chosenUpTo": 9, "appliedUpTo": 9, "lastSlot": 9,
                "incarnation": "0123456789abcdef", "boot": 1, "configuration": 1, "voters": ["dc1", "dc2", "dc3"], "waitingFor": ["dc3"],
                "holdsLease": false, "isHandingOver": false, \(more) "followers": []
              }],
              "peers": [\(peers.joined(separator: ","))],
              "transport": {
                "datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0, "streamFramesSent": 0,
                "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {}, "queueDropped": 0,
                "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0
              }
            }
            """
    }

    /// The findings for these nodes' reports. A nil report stands for a node that does not answer.
    private func findings(_ reports: [String?], downSince: [String: String] = [:], withAdvice: Bool = false) throws -> [String] {
        let answers = reports.enumerated().map { place, report in
            let rest = report.map { "\"status\": \($0)" } ?? #""error": "Connection refused""#
            return #"{"name": "dc\#(place + 1)", "datacenter": "D\#(place + 1)", "client": "h:\#(place + 1)", \#(rest)}"#
        }
        let text = #"{"cluster": "demo", "nodes": [\#(answers.joined(separator: ","))]}"#
        let cluster = try JSONDecoder().decode(ClusterStatus.self, from: Data(text.utf8))
        return ClusterDiagnosis(cluster).findings(downSince: downSince).map {
            "\($0.weight): \($0.text)" + (withAdvice ? " \($0.advice)" : "")
        }
    }

    private func missing(_ report: String) throws -> [String] {
        Readiness.suspectShardReasons(try JSONDecoder().decode(StatusDocument.self, from: Data(report.utf8)), settings: ClusterSettings())
            .map { "\($0.key): \($0.value)" }
    }

    @Test(arguments: [(27_000, 3, ["warning: D3 (dc3) is 27 s behind in shard1."]), (9000, 3, []), (27_000, 9, [])])
    func followerLaggingForLongGetsWarning(milliseconds: Int, applied: Int, expected: [String]) throws {
        let follower = #"{"node": "dc3", "acknowledgedUpTo": 3, "appliedUpTo": 3, "lag": 6, "lagMilliseconds": \#(milliseconds)}"#
        let leader = status("dc1", role: "leader").replacing(#""followers": []"#, with: #""followers": [\#(follower)]"#)
        let late = status("dc3", role: "follower").replacing(#""appliedUpTo": 9"#, with: #""appliedUpTo": \#(applied)"#)
        #expect(try findings([leader, status("dc2", role: "follower"), late]) == expected)
    }

    @Test(arguments: [false, true], [0, 9]) func lostReplicaAdviceDependsOnAutomaticReplacement(isAutomatic: Bool, slot: Int) throws {
        let members = [status("dc1", role: "leader"), status("dc2", role: "follower")].map {
            $0.replacing(#""clients""#, with: #""replacesAutomatically": \#(isAutomatic), "clients""#)
        }
        let lost = status("dc3", role: "stranger").replacing(#"UpTo": 9"#, with: #"UpTo": \#(slot)"#)
        let found = try findings(members + [lost], withAdvice: true)
        #expect(found.map { $0.contains("replaces it by itself") } == [isAutomatic && slot == 0])
    }

    /// The source's leader reports the move. Here one shard plays both the source and the receiver.
    @Test(arguments: [("handingOver", "the move is stuck"), ("finished", "replicas were lost"), ("copying", "neither serves nor sends")])
    func shardStuckWaitingForMovedKeysIsReportedWithCause(stage: String, cause: String) throws {
        let more = #""awaitsKeysFrom": "shard1", "keyMoves": [{ "shard": "shard1", "stage": "\#(stage)", "copiedCount": 1 }],"#
        let found = try findings([
            status("dc1", role: "leader", more: more), status("dc2", role: "follower"), status("dc3", role: "follower"),
        ])
        #expect(found.map { $0.hasPrefix("failure: shard1") } == [true])
        #expect(found.map { $0.contains(cause) } == [true])
    }

    @Test func backupDatedFarInFutureHasUnknownAge() {
        let now: UInt64 = 1_800_000_000_000
        #expect([now - 5000, now + 5000, now + 86_400_000].map { BackupAge(until: $0, now: now)?.milliseconds } == [5000, 0, nil])
    }

    @Test func backupAgeIgnoresNodeWithWrongClock() throws {
        let answers = try [("dc1", 9000, 1), ("dc2", 1000, 500), ("dc3", 1001, 501)].map { node, clock, age in
            let fields = #""clockMilliseconds": \#(clock), "backupAgeSeconds": \#(age), "clients""#
            let report = Data(status(node, role: "follower").replacing(#""clients""#, with: fields).utf8)
            let document = Result<_, any Error>.success(try JSONDecoder().decode(StatusDocument.self, from: report))
            return ClusterStatus.Answer(name: node, datacenter: "D", client: "h:1", document)
        }
        let cluster = ClusterStatus(cluster: "demo", nodes: answers)
        #expect(cluster.backupClockCandidates.map(\.name) == ["dc3", "dc2"])
        #expect(cluster.backupAgeSeconds == 500)
    }

    @Test func salvageIsAdvisedIfNoReplicaHasAnIntactTable() throws {
        let fetching = #""fetching": { "slot": 0, "storedBytes": 0, "byteCount": 0 },"#
        let found = try findings((1...3).map { status("dc\($0)", role: "follower", leader: nil, more: fetching) }, withAdvice: true)
        #expect(found.map { $0.hasPrefix("failure: shard1 has no sound table") } == [true])
        #expect(found.map { $0.contains("--salvage") } == [true])
    }

    @Test func snapshotFetchWithoutLeaderAdvisesSalvage() throws {
        let fetching = #""fetching": { "slot": 0, "storedBytes": 0, "byteCount": 0 },"#
        let reports = (1...3).map { status("dc\($0)", role: "follower", leader: nil, more: $0 == 1 ? fetching : "") }
        #expect(try findings(reports, withAdvice: true).contains { $0.contains("Saving the only copy") })
    }

    @Test func adviceForDamagedReplicaCanBePasted() throws {
        let damaged = status("dc3", role: "none", more: #""stoppedByDamage": "a row","#)
        let found = try findings([status("dc1", role: "leader"), status("dc2", role: "follower"), damaged], withAdvice: true)
        #expect(found.contains { $0.contains("--node dc3.") }, "\(found)")
    }

    @Test func replicaCheckingItsTableIsNotReportedAsLost() throws {
        let checking = status("dc3", role: "none", more: #""isCheckingTable": true, "checkProgress": "step 2 of 4","#)
        let found = try findings([status("dc1", role: "leader"), status("dc2", role: "follower"), checking])
        #expect(found == ["warning: D3 (dc3) checks its replica of shard1: step 2 of 4."])
    }

    @Test func healthyClusterHasNoFindings() throws {
        let reports = [status("dc1", role: "leader"), status("dc2", role: "follower"), status("dc3", role: "follower")]
        #expect(try findings(reports) == [])
    }

    @Test(arguments: ["0123456789abcdef", "1"]) func replicaWithOtherIncarnationThanMemberIsReportedLost(member: String) throws {
        let members = #""members": [{ "node": "dc3", "incarnation": "\#(member)", "isVoter": true }],"#
        let reports = [status("dc1", role: "leader", more: members), status("dc2", role: "follower"), status("dc3", role: "unborn")]
        let expected = member == "1" ? ["warning: D3 (dc3) has lost its replica of shard1, which does not vote any more."] : []
        #expect(try findings(reports) == expected)
    }

    @Test func shardTimeAheadOfMostClocksIsReported() throws {
        func found(_ leads: Int...) throws -> [String] {
            let reports = zip(1...3, leads).map {
                status("dc\($0)", role: $0 == 1 ? "leader" : "follower", more: "\"clockLeadMilliseconds\": \($1),")
            }
            return try findings(reports)
        }
        #expect(try found(60_000, 3, -2) == [])
        #expect(try found(0, 60_000, 60_010).first?.hasPrefix("warning: The time of shard1 is 60 s ahead of the nodes' clocks") == true)
    }

    @Test func findingsAreSortedBySeverity() throws {
        let alone = status("dc3", role: "follower", leader: nil)
        #expect(
            try findings([nil, nil, alone], downSince: ["dc1": "noon", "dc2": "one"]) == [
                "failure: dc1 and dc2 do not answer, so shard1 has no leader: its commands wait.",
                "warning: D1 (dc1) does not answer since noon: Connection refused.",
                "warning: D2 (dc2) does not answer since one: Connection refused.",
            ])
    }

    @Test func shardFailuresWithOneCauseAreReportedOnce() throws {
        let one = status("dc3", role: "follower", leader: nil)
        let shard = try #require(one.firstMatch(of: /(?s)\{\s*"name": "shard1".*?"followers": \[\]\s*\}/)).output
        let many = one.replacing(shard, with: (1...200).map { shard.replacing("shard1", with: "shard\($0)") }.joined(separator: ","))
        let found = try findings([nil, nil, many], downSince: ["dc1": "noon", "dc2": "one"])
        #expect(found.count == 3)
        #expect(found[0].hasPrefix("failure: dc1 and dc2 do not answer, so 200 of 200 shards have no leader"))
        #expect(found[0].hasSuffix("shard1, shard2, shard3 and 197 more."))
    }

    @Test func replaceIsAdvisedOnlyWhileMajorityRemains() throws {
        let lost = status("dc3", role: "stranger", leader: nil)
        let beside = try findings([status("dc1", role: "leader"), status("dc2", role: "follower"), lost], withAdvice: true)
        #expect(beside.count == 1 && beside[0].contains("decree replace"))
        let without = try findings(
            [status("dc1", role: "follower", leader: nil), status("dc2", role: "stranger", leader: nil), lost], withAdvice: true)
        #expect(without.count == 1 && without[0].contains("dc2 and dc3 have lost their replicas"))
        #expect(without[0].contains("decree recover --endpoint h:1") && !without[0].contains("decree replace"))
    }

    @Test func unresponsiveLeaderIsAFailureOnlyIfFollowersCannotReachIt() throws {
        #expect(try !findings([nil, nil, status("dc3", role: "follower")])[0].hasPrefix("failure"))
        #expect(try findings([nil, nil, status("dc3", role: "follower", paths: ["dc1": "down"])])[0].hasPrefix("failure"))
    }

    @Test func brokenLinkAdviceMentionsPortAndMTU() throws {
        let reports = [
            status("dc1", role: "leader", paths: ["dc2": "down"]), status("dc2", role: "follower"), status("dc3", role: "follower"),
        ]
        #expect(try findings(reports, withAdvice: true).contains { $0.contains("peer port") && $0.contains("MTU") })
    }

    @Test func stallIsReportedAsCauseOfMissingLeader() throws {
        let stall = #""stall": "a reader, process 7 (sqlite3), keeps a transaction open on ledger.sqlite","#
        let reports = ["dc1", "dc2", "dc3"].map { status($0, role: "follower", leader: nil, more: $0 == "dc1" ? stall : "") }
        #expect(
            try findings(reports) == [
                "failure: D1 (dc1) can't write shard1: a reader, process 7 (sqlite3), keeps a transaction open on ledger.sqlite."
            ])
    }

    @Test func fullDiskIsFailureAtLeaderAndWarningAtFollower() throws {
        let full = #""hasRoom": false,"#
        let (leader, follower) = (status("dc1", role: "leader"), status("dc2", role: "follower"))
        #expect(
            try findings([leader, follower, status("dc3", role: "follower", more: full)])
                == ["warning: The disk of D3 (dc3) has less room than its reserve."])
        #expect(
            try findings([status("dc1", role: "leader", more: full), follower, follower]).first
                == "failure: shard1 refuses writes: the disk of its leader has no room, and no other node can take over.")
    }

    @Test func stalledTableIsFailureAtLeaderAndWarningAtFollower() throws {
        let stuck = #""tableStallMilliseconds": 6000,"#
        let reports = [status("dc1", role: "leader", more: stuck), status("dc2", role: "follower", more: stuck)]
        #expect(
            try findings(reports + [status("dc3", role: "follower")]) == [
                "failure: D1 (dc1), shard1: the table is stuck, and commands wait.",
                "warning: D2 (dc2), shard1: the table is stuck, and commands wait.",
            ])
        #expect(try missing(reports[0]) == ["shard1: its table has made no progress for 6000 ms"])
    }

    @Test func slowAndHungDisksAreReported() throws {
        let (leader, hung) = (status("dc1", role: "leader"), #""unsyncedMilliseconds": 3200,"#)
        let third = status("dc3", role: "follower", more: hung)
        #expect(
            try findings([leader, status("dc2", role: "follower", more: #""slowSyncMilliseconds": 300,"#), third]) == [
                "warning: The disk of D2 (dc2) is slow: a sync takes 300 ms.",
                "warning: The disk of D3 (dc3) hangs: it has not completed a sync for 3 s.",
            ])
        #expect(
            try findings([leader, status("dc2", role: "follower", more: hung), third]).first
                == "failure: shard1 can't write: its majority needs the hung disk of dc2 or dc3.")
    }

    @Test func unstableLeadershipIsReported() throws {
        let leader = status("dc1", role: "leader", more: #""slowsWritesFor": "dc3", "recentElections": 7, "handoverDelaySeconds": 30,"#)
        #expect(
            try findings([leader, status("dc2", role: "follower", more: #""timeoutFactor": 4,"#), status("dc3", role: "follower")]) == [
                "warning: Writes of shard1 are slowed, so that dc3 catches up.",
                "warning: The leader of shard1 keeps changing: 7 elections in two minutes.",
                "passing: The preferred leader of shard1 has not kept its leadership, and waits 30 s.",
                "passing: Work was late on dc2, so a failover takes up to 4 election timeouts.",
            ])
    }

    @Test func bootstrapThatLostItsMajorityIsReportedOnce() throws {
        let reports = zip(["dc1", "dc2", "dc3"], ["unborn", "stranger", "stranger"]).map { status($0, role: $1, leader: nil) }
        #expect(
            try findings(reports) == [
                "failure: shard1 can't begin: the first replicas on dc2 and dc3 are lost, and the others are no majority."
            ])
    }

    /// Moving all directories away would lose the keys of the other shard.
    @Test(arguments: [false, true]) func adviceForFailedBootstrapIsToCancelSplitIfOtherShardsExist(hasOtherShard: Bool) throws {
        let reports = try zip(["dc1", "dc2", "dc3"], ["unborn", "stranger", "stranger"]).map { node, role in
            let report = status(node, role: role, leader: nil)
            let serving = status(node, role: node == "dc1" ? "leader" : "follower").replacing("shard1", with: "shard2")
            let start = try #require(serving.range(of: #""shards": ["#)).upperBound
            let end = try #require(serving.range(of: "}],")).lowerBound
            return hasOtherShard ? report.replacing(#""shards": ["#, with: #""shards": [\#(serving[start...end]),"#) : report
        }
        let finding = try #require(findings(reports, withAdvice: true).first { $0.contains("shard1 can't begin") })
        #expect(finding.contains("call the split off") == hasOtherShard)
        #expect(finding.contains("move the data directory of each away") != hasOtherShard)
    }

    @Test func nodeIsReadyIfItReachesLeaderAndIsCurrent() throws {
        let fresh = #""stalenessMilliseconds": 100,"#
        #expect(try missing(status("dc1", role: "leader")) == [])
        #expect(try missing(status("dc2", role: "follower", more: fresh)) == [])
        for (report, line) in [
            (status("dc2", role: "follower", leader: nil, more: fresh), "shard1: no leader is known"),
            (status("dc2", role: "follower", more: fresh, paths: ["dc1": "down"]), "shard1: its leader dc1 does not answer this node"),
            (
                status("dc2", role: "follower", more: #""stalenessMilliseconds": 6000,"#),
                "shard1: catches up: its table is 6000 ms old"
            ),
            (status("dc2", role: "stranger"), "shard1: this replica is not a member of its group: see decree replace"),
        ] {
            #expect(try missing(report) == [line])
        }
    }

    @Test(arguments: [true, false]) func httpStatusOmitsNamesOfLockedKeys(keepingRanges: Bool) throws {
        let waiting = #""undecided": [{"id": "7", "participants": ["s2"], "waitingFor": [], "keys": ["card:4111"], "ageSeconds": 3}],"#
        let full = status("dc1", role: "leader", more: waiting)
        #expect(try findings([full]).joined().contains("for 3 s, with locks on card:4111."))
        let shown = try JSONDecoder().decode(StatusDocument.self, from: Data(full.utf8)).withoutKeyNames(keepingRanges: keepingRanges)
        #expect(!JSONText.of(shown).contains("card"))
        #expect(shown.shards.map(\.keys) == [keepingRanges ? "a*" : ""])
        #expect(try findings([JSONText.of(shown)]).joined().contains("a transaction waits for s2, for 3 s."))
    }
}
