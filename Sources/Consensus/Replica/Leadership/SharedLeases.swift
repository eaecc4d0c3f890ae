package import DecreePaxos
import Synchronization

/// The leadership state that all replicas of a node share across threads: the leases of idle (quiescent) groups, which one heartbeat per
/// node renews (`NodeLeases`); the factors by which an overloaded node lengthens its timeouts; and the detection of machine pauses.
package final class SharedLeases: Sendable {
    private struct State {
        var leases: NodeLeases
        var machinePauseDetector = MachinePauseDetector()
        var machinePauseCount = 0
        var overloadBackoff = BackoffFactor.timeouts
        var starvationBackoff = BackoffFactor.timeouts
        var lastTickAt: Instant?
        /// The node-local numbers (ordinals) of the shards that have had a replica in this process.
        var hostedShardOrdinals: Set<Int> = []
        var longestDelaySinceLastTick = TimeSpan.zero

        mutating func checkForMachinePause(_ clocks: any Clocks) {
            guard machinePauseDetector.detectPause(clocks) else { return }
            machinePauseCount += 1
            leases.machinePauseDetected(at: clocks.now)
        }
    }

    package let tickInterval: TimeSpan
    package let nodeStallMeter: NodeStallMeter
    private let state: Mutex<State>
    /// A copy of the factor by which timeouts are lengthened. It is atomic so that replicas can read it for every input without the lock.
    private let atomicTimeoutBackoffFactor = Atomic<Int64>(1)
    private let atomicStarvationBackoffFactor = Atomic<Int64>(1)
    /// If the process gets no CPU time for longer than this, the node counts as starved. With the usual timeouts, its groups would have
    /// elected other leaders by then.
    private let cpuStarvationThreshold: TimeSpan
    /// The longest scheduling or network delay that the usual timeouts tolerate. Longer delays make the node lengthen its timeouts.
    private let backoffDelayThreshold: TimeSpan
    /// A node with at most this many groups never lengthens its timeouts under overload. Elections in so few groups are cheap, and they can
    /// move leadership to a node that is not overloaded.
    private let backoffGroupCountThreshold: Int

    /// `process` identifies this run of the node: a random number that differs at each start.
    package init(process: UInt64, settings: Settings = Settings(), backoffGroupCountThreshold: Int = 16) {
        self.backoffGroupCountThreshold = backoffGroupCountThreshold
        tickInterval = settings.heartbeatInterval
        nodeStallMeter = NodeStallMeter(timerInterval: settings.heartbeatInterval)
        cpuStarvationThreshold = settings.electionTimeout
        backoffDelayThreshold = settings.electionTimeout / 3
        state = Mutex(State(leases: NodeLeases(process: process, settings: settings)))
    }

    /// Renews the leases of idle (quiescent) groups, and lengthens the node's timeouts if this tick came late. The output identifies groups
    /// by their shards' node-local numbers.
    package func tick(_ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { state in
            state.checkForMachinePause(clocks)
            let now = clocks.now
            let lateness = now - (exchange(&state.lastTickAt, with: now) ?? now) - tickInterval
            let delay = max(lateness, exchange(&state.longestDelaySinceLastTick, with: .zero))
            let needed = 1 + delay.nanoseconds / backoffDelayThreshold.nanoseconds
            nodeStallMeter.recordActivity(at: now)
            let absence = nodeStallMeter.takeTotalStallTime()
            if state.hostedShardOrdinals.count > backoffGroupCountThreshold {
                state.overloadBackoff.recordFailure(needing: needed, at: now)
                if absence > cpuStarvationThreshold { state.starvationBackoff.recordFailure(at: now) }
            }
            atomicStarvationBackoffFactor.store(state.starvationBackoff.value(at: now), ordering: .relaxed)
            atomicTimeoutBackoffFactor.store(state.overloadBackoff.value(at: now), ordering: .relaxed)
            return state.leases.tick(at: now, backoff: timeoutBackoffFactor, starvationFactor: starvationBackoffFactor)
        }
    }

    /// The factor by which this node's replicas lengthen their timeouts, because the node is overloaded. Normally 1.
    package var timeoutBackoffFactor: Int64 { atomicTimeoutBackoffFactor.load(ordering: .relaxed) }

    /// Normally 1. It is higher while this node's process is repeatedly stalled for longer than an election timeout.
    package var starvationBackoffFactor: Int64 { atomicStarvationBackoffFactor.load(ordering: .relaxed) }

    /// Records a sign of overload that the lateness of `tick` does not show: a delay on another event loop, or in peers' replies. The next
    /// tick lengthens the timeouts accordingly.
    func recordOverloadDelay(_ delay: TimeSpan) {
        state.withLock { $0.longestDelaySinceLastTick = max($0.longestDelaySinceLastTick, delay) }
    }

    package func received(_ message: NodeMessage, from node: NodeID, _ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { $0.leases.received(message, from: node, at: clocks.now) }
    }

    package func registerForSharedHeartbeats(ofShard ordinal: Int) -> HeartbeatGroupID {
        state.withLock { state in
            state.hostedShardOrdinals.insert(ordinal)
            return state.leases.heartbeatID(UInt16(ordinal))
        }
    }

    func addQuiescentGroup(_ group: Group) { state.withLock { $0.leases.add(group) } }
    func removeQuiescentGroup(_ group: inout Group) { state.withLock { $0.leases.remove(&group) } }
    func copyRenewedLeaseToGroup(_ group: inout Group) { state.withLock { $0.leases.update(&group) } }

    /// Checks the clocks, and returns how many pauses of the machine, as by a hypervisor, have been detected. The node counts them for all
    /// replicas, since an idle replica reads the clocks too rarely to tell a pause from drift.
    func pollMachinePauseCount(_ clocks: any Clocks) -> Int {
        state.withLock { state in
            state.checkForMachinePause(clocks)
            return state.machinePauseCount
        }
    }
}
