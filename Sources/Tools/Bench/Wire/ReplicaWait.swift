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

    /// The command that goes before `words`, if one has to. Its reply says nothing about the write.
    ///
    /// A replica acknowledges when a wait begins, which is before it has synced, and then once a second. So a `WAITAOF` that no
    /// other client's wait follows takes up to a second, unless it begins after a `WAIT` has ended.
    var prelude: [String]? { hasPrelude ? ["WAIT", String(replicas), "0"] : nil }
    var hasPrelude: Bool { isSynced }

    /// Each failure is indefinite: the primary has already executed the write.
    func failure(in reply: Response) -> Response.Failure? {
        let tooFew = Response.Failure(code: "TOOFEWREPLICAS", isIndefinite: true)
        switch reply {
        case .integer(let count) where !isSynced: return count >= replicas ? nil : tooFew
        case .pair(let primary, let count) where isSynced: return primary == 1 && count >= replicas ? nil : tooFew
        case .failure(let failure): return Response.Failure(code: failure.code, isIndefinite: true)
        case .done, .integer, .value, .absent, .strings, .pair: return .wrongReply
        }
    }
}
