/// The command behind a write with which a client of Redis, Valkey or Kvrocks waits for replicas. The write counts only after its answer.
struct ReplicaWait {
    let replicas: Int
    /// `WAITAOF` waits until the primary and the replicas have synced their append-only files, `WAIT` for any acknowledgement.
    let isSynced: Bool

    /// Nil if there is no replica to wait for.
    init?(replicas: Int, isSynced: Bool) {
        guard replicas > 0 else { return nil }
        self.replicas = replicas
        self.isSynced = isSynced
    }

    /// The server waits without a limit, since the client has its own timeout.
    var words: [String] { (isSynced ? ["WAITAOF", "1"] : ["WAIT"]) + [String(replicas), "0"] }

    /// Each failure is indefinite: the primary has already executed the write.
    func failure(in reply: Response) -> Response.Failure? {
        let tooFew: Response.Failure = Response.Failure(code: "TOOFEWREPLICAS", isIndefinite: true)
        switch reply {
        case .integer(let count) where !isSynced: return count >= replicas ? nil : tooFew
        case .pair(let primary, let count) where isSynced: return primary == 1 && count >= replicas ? nil : tooFew
        case .failure(let failure): return Response.Failure(code: failure.code, isIndefinite: true)
        case .done, .integer, .value, .absent, .strings, .pair: return .wrongReply
        }
    }
}
