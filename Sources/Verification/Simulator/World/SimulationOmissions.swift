import DecreeVirtualWorld

/// The parts of a seed's run that are left out, to make a failure easier to examine. The rest stays the same, except where it depends on an
/// omitted part.
package struct SimulationOmissions: Hashable, Sendable {
    /// Names of the omitted faults.
    package var faults: [String] = []
    /// The numbers of the strikes that take place; nil for all.
    package var onlyStrikes: [Int]?
    /// Names of the omitted commands.
    package var commands: [String] = []
    /// The largest number of clients at each node.
    package var clientsPerNode: Int?
    /// How long the cluster is under load and faults.
    package var loadMilliseconds: Int?
    /// Omits the loss, duplication and corruption of datagrams that occur without a strike.
    package var noise = false
    /// Uses the production code's own bounds, not those that the seed determines.
    package var smallLimits = false

    package init() {}

    package static var faultNames: [String] { FaultKind.allCases.map(\.rawValue) }
    package static var commandNames: [String] { Workload.Kind.allCases.map(\.rawValue) + WorkloadKind.allCases.map(\.rawValue) }

    /// The arguments of `decree-simulate` that select these omissions.
    package var arguments: [String] {
        var arguments: [String] = []
        if !faults.isEmpty { arguments.append("--without-faults \"\(faults.joined(separator: ","))\"") }
        if let onlyStrikes {
            arguments.append("--only-strikes \(onlyStrikes.isEmpty ? "none" : onlyStrikes.map(String.init).joined(separator: ","))")
        }
        if !commands.isEmpty { arguments.append("--without-commands \(commands.joined(separator: ","))") }
        if let clientsPerNode { arguments.append("--clients \(clientsPerNode)") }
        if let loadMilliseconds { arguments.append("--load-milliseconds \(loadMilliseconds)") }
        if noise { arguments.append("--without-noise") }
        if smallLimits { arguments.append("--usual-limits") }
        return arguments
    }
}

/// What a run reports while it is in progress, so that the caller has it even if the run crashes the process.
package enum SimulationEvent: Sendable {
    case began(nodes: Int, shards: Int, loadMilliseconds: Int)
    /// A fault. Omitted faults are reported and numbered too.
    case struck(number: Int, fault: String)
    /// A line of the transcript, if the run keeps one.
    case noted(String)
}
