/// The command that a client of Redis, Valkey or Kvrocks sends after a write to wait for replicas. The write counts only after its reply.
package struct ReplicaWait {
    let replicas: Int
    /// Whether to use `WAITAOF`, which waits until the primary and the replicas have synced. `WAIT` takes any acknowledgement.
    let waitsForSync: Bool

    /// Nil if there is no replica to wait for.
    init?(replicas: Int, waitsForSync: Bool) {
        guard replicas > 0 else { return nil }
        self.replicas = replicas
        self.waitsForSync = waitsForSync
    }

    /// The command's words. Its timeout of 0 means no limit, since the client has its own timeout.
    var words: [String] { (waitsForSync ? ["WAITAOF", "1"] : ["WAIT"]) + [String(replicas), "0"] }

    /// The command to send before `words`, if one is needed. Its reply says nothing about the write.
    ///
    /// A replica acknowledges when a wait begins, which is before it has synced, and then once a second. So unless another client's wait
    /// follows, a `WAITAOF` takes up to a second. Sending a `WAIT` first avoids that.
    var prelude: [String]? { hasPrelude ? ["WAIT", String(replicas), "0"] : nil }
    var hasPrelude: Bool { waitsForSync }

    /// The failure that the reply reports, if any. Its outcome is always indefinite, since the primary has already executed the write.
    func failure(in reply: Response) -> Response.Failure? {
        let tooFew = Response.Failure(code: "TOOFEWREPLICAS", isIndefinite: true)
        switch reply {
        case .integer(let count) where !waitsForSync: return count >= replicas ? nil : tooFew
        case .pair(let primary, let count) where waitsForSync: return primary == 1 && count >= replicas ? nil : tooFew
        case .failure(let failure): return Response.Failure(code: failure.code, isIndefinite: true)
        case .done, .integer, .value, .absent, .strings, .pair: return .wrongReply
        }
    }
}
