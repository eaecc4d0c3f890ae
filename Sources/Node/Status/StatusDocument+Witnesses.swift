import Paxos

extension StatusDocument.Shard {
    var hasKeys: Bool { hasReplica && isWitness != true }
}

extension StatusDocument.GroupMember {
    var isWitness: Bool { UInt64(incarnation, radix: 16).map { Incarnation(rawValue: $0).isWitness } ?? false }
}
