import DecreeBench
import DecreeProcesses
import Foundation

/// A fake dc1 of a three-node cluster, for states that are hard to produce in a real node. It answers `DECREE STATUS`, and replies `OK` to
/// everything else. The other two nodes are down.
enum StandInNode {
    /// Runs a tool against the fake node. `replica` adds JSON fields to the status of its one replica.
    static func run(
        _ words: String..., featureLevel: Int = 7, replica: String = ""
    ) throws -> (ending: ChildProcess.ExitStatus, output: String) {
        let ports = FreePorts.pick(3)
        let document = status(ports: ports, featureLevel: featureLevel, replica: replica)
        let reply = Array("$\(document.utf8.count)\r\n\(document)\r\n".utf8)
        let (control, listening) = (LoadControl(), DispatchSemaphore(value: 0))
        let worker = Worker("node") {
            // A failure to listen shows in the tool's output.
            let server = try? EchoServer(port: Int(ports[0])) { request in
                String(decoding: request, as: UTF8.self).contains("STATUS") ? reply : EchoServer.ok
            }
            listening.signal()
            server?.run(control: control)
        }
        listening.wait()
        defer {
            control.stop()
            worker.join()
        }
        return try Program.run([DecreeExecutable.path] + words + ["--endpoint", "127.0.0.1:\(ports[0])"])
    }

    private static func status(ports: [UInt16], featureLevel: Int, replica: String) -> String {
        let nodes = zip(1..., ports).map { #"{"name": "dc\#($0)", "datacenter": "D\#($0)", "peer": "", "client": "127.0.0.1:\#($1)"}"# }
        return """
            {"version": "0.\(featureLevel).0", "supportedFeatureLevel": \(featureLevel), "cluster": "demo", "node": "dc1", "datacenter": "D1", "processID": 1,
             "uptimeSeconds": 100, "clients": 0, "nodes": [\(nodes.joined(separator: ", "))], "peers": [],
             "shards": [{\(replica)\(replica.isEmpty ? "" : ",") "name": "all", "keys": "*", "role": "follower",
               "promised": {"round": 7, "node": "dc1"}, "chosenUpTo": 9, "appliedUpTo": 9, "lastSlot": 9, "incarnation": "1", "boot": 1,
               "configuration": 1, "voters": ["dc1", "dc2", "dc3"], "waitingFor": [], "holdsLease": false, "isHandingOver": false,
               "followers": []}],
             "transport": {"datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0,
               "streamFramesSent": 0, "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {},
               "queueDropped": 0, "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0}}
            """
    }
}
