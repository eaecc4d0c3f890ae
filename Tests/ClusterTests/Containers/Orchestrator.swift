import DecreeProcesses
import Foundation
import Testing

/// Runs three containers through operational scenarios. Like a real orchestrator, it only starts, stops and probes them.
final class Orchestrator {
    private let cluster: Cluster
    private let network: ContainerNetwork
    private let containers: [Container]
    /// The last number of each container's address, by host name. The containers see a change only once it is published.
    private var addresses: [String: Int] = [:]

    init(_ specs: [ContainerSpec], _ cluster: Cluster, _ network: ContainerNetwork) {
        self.cluster = cluster
        self.network = network
        containers = zip(specs, cluster.nodes).map { Container(spec: $0, node: $1, cluster: cluster, network: network) }
    }

    /// No name resolves at first, not even a container's own.
    func startForTheFirstTime() throws {
        try network.publish([:])
        for container in containers { try start(container) }
        try expectLiveAndNotReady("without names")
        try publishAndWaitUntilReady()
    }

    /// Each container starts while its name still has its former address.
    func updateOneByOne() throws {
        for container in containers.reversed() {
            try container.stop()
            try start(container)
            try container.wait(until: "live", \.isLive)
            try publishAndWaitUntilReady()
        }
    }

    /// All crash, and each gets the address of the next. So each name leads to the wrong node at first.
    func swapAddresses() throws {
        let former = containers.map { addresses[$0.spec.host] }
        for container in containers { try container.crash() }
        for (index, container) in containers.enumerated() { try start(container, at: former[(index + 1) % former.count]) }
        try expectLiveAndNotReady("with wrong names")
        try publishAndWaitUntilReady()
    }

    func cutOneOff() throws {
        let container = containers[0]
        try network.setAddress(of: container.node, to: nil)
        try container.wait(until: "live and out of service") { !$0.isReady && $0.isLive }
        for other in containers.dropFirst() { try other.wait(until: "ready", \.isReady) }
        try network.setAddress(of: container.node, to: addresses[container.spec.host])
        try publishAndWaitUntilReady()
    }

    /// Deletes the second volume as soon as the probe passes. If it passed too early, the cluster would lose its majority for good.
    func loseTwoVolumes() throws {
        for container in containers.prefix(2) {
            try container.crash()
            try container.removeVolume()
            let began = monotonicNanoseconds()
            try start(container)
            try publishAndWaitUntilReady()
            print("\(container.spec.host): three copies \((monotonicNanoseconds() - began) / 1_000_000) ms after its empty start")
        }
    }

    /// Follows docs/containers.md, "Backup and restore".
    func backUpAndRestore() throws {
        let (file, scratch) = (cluster.directory + "/backup.tar", "TMPDIR=/var/lib/decree")
        func require(_ run: (ending: ChildProcess.ExitStatus, output: String)) throws {
            try #require(run.ending == .exited(0), "\(run.output)")
        }
        try require(containers[0].run(["env", scratch, "decree", "backup", "--out", "-"], output: file))
        try require(containers[0].runBeside(["verify", "-"], variables: [scratch], input: file))
        for container in containers {
            try container.crash()
            try container.removeVolume()
        }
        for container in containers {
            try require(container.runBeside(["restore", "--from", "-", "--config", "/etc/decree/cluster.yaml"], input: file))
        }
        for container in containers { try start(container) }
        try publishAndWaitUntilReady()
    }

    func expectNothingLeftToDo() throws {
        var status = (ending: ChildProcess.ExitStatus.exited(1), output: "")
        let isHealthy = try Deadline(60).wait(pollMilliseconds: 500) {
            status = try containers[0].run(["decree", "status", "--check"])
            return status.ending == .exited(0)
        }
        cluster.expect(isHealthy, status.output)
    }

    /// Starts the container at `address`, or else at an unused address.
    private func start(_ container: Container, at address: Int? = nil) throws {
        let address = address ?? (addresses.values.max() ?? 0) + 1
        addresses[container.spec.host] = address
        try network.setAddress(of: container.node, to: address)
        try container.start()
    }

    private func expectLiveAndNotReady(_ when: String) throws {
        for container in containers { try container.wait(until: "live \(when)", \.isLive) }
        cluster.expect(!containers[0].isReady, "\(containers[0].spec.name) is ready \(when)")
    }

    private func publishAndWaitUntilReady() throws {
        try network.publish(addresses)
        for container in containers { try container.wait(until: "ready", \.isReady) }
    }
}
