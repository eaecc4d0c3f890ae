import DecreePaxos

/// The message by which nodes share their Sentinel state. It is a list of items, separated by spaces, in the forms below.
///
///     HOST                                  a client on this machine has asked for its primary
///     primary,HOST,NODE,HOME,EPOCH,TIME     that machine's primary and its preferred node (`PrimaryAssignment`)
///     roles,KEY                             renews a lease in `SentinelState.clientHostLeaseExpiries`
///     report,NODE,GAPS,SERVING,…            a node's number of unreachable shards, and the healthy nodes (`NodeHealth.Report`)
struct SentinelMessage {
    var clientHostPrimaries: [(host: String, assignment: PrimaryAssignment?)] = []
    var renewedLeaseKeys: [String] = []
    var healthReport: NodeHealth.Report?

    private static let fieldBytesMax: Int = 300

    init() {}

    /// Parses a message from a peer. Any space-separated item that is malformed or of an unknown kind is skipped.
    init(_ bytes: [UInt8]) {
        for word in bytes.split(separator: UInt8(ascii: " ")) {
            parseAndAddItem(word.split(separator: UInt8(ascii: ",")).map { String(decoding: $0.prefix(Self.fieldBytesMax), as: UTF8.self) })
        }
    }

    var bytes: [UInt8] {
        var words = renewedLeaseKeys.map { "roles,\($0)" }
        for (host, assignment) in clientHostPrimaries {
            words.append(host)
            guard let assignment else { continue }
            words.append(
                "primary,\(host),\(assignment.primaryNode.rawValue),\(assignment.preferredNode.rawValue),\(assignment.epoch),\(assignment.assignedAtUnixMicroseconds)"
            )
        }
        if let healthReport {
            words.append(
                "report,\(healthReport.reportingNode.rawValue),\(healthReport.unreachableShardCount)"
                    + healthReport.servingNodes.sorted().map { ",\($0.rawValue)" }.joined())
        }
        return Array(words.joined(separator: " ").utf8)
    }

    private mutating func parseAndAddItem(_ fields: [String]) {
        switch (fields.first, fields.count) {
        case (_, 1): clientHostPrimaries.append((fields[0], nil))
        case ("roles", 2): renewedLeaseKeys.append(fields[1])
        case ("primary", 6):
            guard let node = Self.parseNodeID(fields[2]), let home = Self.parseNodeID(fields[3]), let epoch = UInt32(fields[4]),
                let time = UInt64(fields[5])
            else { return }
            clientHostPrimaries.append(
                (fields[1], PrimaryAssignment(primaryNode: node, preferredNode: home, epoch: epoch, assignedAtUnixMicroseconds: time)))
        case ("report", 3...):
            guard let node = Self.parseNodeID(fields[1]), let gapCount = Int(fields[2]) else { return }
            healthReport = NodeHealth.Report(
                reportingNode: node, unreachableShardCount: gapCount, servingNodes: Set(fields[3...].compactMap(Self.parseNodeID)))
        default: break
        }
    }

    private static func parseNodeID(_ text: String) -> NodeID? { UInt16(text).map { NodeID(rawValue: $0) } }
}
