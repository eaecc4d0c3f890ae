import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Copies the function libraries to a shard that was added for keys which had no shard, so that no split brings them.
///
/// A client may change the libraries of both shards during a step. So the copy ends only with a step that finds no difference.
struct LibraryCopy {
    let source: any CommandExecutor
    let target: any CommandExecutor

    init(from source: any CommandExecutor, to target: any CommandExecutor) {
        self.source = source
        self.target = target
    }

    /// Loads or deletes one library in the target, or answers `done` if the shards agree. It changes one at a time, since one log entry
    /// might not hold all libraries.
    func removeOneDifference(completion: @escaping (AdministrationReply) -> Void) {
        readLibraries(target, completion) { present in
            readLibraries(source, completion) { wanted in
                let surplus: LibraryChange? = present.first { !wanted.contains($0) }.map { .delete(name: $0.name) }
                let missing: LibraryChange? = wanted.first { !present.contains($0) }.map { .load([$0], .replace) }
                guard let change = surplus ?? missing else { return completion(.done) }
                target.execute(.mutation(.changeLibraries(change)), isLocal: false) { _ in completion(.progress("gets function libraries"))
                }
            }
        }
    }

    private func readLibraries(
        _ shard: any CommandExecutor, _ completion: @escaping (AdministrationReply) -> Void, _ body: @escaping ([FunctionLibrary]) -> Void
    ) {
        shard.execute(.query(.libraries), isLocal: false) { reply in
            guard case .outcome(.values(let all)) = reply else { return completion(.progress("waits for a leader")) }
            body(all.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } })
        }
    }
}
