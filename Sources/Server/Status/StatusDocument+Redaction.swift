extension StatusDocument {
    /// This status for the HTTP port, without the keys that transactions lock. The bounds of a shard are the beginnings of stored keys
    /// once `decree balance` has chosen them, so they stay only with `keepingRanges`.
    package func withoutKeyNames(keepingRanges: Bool) -> StatusDocument {
        var status = self
        status.shards = shards.map { shard in
            var shard = shard
            if !keepingRanges { shard.keys = "" }
            for index in (shard.undecided ?? []).indices { shard.undecided?[index].keys = [] }
            return shard
        }
        return status
    }
}
