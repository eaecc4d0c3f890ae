import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Copies the function libraries to a shard that was added for a previously unowned key range. Other new shards get the libraries from the
/// shard that they are split off, but this one has no such source.
///
/// The copy works in steps of one library. Clients can change the libraries meanwhile, so it ends only when a step finds no difference
/// between the two shards.
struct FunctionLibraryCopier {
    let source: any CommandExecutor
    let target: any CommandExecutor

    init(from source: any CommandExecutor, to target: any CommandExecutor) {
        self.source = source
        self.target = target
    }

    /// Loads or deletes one library in the target shard to match the source, or answers `done` if they already agree. It changes one
    /// library per call, since one log entry might not hold all of them.
    func syncNextLibrary(completion: @escaping (AdministrationReply) -> Void) {
        readLibraries(target, completion) { present in
            readLibraries(source, completion) { wanted in
                let surplus: LibraryChange? = present.first { !wanted.contains($0) }.map { .delete(name: $0.name) }
                let missing: LibraryChange? = wanted.first { !present.contains($0) }.map { .load([$0], .replace) }
                guard let change = surplus ?? missing else { return completion(.done) }
                target.execute(.mutation(.changeLibraries(change)), isLocal: false) { _ in
                    completion(.progressText("gets function libraries"))
                }
            }
        }
    }

    private func readLibraries(
        _ shard: any CommandExecutor, _ completion: @escaping (AdministrationReply) -> Void, _ body: @escaping ([FunctionLibrary]) -> Void
    ) {
        shard.execute(.query(.libraries), isLocal: false) { reply in
            guard case .outcome(.values(let all)) = reply else { return completion(.progressText("waits for a leader")) }
            body(all.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } })
        }
    }
}
