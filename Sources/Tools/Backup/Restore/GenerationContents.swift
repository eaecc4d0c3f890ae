import DecreePaxos
import DecreeSQLite
package import DecreeStorage

/// What the files of a continuous backup's generation actually contain. If the directory was copied while the backup ran, each file dates
/// from a different moment (docs/internals/backups.md, "Copies of its directory").
package struct GenerationContents {
    /// The manifest as of the last round that the files fully contain. Nil if there is no such round.
    package private(set) var manifest: GenerationManifest?
    /// Why the files end before the last round that the manifest lists. Nil if they are complete.
    private(set) var incompleteReason: String?
    /// Whether the files end early because they are damaged, and not merely because they were copied incompletely.
    private(set) var isDamaged: Bool = false

    /// Reads all logs. With `salvages`, missing or truncated snapshots are accepted.
    package init(_ listed: GenerationManifest, in directory: String, environment: StorageEnvironment, salvages: Bool = false) throws {
        // Throw if a snapshot exists but can't be accessed. Treating it as missing would fall back to an older generation.
        for shard in listed.shards where shard.slot > 0 {
            _ = try environment.fileSystem.byteCount(of: GenerationManifest.tablePath(of: shard.name, in: directory))
        }
        incompleteReason = salvages ? nil : listed.missingSnapshotMessage(in: directory, environment.fileSystem)
        guard incompleteReason == nil else { return }
        var held = listed
        for (index, shard) in listed.shards.enumerated() {
            let (last, damage): (SlottedEntry?, StorageError?) = try listed.log(of: shard, in: directory, environment).lastReadableEntry()
            held.shards[index].end = last?.slot.rawValue ?? shard.slot
            guard held.shards[index].end < shard.end else { continue }
            incompleteReason = damage?.description ?? incompleteReason ?? "the log of \(shard.name) ends before slot \(shard.end)"
            isDamaged = isDamaged || damage != nil
            guard listed.round == nil else { continue }
            // Release 0.3.0 recorded no rounds, so use the time of the last entry that is present. The missing entries can't be older.
            let time: UInt64? = try last.map {
                try listed.log(of: shard, in: directory, environment).entryWriteTimes().estimatedUnixMilliseconds(of: $0)
            }
            held.until = min(held.until, max(time ?? 0, 1) - 1)
        }
        // Check only that the users' file is complete. If it is unreadable, restoring the users reports that.
        if let version = listed.usersVersion {
            held.usersVersion = SavedUsers.newestVersion(inGeneration: directory)
            if held.usersVersion ?? -1 < version {
                incompleteReason = incompleteReason ?? "\(SavedUsers.name(ofVersion: version)) is missing or cut short"
            }
        }
        if incompleteReason != nil, listed.round != nil {
            manifest = try Self.lastRound(within: held, in: directory, environment.fileSystem)
        } else if held.since <= held.until {
            manifest = held
        }
    }

    private static func lastRound(within held: GenerationManifest, in directory: String, _ files: any StorageFileSystem)
        throws(StorageError) -> GenerationManifest?
    {
        let limits = held.ends
        func isHeld(_ round: GenerationManifest) -> Bool {
            round.shards.allSatisfy { $0.end <= limits[$0.name] ?? 0 } && round.usersVersion ?? -1 <= held.usersVersion ?? -1
        }
        let round = try RoundFiles(in: directory, files).last(where: isHeld) ?? GenerationManifest.first(in: directory, files)
        guard let round, isHeld(round), round.until >= held.since else { return nil }
        let ends = round.ends
        var manifest = held
        manifest.until = round.until
        for (index, shard) in held.shards.enumerated() { manifest.shards[index].end = max(shard.slot, ends[shard.name] ?? 0) }
        return manifest
    }
}
