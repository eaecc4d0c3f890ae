package import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Makes a received snapshot the table, in four steps. The store verifies the snapshot. It makes it this replica's, under the next generation's name.
/// The ledger names it in one synced transaction. Only then does the new table replace the old one.
///
/// A crash before that transaction leaves the old table, and a file that the next start deletes. A crash after it leaves the new table.
extension SnapshotStore {
    package func install(slot: Slot, replayThrough: Slot) {
        executor.enqueue { [self] in
            let received: Result<Installation, StorageError>? = desk.perform { (desk) throws(StorageError) in
                do throws(StorageError) {
                    let (contents, checksums) = try verified(slot, &desk)
                    desk.isInstalling = true
                    return .success(Installation(slot: slot, replayThrough: replayThrough, contents: contents, checksums: checksums))
                } catch {
                    guard error.kind != .inputOutput else { throw error }
                    return .failure(error)
                }
            }
            switch received {
            case nil: return
            case .failure(let error): refuse(slot, error.description)
            case .success(let installation): prepare(installation)
            }
        }
    }

    private struct Installation: Sendable {
        let slot: Slot
        let replayThrough: Slot
        let contents: SnapshotContents
        /// The sums of the bytes that had the peer's hash.
        let checksums: PageChecksums
    }

    /// Moves the received file to where the next start would delete it, and checks that it is what the peer made.
    private func verified(_ slot: Slot, _ desk: inout SnapshotStoreState) throws(StorageError) -> (SnapshotContents, PageChecksums) {
        let path = desk.folder.adoptingPath
        guard let incoming = desk.receiver.incoming, incoming.offer.slot == slot, incoming.isWhole else {
            throw StorageError(.other, "the snapshot at slot \(slot) is incomplete")
        }
        let offer = incoming.offer
        var checksums = PageChecksums(PageMap(unknownBytes: offer.byteCount))
        guard
            try SnapshotHash.of(desk.receiver.partPath(slot), byteCount: offer.byteCount, environment.fileSystem, checksums: checksums)
                == offer.hash
        else { throw StorageError(.damaged, "the snapshot at slot \(slot) is not what the peer sent: its hash is another") }
        try desk.receiver.hand(over: slot, to: path)
        let contents: SnapshotContents
        if expected.incarnation.isWitness {
            contents = try SnapshotContents(replacingLogStartAt: path, of: expected, environment)
            checksums = try TableChecksums(path: path, environment: environment).compute()
        } else {
            contents = try SnapshotContents(path: path, vfs: environment.vfs, checksums: checksums, hasMakersHash: true)
        }
        let found = contents.state.owner
        let own = expected.owner
        guard found.cluster == own.cluster, found.shard == own.shard, found.shardName == own.shardName else {
            throw StorageError(.foreign, "the snapshot at slot \(slot) is that of shard \(found.shardName) of cluster \(found.cluster)")
        }
        guard contents.state.appliedUpTo == slot else {
            throw StorageError(.damaged, "the snapshot stands at slot \(contents.state.appliedUpTo), not at \(slot)")
        }
        return (contents, checksums)
    }

    private func refuse(_ slot: Slot, _ line: String) {
        let isOpen: Void? = desk.perform { (desk) throws(StorageError) in
            try dropIncoming(&desk)
            try desk.folder.clearAdopting()
            desk.isInstalling = false
        }
        guard isOpen != nil else { return }
        handlers.completed(.snapshotRefused(slot: slot, line))
        make()
    }

    private func prepare(_ installation: Installation) {
        table.pause(for: installation.slot) { [self] isBehind in
            executor.enqueue { [self] in
                if isBehind {
                    makeOwn(installation)
                } else {
                    refuse(installation.slot, "the table has come further than slot \(installation.slot) by itself")
                }
            }
        }
    }

    private func makeOwn(_ installation: Installation) {
        var copy = expected
        copy.isCopy = true
        let adopted = desk.attempt { [copy] (desk) throws(StorageError) -> (TableState, PageChecksums)? in
            do throws(StorageError) {
                let files = TableFiles(directory, environment.fileSystem)
                let state = try files.adopt(desk.folder.adoptingPath, checksums: installation.checksums, as: copy, environment)
                let path = ReplicaDirectory.tablePath(directory, generation: state.generation)
                return (
                    state,
                    try TableChecksums(path: path, environment: environment).open(as: state, WriteAheadLog(), noticed: handlers.noticed)
                )
            } catch {
                guard error.kind == .damaged else { throw error }
                // The table is paused, and only an opening ends that.
                table.damage.suspect("the snapshot that was to replace it is damaged: \(error)")
                return nil
            }
        }
        switch adopted {
        case nil, .success(nil): return
        case .failure: executor.enqueue(after: Self.retryInterval) { [self] in makeOwn(installation) }
        case .success(let (state, checksums)?): changeOver(installation, to: state, checksums)
        }
    }

    private func changeOver(_ installation: Installation, to state: TableState, _ checksums: PageChecksums) {
        let contents = installation.contents
        let adoption = Adoption(
            slot: installation.slot, stamp: contents.state.stamp, group: contents.group, generation: state.generation,
            isOfPeer: true)
        ledger.perform(
            { (file) throws(StorageError) in try file.attempt { (file) throws(StorageError) in try file.adopt(adoption) } },
            then: { [self] stallCause in
                if stallCause == nil {
                    let path = ReplicaDirectory.tablePath(directory, generation: state.generation)
                    table.switchOver(to: path, checksums: checksums, state) { [self] in
                        executor.enqueue { [self] in deleteTables(before: state) }
                        replay(installation, from: installation.slot)
                    }
                } else {
                    executor.enqueue(after: Self.retryInterval) { [self] in changeOver(installation, to: state, checksums) }
                }
            })
    }

    private func deleteTables(before state: TableState) {
        _ = desk.perform { (desk) throws(StorageError) in
            TableFiles(directory, environment.fileSystem).link(to: state.generation, noticed: handlers.noticed)
            try TableFiles(directory, environment.fileSystem).delete { $0 < state.generation }
            desk.isInstalling = false
        }
        make()
    }

    /// The replay reads this many rows at a time, so that commits can come in between.
    private static let rowsMax = 4096

    private func replay(_ installation: Installation, from slot: Slot) {
        ledger.perform(
            { [limits = environment.limits] (file) throws(StorageError) in
                try file.entries(
                    from: slot.next, through: installation.replayThrough, byteLimit: limits.replayBytesMax,
                    countLimit: min(limits.replayEntriesMax, Self.rowsMax))
            },
            then: { [self] entries in
                table.replay(entries) { [self] slot, stamp in
                    if entries.isEmpty { report(installation, slot, stamp) } else { replay(installation, from: slot) }
                }
            })
    }

    private func report(_ installation: Installation, _ appliedUpTo: Slot, _ stamp: Stamp) {
        ledger.perform(
            { (file) throws(StorageError) in
                let group = installation.contents.group
                return InstalledSnapshot(
                    slot: installation.slot, appliedUpTo: appliedUpTo, stamp: stamp, configurations: group.configurations,
                    settings: group.settings, membership: try file.membership())
            },
            then: { [self] installed in handlers.completed(.snapshotInstalled(installed)) })
    }
}
