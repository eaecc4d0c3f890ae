import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import NIOCore

/// Runs `KEYS` as a series of `SCAN` pages, and fails if the reply grows beyond its size limit. Between pages, the event loop serves other
/// clients.
final class KeysCommandScan {
    private let gateway: Gateway
    private let pattern: [UInt8]
    private let database: Database
    private let readsLocally: Bool
    private let isStillWanted: () -> Bool
    private let completion: (Reply) -> Void
    private var keys: [Reply] = []
    private var byteCount = 0
    private var seenKeys: Set<[UInt8]> = []

    /// `completion` is called exactly once, even if the scan ends early because `isReplyStillWanted` returns false.
    init(
        gateway: Gateway, pattern: [UInt8], in database: Database, readsLocally: Bool, isStillWanted: @escaping () -> Bool,
        completion: @escaping (Reply) -> Void
    ) {
        self.isStillWanted = isStillWanted
        self.gateway = gateway
        self.pattern = pattern
        self.database = database
        self.readsLocally = readsLocally
        self.completion = completion
    }

    func begin() { readPage(from: 0) }

    private func readPage(from cursor: UInt64) {
        let page = ServiceRequest.scan(cursor: cursor, count: 1000, pattern: pattern, isLocal: readsLocally, in: database)
        gateway.service.execute(page) { [self] in handlePage($0) }
    }

    private func handlePage(_ reply: ServiceReply) {
        switch reply {
        case .failed(let failure): completion(.error(failure.errorText))
        case .outcome(.failed(let failure)): completion(.error(failure.errorText))
        case .outcome(.page(let next, let found)):
            // Remove duplicates if there are several shards. They are scanned one after another, so a key that moves between them during
            // the scan can be found twice.
            keys += (gateway.service.shardCount == 1 ? found : found.filter { seenKeys.insert($0).inserted }).map { .bulk($0) }
            byteCount += found.reduce(0) { $0 + $1.count + 16 }
            if keys.count > gateway.limits.keysReplyMax || byteCount > gateway.limits.keysReplyBytesMax {
                completion(
                    .error("ERR more than \(gateway.limits.keysReplyMax) keys or \(gateway.limits.keysReplyBytesMax) bytes: use SCAN"))
            } else if next == 0 || !isStillWanted() {
                completion(.array(keys))
            } else {
                gateway.eventLoop.assumeIsolated().execute { [self] in readPage(from: next) }
            }
        case .outcome: completion(.error("ERR the outcome is not of the command's kind"))
        }
    }
}
