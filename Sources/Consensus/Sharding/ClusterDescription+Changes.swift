extension ClusterDescription {
    /// Whether switching to `next` needs a restart. A running node reloads nodes, shards, addresses, families, `reads`, `replace` and
    /// users, but no other setting.
    package func needsRestart(for next: ClusterDescription) -> Bool {
        settings.withReloadableSettings(next.settings) != next.settings || encryption != next.encryption
    }

    /// Returns this description, but with the values from `running` for its encryption, its users, and all settings that need a restart.
    package func withSettings(of running: ClusterDescription) -> ClusterDescription {
        let kept = running.settings.withReloadableSettings(settings)
        return ClusterDescription(name: name, nodes: nodes, shards: shards + removedShards, settings: kept).withAccessSettings(of: running)
    }

    package func withAccessSettings(of other: ClusterDescription) -> ClusterDescription {
        ClusterDescription(
            name: name, nodes: nodes, shards: shards + removedShards, settings: settings, encryption: other.encryption, users: other.users)
    }

    package func hasSameAccessSettings(of other: ClusterDescription) -> Bool {
        encryption == other.encryption && usersWithoutLineNumber == other.usersWithoutLineNumber
    }

    private var usersWithoutLineNumber: UsersSource? { if case .text(let text, _) = users { .text(text, firstLine: 0) } else { users } }

    /// Why the nodes of this cluster can't switch to the cluster file `next`. Nil if they can, in which case nodes with the old file and
    /// nodes with the new one work together.
    package func blocker(to next: ClusterDescription) -> String? {
        guard next.name == name else { return "it describes the cluster \(next.name), and this one is \(name)" }
        for node in nodes {
            let place = next.node(named: node.name)?.id
            guard place == nil && next.node(node.id) == nil || place == node.id else {
                return """
                    it gives node \(node.name) another place in the list: new nodes come at its end, and one that has left stays there as \
                    \(node.name): removed
                    """
            }
        }
        let added = next.history.addedRanges
        if let lost = history.addedRanges.first(where: { range in !added.contains { $0 == range } }) {
            return "it changes the keys with which \(lost.name) was added: keep its line and added:, as DECREE CONFIG shows them"
        }
        let originals = history.originalRanges
        let nextOriginals = next.history.originalRanges
        let former = originals.map { "\($0.name) \($0.text)" }
        let ranges = nextOriginals.map { "\($0.name) \($0.text)" }
        guard former != ranges else { return blocker(toSplitsOf: next) }
        // Nodes compare key ranges by their text. A range that has been split is compared in its shortest spelling, so catch a file that
        // only spells the same range differently.
        for (old, new) in zip(originals, nextOriginals) where old.name == new.name && old.text != new.text {
            guard let one = try? KeyRange(text: old.text), let other = try? KeyRange(text: new.text), one.lower == other.lower,
                one.upper == other.upper
            else { break }
            return
                "the nodes know the keys of \(old.name) as '\(old.text)': first write '\(new.text)' into each node's file, and start them all again"
        }
        if let name = added.map(\.name).first(where: originals.map(\.name).contains) {
            return
                "the node's own file lacks the line added: with \(name): write it there, move the node's directory away and keep it, and start the node again"
        }
        let changed = ranges.first { !former.contains($0) } ?? former.first { !ranges.contains($0) } ?? ""
        return
            "it gives keys to other shards than before (\(changed)): a new shard says with from: where its keys come from, unless no shard has them, and a merged one with into: where they go"
    }

    /// Returns why the splits in `next` are not allowed, or nil if they are. A new shard's keys must really be in the shard that it is
    /// split from. Routers ask that shard first, and it would report keys that it never had as absent.
    private func blocker(toSplitsOf next: ClusterDescription) -> String? {
        guard [self, next].allSatisfy({ $0.removedShards.isEmpty && $0.owners.count == $0.shards.count }) else {
            return MergeRules(self).blocker(to: MergeRules(next))
        }
        let nextShards = Dictionary(uniqueKeysWithValues: next.shards.map { ($0.id, $0) })
        for shard in shards where nextShards[shard.id]?.source != shard.source || nextShards[shard.id]?.keys.lower != shard.keys.lower {
            return
                "it takes back the split that made \(shard.name): keep that shard, its first key and its from:, as DECREE CONFIG shows them; removed: true cancels a split, and into: merges"
        }
        // Trace each new shard back to a current one, since `next` may be several splits ahead. In `shards`, each one comes after the shard
        // that it is split from.
        var origins = Dictionary(uniqueKeysWithValues: shards.map { ($0.id, $0) })
        for shard in next.shards where shard.isAdded { origins[shard.id] = shard.with(keys: next.history.initialRange(of: shard)) }
        for shard in shards where shard.isAdded { origins[shard.id] = shard }
        for shard in next.shards where origins[shard.id] == nil {
            guard let origin = shard.source.flatMap({ origins[$0] }), origin.keys.contains(shard.keys.lower) else {
                return "\(shard.name) names a shard after from: that does not have its keys: name the one that has them now"
            }
            origins[shard.id] = origin
        }
        return nil
    }
}
