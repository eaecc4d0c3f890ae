extension StatusDocument {
    /// This status for the HTTP port, without the keys that transactions lock. Shard bounds are kept only with `keepingRanges`, since those
    /// that `decree balance` chose are prefixes of stored keys.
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
