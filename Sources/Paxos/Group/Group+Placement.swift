extension Group {
    /// Takes what another cluster file says of this group, as a restart would. Who votes is still up to the log.
    package mutating func use(firstMembers: [NodeID], otherNodes: [NodeID], preferredLeader: NodeID?) {
        self.preferredLeader = preferredLeader
        // A ready replica has stored its first members, and counts their confirmations.
        let first = stage == .ready ? self.firstMembers : firstMembers.sorted()
        let others = (firstMembers + otherNodes).filter { $0 != identity.node && !first.contains($0) }
        if stage == .bootstrapping, first != self.firstMembers {
            bootstrap = Bootstrap(own: identity, genesis: [])
            peers.include(first.filter { $0 != identity.node })
        }
        self.firstMembers = first
        self.otherNodes = others
    }
}
