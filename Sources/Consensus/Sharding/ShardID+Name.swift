import DecreeHashing
package import DecreePaxos

extension ShardID {
    /// The id is the lower 32 bits of the name's checksum. It is the same on every node, whatever the order of the shards in its file.
    package init(name: String) {
        self.init(rawValue: UInt32(truncatingIfNeeded: Checksum.of(Array(name.utf8))))
    }
}
