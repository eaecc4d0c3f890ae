import DecreeClient
import DecreeStatus
import Foundation
import Testing

@Suite struct StatusTableTests {
    /// The status of one node, in the form that nodes send.
    private func status(of node: String, peer: String, role: String, applied: UInt64) -> String {
        """
        {
          "version": "0.7.0", "supportedFeatureLevel": 7, "cluster": "demo", "node": "\(node)", "datacenter": "D", "processID": 1,
          "uptimeSeconds": 1, "clients": 0, "nodes": [],
          "shards": [{
            "name": "shard1", "keys": "a*", "role": "\(role)", "leader": "dc1", "promised": { "round": 7, "node": "dc1" },
            "chosenUpTo": \(applied), "appliedUpTo": \(applied), "lastSlot": \(applied), "incarnation": "0123456789abcdef",
            "boot": 1, "configuration": 1, "voters": ["dc1", "dc2", "dc3"], "waitingFor": ["dc3"], "holdsLease": false,
            "isHandingOver": false, "featureLevel": 7, "followers": []
          }],
          "peers": [
            {
              "node": "\(peer)", "path": "udp", "isConnected": true, "sentByDatagram": 1, "receivedByDatagram": 1,
              "sentByStream": 0, "receivedByStream": 0, "queuedBytes": 0
            },
            {
              "node": "dc3", "path": "down", "isConnected": false, "sentByDatagram": 0, "receivedByDatagram": 0,
              "sentByStream": 0, "receivedByStream": 0, "queuedBytes": 0
            }
          ],
          "transport": {
            "datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0,
            "streamFramesSent": 0, "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {},
            "queueDropped": 0, "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0
          }
        }
        """
    }

    private func cluster(_ nodes: [String]) throws -> ClusterStatus {
        let text = #"{ "cluster": "demo", "nodes": [\#(nodes.joined(separator: ", "))] }"#
        return try JSONDecoder().decode(ClusterStatus.self, from: Data(text.utf8))
    }

    private func answer(_ number: Int, _ rest: String) -> String {
        #"{ "name": "dc\#(number)", "datacenter": "Datacenter\#(number)", "client": "h:\#(number)", \#(rest) }"#
    }

