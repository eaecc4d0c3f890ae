import DecreeClusterFile
import DecreeSharding

/// Reconciles the server named on the command line with the servers that the import has followed, which differ after a failover.
struct SourceHistory {
    let commandLineServer: SourceServer
    let state: ImportState

    /// Returns the state with the server on the command line as its source, if that server has the old source's replication history.
    func stateWithAdoptedSource() throws(ExitFailure) -> ImportState {
        guard !state.hasSource(commandLineServer.address.description), let id = state.replication?.id else { return state }
        var adopted = state
        adopted.promotedSource = commandLineServer.address.description
        do { return try commandLineServer.hasReplicationID(id) ? adopted : state } catch {
            throw .unavailable("the import is of \(state.source), and this source can't be asked: \(error)")
        }
    }

    /// The server to follow. The command line may still name a primary that an earlier run failed over from.
    var current: SourceServer {
        guard let id = state.replication?.id, let promoted = state.promotedSource.flatMap(commandLineServer.server(at:)),
            promoted.address != commandLineServer.address, (try? commandLineServer.hasReplicationID(id)) != true,
            (try? promoted.hasReplicationID(id)) == true
        else { return commandLineServer }
        return promoted
    }

    /// Throws if the running import still follows a former primary that does not know of the failover. That server gets no more writes, so
    /// the import would cut over without the later changes.
    func checkRunningImport() throws(ExitFailure) {
        guard let id = state.replication?.id, commandLineServer.failoverOffset(of: id) != nil else { return }
        for case let name? in [state.source, state.promotedSource] where (try? commandLineServer.server(at: name)?.replication().id) == id {
            throw .unavailable(
                "the running import follows \(name), which gets no changes from the promoted \(commandLineServer.address): "
                    + "stop that import, and run this again")
        }
    }
}
