import DecreePaxos
package import DecreeSharding

/// The lines of `decree apply`'s plan about changes to the `reads` setting.
package struct ReadsChange {
    private let running: ClusterDescription
    private let next: ClusterDescription

    package init(from running: ClusterDescription, to next: ClusterDescription) {
        self.running = running
        self.next = next
    }

    /// One line for each read mode that some shard changes to.
    package var plan: [String] {
        let former = Dictionary(running.shards.map { ($0.id, running.reads(of: $0) ?? .byDefault()) }) { $1 }
        func nextMode(of shard: ShardDescription) -> ReadMode { next.reads(of: shard) ?? .byDefault() }
        // Compare a split-off shard with its source. It does not inherit the source's `reads` setting, so its keys' read mode may change.
        let changed: [ShardDescription] = next.shards.filter { shard in
            (former[shard.id] ?? shard.source.flatMap { former[$0] } ?? running.settings.reads ?? .byDefault()) != nextMode(of: shard)
        }
        return ReadMode.allCases.compactMap { mode in
            let names = changed.filter { nextMode(of: $0) == mode }.map(\.name)
            return names.isEmpty ? nil : "\(NameList.text(names)): \(Self.effect(of: mode))"
        }
    }

    private static func effect(of mode: ReadMode) -> String {
        switch mode {
        case .lease: "the leader will answer reads under its lease, which trusts the clocks"
        case .quorum: "the leader will answer reads once a majority has confirmed it"
        case .everywhere: "each full replica will answer reads, and writes will wait for the farthest"
        }
    }
}