    @Test(arguments: [("", "make"), (#""fetching": { "slot": 9, "storedBytes": 0, "byteCount": 9 },"#, "receive")])
    func findingReportsFreeSpaceNeededForSnapshot(fetching: String, verb: String) throws {
        let fields = #""boot": 1, \#(fetching) "snapshotLacks": { "bytes": 5242880, "inodes": 0 }"#
        let status = status(of: "dc1", peer: "dc2", role: "follower", applied: 1).replacing(#""boot": 1"#, with: fields)
        let findings = ClusterDiagnosis(try cluster([answer(1, #""status": \#(status)"#)])).findingsForStatusCommand
        #expect(findings.map(\.text).contains("dc1 needs 5 MiB more room on its disk to \(verb) a snapshot of shard1."))
    }

    @Test(arguments: [(89, false), (90, true)]) func nodeNearClientLimitIsReported(count: Int, isNamed: Bool) throws {
        let status = status(of: "dc1", peer: "dc2", role: "leader", applied: 1)
            .replacing(/"clients": \d+/, with: #""clients": \#(count), "clientsMax": 100"#)
        let findings = ClusterDiagnosis(try cluster([answer(1, #""status": \#(status)"#)])).findingsForStatusCommand
        #expect(findings.contains { $0.text.hasSuffix("has \(count) of the 100 clients that it takes.") } == isNamed)
    }

    @Test func tableShowsLeadersLagAndDownNodes() throws {
        let cluster = try cluster([
            answer(1, #""status": \#(status(of: "dc1", peer: "dc2", role: "leader", applied: 12))"#),
            answer(2, #""status": \#(status(of: "dc2", peer: "dc1", role: "follower", applied: 9))"#),
            answer(3, #""error": "h:3: Connection refused""#),
        ])
        #expect(
            cluster.table() == """
                cluster demo   Datacenter1    Datacenter2        Datacenter3
                               dc1 h:1        dc2 h:2            dc3 h:3
                               decree 0.7.0   decree 0.7.0
                shard1         ★ leader       follower           down
                keys: a*       ballot 7.dc1   ballot 7.dc1
                level 7        applied 12     applied 9, lag 3

                peers          dc2 UDP        dc1 UDP
                               dc3 down       dc3 down
                Datacenter3 (dc3) does not answer: h:3: Connection refused

                """)
    }

    @Test func tableListsNodesNotYetUpgraded() throws {
        func answer(_ number: Int, isNew: Bool, level: Int) -> String {
            let status = status(of: "dc\(number)", peer: "dc2", role: "follower", applied: 1)
            let upgraded = status.replacing(#""0.7.0", "supportedFeatureLevel": 7"#, with: #""0.8.0", "supportedFeatureLevel": 8"#)
                .replacing(#""featureLevel": 7"#, with: #""featureLevel": \#(level)"#)
            return self.answer(number, #""status": \#(isNew ? upgraded : status)"#)
        }
        let half = try cluster([answer(1, isNew: true, level: 7), answer(2, isNew: false, level: 7)]).table()
        #expect(half.contains("half upgraded: dc2 (0.7.0) still to come; what is new in 0.8.0 is used once every node has it\n"))
        let whole = try cluster([answer(1, isNew: true, level: 7), answer(2, isNew: true, level: 7)]).table()
        #expect(whole.contains("\nshards use all features of 0.8.0 once every node has answered their leaders\n"))
        let raised = try cluster([answer(1, isNew: true, level: 8), answer(2, isNew: true, level: 8)]).table()
        #expect(!raised.contains("features") && raised.contains("level 8 "))
    }

    @Test func tableNamesAnOldLeaderThatIsBelowTheFloor() throws {
        let held = status(of: "dc1", peer: "dc2", role: "leader", applied: 1).replacing(#""featureLevel": 7"#, with: #""featureLevel": 6"#)
        #expect(try cluster([answer(1, #""status": \#(held)"#)]).table().contains("can't write to it: upgrade its leader dc1 next"))
    }

    @Test func unsupportedOldReleaseIsReportedAsCauseOfDownLink() throws {
        let old = status(of: "dc3", peer: "dc2", role: "follower", applied: 1)
            .replacing(#""0.7.0", "supportedFeatureLevel": 7"#, with: #""0.6.0", "supportedFeatureLevel": 6"#)
        let new = status(of: "dc1", peer: "dc2", role: "leader", applied: 1)
        let cluster = try cluster([answer(1, #""status": \#(new)"#), answer(3, #""status": \#(old)"#)])
        let refusal = try #require(cluster.releaseRefusal)
        #expect(refusal.hasPrefix("dc3 runs decree 0.6.0, which is too old"))
        #expect(cluster.table().contains("\n\(refusal)\n"))
        #expect(ClusterDiagnosis(cluster).findings(downSince: nil).contains { $0.advice == "\(refusal)." })
    }

    @Test func tableShowsWhyAReplicaDoesNotVote() throws {
        let nodes = ["unborn", "stranger"].map { answer(1, #""status": \#(status(of: "dc1", peer: "dc2", role: $0, applied: 0))"#) }
        let table = try cluster(nodes).table()
        #expect(table.contains("waits for dc3"))
        #expect(table.contains("data lost: does not vote"))
    }

    @Test(arguments: [
        (#""hasRoom": false"#, "follower, no room"),
        (#""members": [{ "node": "dc1", "incarnation": "07", "isVoter": false }]"#, "learner"),
        (#""fetching": { "slot": 0, "storedBytes": 0, "byteCount": 0 }"#, "follower, waits for a snapshot"),
        (
            #""fetching": { "source": "dc2", "slot": 9, "storedBytes": 420, "byteCount": 1000 }, "hasRoom": true"#,
            "follower, fetches a snapshot 42 %"
        ),
    ])
    func tableMarksFullDiskLearnerAndSnapshotFetch(fields: String, mark: String) throws {
        let status = status(of: "dc1", peer: "dc2", role: "follower", applied: 1).replacing(#""boot": 1"#, with: #""boot": 1, \#(fields)"#)
        #expect(try cluster([answer(1, #""status": \#(status)"#)]).table().contains(mark + "\n"))
    }

    @Test(arguments: [
        ("udp", [true, true, true, true], "dc2 UDP"), ("udp", [true, true, false, true], "dc2 UDP, no TCP from dc2"),
        ("udp", [true, true, true, false], "dc2 UDP, no TCP to dc2"), ("udp", [true, true, false, false], "dc2 UDP, no TCP"),
        ("tcp", [false, false, true, true], "dc2 TCP, no UDP"), ("tcp", [true, false, true, true], "dc2 TCP, no UDP to dc2"),
        ("down", [false, false, true, false], "dc2 down, no UDP, no TCP to dc2"), ("down", [false, false, false, false], "dc2 down"),
    ])
    func tableShowsBlockedProtocolsAndDirections(path: String, ways: [Bool], text: String) throws {
        let fields = zip(["hearsByUDP", "reachesByUDP", "hearsByTCP", "reachesByTCP"], ways).map { #""\#($0)": \#($1)"# }.joined(
            separator: ", ")
        let status = status(of: "dc1", peer: "dc2", role: "follower", applied: 1)
            .replacing(#""path": "udp""#, with: #""path": "\#(path)", \#(fields)"#)
        #expect(try cluster([answer(1, #""status": \#(status)"#)]).table().contains("   \(text)\n"))
    }

    @Test func clusterStatusRoundTripsThroughJSON() throws {
        let cluster = try cluster([answer(1, #""status": \#(status(of: "dc1", peer: "dc2", role: "leader", applied: 12))"#)])
        #expect(try JSONDecoder().decode(ClusterStatus.self, from: Data(JSONText.of(cluster).utf8)) == cluster)
    }
}
