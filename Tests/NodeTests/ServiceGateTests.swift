import DecreeNode
import DecreeStatus
import Foundation
import Testing

/// The node dc3 of three, with the shards a and b. Each test begins with replicas that vote and are current.
@Suite struct ServiceGateTests {
    private var gate = InServiceCheck()
    private var status: StatusDocument

    init() throws {
        let groups = ["a", "b", "cluster.map"].map {
            """
            {"name": "\($0)", "keys": "*", "role": "follower", "leader": "dc1", "promised": {"round": 7, "node": "dc1"}, "chosenUpTo": 9,
             "appliedUpTo": 9, "lastSlot": 9, "incarnation": "1", "boot": 1, "configuration": 1, "voters": ["dc1", "dc2", "dc3"],
             "waitingFor": [], "holdsLease": false, "isHandingOver": false, "followers": [], "stalenessMilliseconds": 10,
             "members": [{"node": "dc3", "incarnation": "1", "isVoter": true}]}
            """
        }
        let peers = ["dc1", "dc2"].map {
            """
            {"node": "\($0)", "path": "udp", "isConnected": true, "sentByDatagram": 1, "receivedByDatagram": 1, "sentByStream": 0,
             "receivedByStream": 0, "queuedBytes": 0}
            """
        }
        let text = """
            {"version": "0.4.0", "cluster": "demo", "node": "dc3", "datacenter": "D", "processID": 1, "uptimeSeconds": 100, "clients": 0,
             "nodes": [], "shards": [\(groups[0]), \(groups[1])], "map": {"epoch": 1, "replica": \(groups[2])},
             "peers": [\(peers[0]), \(peers[1])],
             "transport": {"datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0,
               "streamFramesSent": 0, "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {},
               "queueDropped": 0, "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0}}
            """
        status = try JSONDecoder().decode(StatusDocument.self, from: Data(text.utf8))
    }

    private mutating func expect(
        inService: Bool, silent: [String] = [], awaitsUsers: Bool = false, _ location: SourceLocation = #_sourceLocation
    ) {
        let blockers = gate.blockers(status, Readiness.Failures(shards: silent.map { ($0, "silent") }, awaitsUsers: awaitsUsers))
        #expect(blockers.isEmpty == inService, "\(blockers)", sourceLocation: location)
    }

    @Test mutating func nodeIsInServiceOnlyIfAllReplicasVoteAndAreCurrent() {
        let healthy = status
        let faults: [(inout StatusDocument) -> Void] = [
            { $0.shards[1].role = "stranger" }, { $0.shards[1].incarnation = "2" }, { $0.shards[1].members?[0].isVoter = false },
            { $0.shards[1].stalenessMilliseconds = nil }, { $0.shards[1].stalenessMilliseconds = 6000 },
            { $0.shards[1].isConfigurationPending = true }, { $0.shards[1].isConfigurationStored = false },
            { $0.map?.replica?.role = "stranger" }, { $0.map?.epoch = 0 }, { ($0.shards[1].role, $0.shards[1].nodes) = ("none", ["dc3"]) },
        ]
        for fault in faults {
            fault(&status)
            expect(inService: false)
            status = healthy
        }
        expect(inService: false, awaitsUsers: true)
        expect(inService: true)
    }

    @Test mutating func lostReplicaKeepsNodeOutOfServiceOnlyIfItsShardResponds() {
        status.shards[0].role = "stranger"
        status.shards[0].leader = nil
        status.peers[1].path = "down"
        expect(inService: true, silent: ["a"])
        expect(inService: false)
    }

    @Test(arguments: [false, true]) mutating func unresponsiveShardKeepsOnlyNonVoterOutOfServiceAndOnlyBriefly(votes: Bool) {
        status.shards[0].members?[0].isVoter = votes
        status.shards[0].stalenessMilliseconds = nil
        expect(inService: false)
        status.shards[0].leader = nil
        expect(inService: votes, silent: ["a"])
        status.uptimeSeconds += 60
        expect(inService: true, silent: ["a"])
    }

    @Test mutating func laggingNodeStaysOutOfServiceAfterAPartition() {
        expect(inService: true)
        status.shards[0].stalenessMilliseconds = 6000
        expect(inService: true)
        expect(inService: false, silent: ["a", "b"])
        expect(inService: false)
    }

    @Test mutating func rolledBackReplicaTakesRunningNodeOutOfService() {
        expect(inService: true)
        status.shards[0].olderCopy = "dc1 remembers more"
        expect(inService: false)
    }

    @Test mutating func isolatedNodeIsOutOfServiceEvenIfItLeadsAShard() {
        status.shards[0].role = "leader"
        expect(inService: true)
        for index in 0..<2 { status.peers[index].path = "down" }
        expect(inService: false, silent: ["b"])
    }

    @Test mutating func startingNodeIsInServiceOnceItHasReachedEachPeer() {
        status.uptimeSeconds = 1
        status.peers[1].hearsByTCP = false
        expect(inService: false)
        status.peers[1].hearsByTCP = true
        expect(inService: true)
        status.peers[1].path = "down"
        expect(inService: true)
    }

    @Test mutating func newlyAddedPeerDoesNotBlockService() {
        status.uptimeSeconds = 1
        var added = status.peers.removeLast()
        expect(inService: true)
        added.path = "down"
        status.peers.append(added)
        expect(inService: true)
    }

    @Test mutating func pendingSplitBlocksServiceOnlyInFirstMinute() {
        status.shards[1].role = "unborn"
        status.shards[1].leader = nil
        status.uptimeSeconds = 59
        expect(inService: false)
        status.uptimeSeconds = 60
        expect(inService: true)
    }

    @Test mutating func witnessOrLeftoverReplicaDoesNotMakeNodeOutOfService() {
        status.shards[0].isWitness = true
        status.shards[0].stalenessMilliseconds = nil
        status.shards[1].role = "stranger"
        status.shards[1].nodes = ["dc1", "dc2"]
        expect(inService: true)
    }
}
