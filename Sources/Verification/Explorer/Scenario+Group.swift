import DecreePaxos

extension Scenario {
    var members: [NodeID] { (1...UInt16(Self.nodeCount)).map { NodeID(rawValue: $0) } }

    var genesis: Configuration {
        let all = members.enumerated().map {
            Configuration.Member(node: $1, incarnation: incarnation(of: $1), isVoter: !learners.contains($0))
        }
        return Configuration(number: 1, members: all)
    }

    var hasReadLeases: Bool { settings.reads == .everywhere }
    var hasMarks: Bool { hasReadLeases || !origins.isEmpty }

    /// Converts `time`, in units since the scenario's start, to an instant.
    func instant(at time: Int) -> Instant { Instant(nanoseconds: Int64(times.lowerBound + time) * Self.unit) }

    func streamsChanged(at node: Int) -> Input { .streamsChanged(with: streams[node].map { members[$0] }) }

    var replicatedSettings: ReplicatedSettings { ReplicatedSettings(level: level, alpha: settings.alpha) }

    private func incarnation(of node: NodeID) -> Incarnation {
        Incarnation(random: UInt64(node.rawValue), isWitness: witnesses.contains(Int(node.rawValue) - 1))
    }

    func identity(_ boot: Int, of node: Int) -> ReplicaIdentity {
        ReplicaIdentity(node: members[node], incarnation: incarnation(of: members[node]), boot: Boot(rawValue: UInt64(boot)))
    }

    func introduction(of other: ReplicaIdentity, to replica: ReplicaIdentity) -> Envelope {
        let message = Introduction(stage: .bootstrapped, members: genesis.members, wantsAnswer: false)
        return Envelope(from: other, to: replica, configuration: 1, message: .introduction(message))
    }

    func leases(of replica: ReplicaIdentity) -> NodeLeases? {
        settings.quiescenceThreshold < .zero ? NodeLeases(process: replica.boot.rawValue, settings: settings) : nil
    }

    /// The replicas of a group that has just been bootstrapped. Each knows the others' identities.
    func firstStates() -> [ReplicaState] {
        members.indices.map { node in
            let replica = identity(1, of: node)
            let leases = leases(of: replica)
            var group = Group(
                state: DurableLedger().state(of: replica, in: self, appliedUpTo: .none), appliedUpTo: .none, firstMembers: members,
                preferredLeader: nil, settings: settings, heartbeatID: leases?.heartbeatID(0), at: .zero)
            for other in members.indices where other != node {
                _ = group.step(.received(introduction(of: identity(1, of: other), to: replica)), at: .zero)
            }
            _ = group.step(streamsChanged(at: node), at: .zero)
            return ReplicaState(group: group, leases: leases)
        }
    }
}
