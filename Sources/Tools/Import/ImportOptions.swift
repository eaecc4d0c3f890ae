import DecreeSharding
import DecreeClusterFile

/// The flags of `decree import`, and the decisions derived from them.
package struct ImportOptions: Sendable {
    package var cutsOver: Bool = false
    package var isWithoutSource: Bool = false
    package var flushes: Bool = false
    package var merges: Bool = false
    package var wantsAllPrimaries: Bool = false
    package var skipsUnsupported: Bool = false

    package init() {}

    /// Whether to import a whole Redis Cluster. With `--merge` alone, only the named node's slots are imported, so that each primary can be
    /// imported by a separate command.
    var takesAllPrimaries: Bool { !merges || wantsAllPrimaries }
    /// Whether to discard an existing import and begin again. `--cut-over` finishes the import instead, even together with `--flush`.
    var startsOver: Bool { flushes && !cutsOver }

    /// The saved state to resume. Nil unless the folder has a single-source import that this command continues.
    func state(in folder: ImportFolder) throws -> ImportState? {
        guard !startsOver, let state = try folder.readState() else { return nil }
        return state.phase != .finished || cutsOver ? state : nil
    }

    /// Throws unless a new import may begin.
    func requireMayBegin(in folder: String, _ target: ImportTarget) throws {
        guard !isWithoutSource else { throw ExitFailure.configuration("\(folder) has no import that could be cut over") }
        guard !merges, !flushes, case let count = try target.keyCount(), count > 0 else { return }
        throw ExitFailure.configuration(
            cutsOver
                ? "\(folder) has no import to cut over, and the cluster has \(counted(count, "key")): the import has ended, or has another --data"
                : "the cluster has \(counted(count, "key")) already: add to them with --merge, or delete them with --flush")
    }
}
