import DecreeFaultVFS

/// Repeats one run many times. Each repetition injects one fault, at a different disk call of one node.
package struct CallSweep: Sendable {
    package let kind: PlannedFault.Kind
    package let scenario: Scenario
    /// Numbered from 1.
    package let node: Int
    package let seed: UInt64

    package init(kind: PlannedFault.Kind, scenario: Scenario, node: Int, seed: UInt64) {
        self.kind = kind
        self.scenario = scenario
        self.node = node
        self.seed = seed
    }

    private var plain: SimulationOptions {
        var options = SimulationOptions(seed: seed, profile: .disk)
        options.scenario = scenario
        options.omissions.noise = true
        options.omissions.onlyStrikes = []
        return options
    }

    /// The disk calls of a fault-free run that matter for `kind`: a power loss matters only in calls that change the disk, and only a write
    /// can fail for lack of space.
    package func calls() -> [DiskCall] {
        var options = plain
        options.recordsCallsOfNode = node
        Simulation.seedSQLite(seed)
        let calls = Simulation.run(options).diskCalls
        switch kind {
        case .error: return calls
        case .full: return calls.filter { $0.action == .write }
        case .powerLoss: return calls.filter(\.changesDisk)
        }
    }

    package func options(withFaultAt call: DiskCall) -> SimulationOptions {
        var options = plain
        options.planned = PlannedFault(node: node, call: call.number, kind: kind)
        return options
    }
}

extension Array<DiskCall> {
    /// All calls from the first to the last one whose path contains `name`, including the calls for other files in between.
    package func span(of name: String) -> [DiskCall] {
        guard let first = firstIndex(where: { $0.path.contains(name) }), let last = lastIndex(where: { $0.path.contains(name) }) else {
            return []
        }
        return Array(self[first...last])
    }
}
