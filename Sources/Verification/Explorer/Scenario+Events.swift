import DecreePaxos

extension Scenario {
    /// The events that are possible at a replica without a message or a read arriving.
    func events(of state: ReplicaState, _ node: Int) -> [Event] {
        var events: [Event] = []
        if !state.pending.isEmpty {
            let fewest = disks[node] == .slowInParts ? 1 : state.pending.count
            events += (fewest...state.pending.count).map { Event.sync($0) }
        }
        if !state.ledgerReads.isEmpty { events.append(.ledgerRead) }
        if let read = state.read, read.awaitedQuorum != nil, !read.isConfirming { events.append(.confirmationBegins) }
        if state.group.leads != nil {
            if Int(state.heartbeats) < heartbeatsMax[node] { events.append(.heartbeat) }
            if state.group.status.isQuiescent { events.append(.nodeHeartbeat) }
            if Int(state.commands) < commandsMax[node], state.group.proposalCapacity > 0 { events.append(.command) }
            if nextMembers != nil, state.changes == 0 { events.append(.membersWanted) }
            if Int(state.handovers) < handoversMax[node], !state.group.isHandingOver { events.append(.handover) }
        } else if Int(state.timeOuts) < timeOutsMax[node] {
            events.append(.timeOut)
        }
        if state.restarts < restartsMax[node] { events += restarts(of: state, node) }
        return events
    }

    private func restarts(of state: ReplicaState, _ node: Int) -> [Event] {
        var events: [Event] = []
        let counts = disks[node] == .slowInParts ? Array(0...state.pending.count) : state.pending.isEmpty ? [0] : [0, state.pending.count]
        for kept in counts {
            events.append(.restart(kept: kept, keepsTable: true))
            if state.table > state.ledger.chosenUpTo { events.append(.restart(kept: kept, keepsTable: false)) }
        }
        return events
    }
}
