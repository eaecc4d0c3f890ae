package import DecreeClient
package import DecreeClusterFile
import DecreePaxos
import DecreeProcesses
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// `decree recover`: turns the last surviving node into a cluster of its own, and reports what may be missing.
package struct MajorityRecovery {
    private let access: NodeAccess
    private let survivor: StatusDocument
    private let otherNodes: [String]

    private static let listedShardsMax: Int = 24
    /// How long to wait for the restarted node to serve. It first has to hold elections, and then raise its shards' feature level.
    private static let servingTimeoutSeconds: Double = 60

    /// Throws unless the node at the endpoint is the only one with data, and has every shard.
    package init(access: NodeAccess) throws(ExitFailure) {
        guard let address = try? Address(text: access.endpoint) else {
            throw .usage("'\(access.endpoint)' is not an address: write host:port")
        }
        let status = try ClusterStatus.gather(from: access)
        printNow("using \(status.title(access))")
        let survivor: StatusDocument
        do { survivor = try ClusterStatus.status(of: address, access) } catch { throw .unavailable("\(error)") }
        (self.access, self.survivor, otherNodes) = (access, survivor, status.nodes.map(\.name).filter { $0 != survivor.node })
        try status.requireSingleCluster()
        let manual = "see \"A lost majority\" in docs/running.md"
        guard !ClusterDiagnosis(status).shardsWithoutMajority.isEmpty else {
            let leaderless = status.shardNames.first { status.leader(of: $0) == nil }
            throw .configuration(
                "every shard has a majority, as far as decree status shows: "
                    + (leaderless.map { "if \($0) stays without a leader, \(manual)" } ?? "a single lost node needs decree replace"))
        }
        // A non-member still has its log, and so may know more chosen slots than the survivor.
        func mayKnowMore(_ replica: StatusDocument.Shard) -> Bool {
            if ["leader", "follower"].contains(replica.role) { return true }
            return replica.role == "stranger" && replica.chosenUpTo > survivor.shards.first { $0.name == replica.name }?.chosenUpTo ?? 0
        }
        let knowing = status.nodes.filter { $0.status?.shards.contains(where: mayKnowMore) ?? false }.map(\.name)
        if let other = knowing.first(where: { $0 != survivor.node }) {
            throw .configuration("\(other) has survived too, and may have writes that \(survivor.node) lacks: \(manual)")
        }
        let checked = survivor.shards.filter { $0.isCheckingTable == true }.map(\.name)
        guard checked.isEmpty else {
            throw .unavailable(
                "\(survivor.node) checks its replica of \(NameList.text(checked)): run this again when decree status shows that it is done")
        }
        if let stopped = survivor.shards.first(where: { $0.stoppedByDamage != nil }) {
            throw .configuration("\(survivor.node) has stopped its damaged replica of \(stopped.name): \(stopped.stoppedByDamage ?? "")")
        }
        // Don't require keys of shards in a split or a merge, since only their tables show whether they should have any.
        let cluster = try? MapChange.cluster(of: survivor.node, status, access)
        let moving = (cluster?.shards ?? []).filter { $0.source != nil || $0.target != nil }.map(\.name)
        let lacking: [String] = survivor.shards.filter { !$0.hasKeys || $0.role == "stranger" && $0.appliedUpTo == 0 }.map(\.name)
            .filter { !moving.contains($0) }
        guard lacking.isEmpty else { throw .configuration("\(survivor.node) has no keys of \(NameList.text(lacking)): \(manual)") }
    }

    /// Runs the recovery. As a confirmation, `lost` must name all other nodes: if they are only cut off, two clusters would end up serving.
    package func run(lost: [String]) throws(ExitFailure) {
        printNow(completenessMessage)
        guard Set(lost) == Set(otherNodes) else {
            throw .usage(
                "nothing has changed. Make sure that \(NameList.text(otherNodes)) never run with their directories again, "
                    + "and add --lost \(otherNodes.joined(separator: ","))")
        }
        do throws(QueryError) { _ = try ask("NOW") } catch {
            // Tolerate a missing reply, since the node may stop before it has sent one.
            guard !error.serverReplied else { throw .configuration("\(survivor.node): \(error.reason)") }
        }
        printNow("\(survivor.node) stops, and makes new replicas from its tables and logs")
        let lines = try report()
        for line in lines where lines.count <= Self.listedShardsMax || !line.contains("with its log up to") { printNow(line) }
        try Deadline(Self.servingTimeoutSeconds).require(pollMilliseconds: 50) {
            isServing ? nil : "\(survivor.node) has recovered, and does not serve yet: its log says why"
        }
        printNow(
            "\(survivor.node) serves all shards, with one replica each. Its former files are in its directory, under before-recovery.*")
        printNow("keep what is left of the directories of \(NameList.text(otherNodes)): they may have writes that \(survivor.node) lacks")
        printNow(
            "to grow again, start \(NameList.text(otherNodes)) with new, empty directories, and then run decree apply with the cluster file that was applied last"
        )
    }

    private var completenessMessage: String {
        let unknown = survivor.shards.filter { $0.stalenessMilliseconds == nil }.map(\.name)
        guard unknown.isEmpty else {
            return
                "\(survivor.node) does not know how current it is: writes that were acknowledged after the last entry of a shard may be missing"
        }
        let age = survivor.shards.compactMap(\.stalenessMilliseconds).max() ?? 0
        let time = UInt64(max(0, Date().timeIntervalSince1970 * 1000 - age - 1000))
        return "\(survivor.node) has all writes that were acknowledged before \(TimeText.of(time)); later ones may be missing"
    }

    private func ask(_ word: String) throws(QueryError) -> Reply {
        try NodeClient(Address(client: access.endpoint), access).ask(["DECREE", "RECOVER", word], timeoutSeconds: 30)
    }

    /// Waits for the node's report, without a timeout: copying can take any time, and the node does not answer meanwhile.
    private func report() throws(ExitFailure) -> [String] {
        var progress = ThrottledProgressLine()
        var text: String?
        _ = try Deadline(nil).wait(pollMilliseconds: 50) { () throws(ExitFailure) in
            do throws(QueryError) { text = try ask("REPORT").text ?? "" } catch {
                if error.serverReplied, error.code != .busy {
                    throw .configuration("\(survivor.node) reports no recovery: \(error.reason)")
                }
                progress.print("waits for \(survivor.node); it goes on without this command, and its log has the result")
            }
            return text != nil
        }
        return (text ?? "").split(separator: "\n").map(String.init)
    }

    private var isServing: Bool {
        guard let status = try? ClusterStatus.status(of: Address(client: access.endpoint), access) else { return false }
        return status.shards.allSatisfy { $0.role == "leader" && $0.featureLevel == status.supportedFeatureLevel }
    }
}
