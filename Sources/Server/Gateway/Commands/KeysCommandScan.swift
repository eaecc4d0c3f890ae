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
    private let allowsStaleLocalReads: Bool
    private let isReplyStillWanted: () -> Bool
    private let completion: (Reply) -> Void
    private var matchedKeys: [Reply] = []
    private var estimatedReplyBytes = 0
    private var seenKeys: Set<[UInt8]> = []

    /// `completion` is called exactly once, even if the scan ends early because `isReplyStillWanted` returns false.
    init(
        gateway: Gateway, pattern: [UInt8], in database: Database, allowsStaleLocalReads: Bool, isReplyStillWanted: @escaping () -> Bool,
        completion: @escaping (Reply) -> Void
    ) {
        self.isReplyStillWanted = isReplyStillWanted
        self.gateway = gateway
        self.pattern = pattern
        self.database = database
        self.allowsStaleLocalReads = allowsStaleLocalReads
        self.completion = completion
    }

    func begin() { readPage(from: 0) }

    private func readPage(from cursor: UInt64) {
        let count = KeysWithPrefix.pageSize(forPattern: pattern)
        let page = ServiceRequest.scan(cursor: cursor, count: count, pattern: pattern, isLocal: allowsStaleLocalReads, in: database)
        gateway.service.execute(page) { [self] in handleScanPage($0) }
    }

    private func handleScanPage(_ reply: ServiceReply) {
        switch reply {
        case .failed(let failure): completion(.error(failure.errorText))
        case .outcome(.failed(let failure)): completion(.error(failure.errorText))
        case .outcome(.page(let next, let found)):
            // Remove duplicates if there are several shards. They are scanned one after another, so a key that moves between them during
            // the scan can be found twice.
            matchedKeys += (gateway.service.shardCount == 1 ? found : found.filter { seenKeys.insert($0).inserted }).map { .bulk($0) }
            estimatedReplyBytes += found.reduce(0) { $0 + $1.count + 16 }
            if matchedKeys.count > gateway.limits.keysCommandResultsMax || estimatedReplyBytes > gateway.limits.keysCommandReplyBytesMax {
                completion(
                    .error(
                        "ERR more than \(gateway.limits.keysCommandResultsMax) keys or \(gateway.limits.keysCommandReplyBytesMax) bytes: use SCAN"
                    ))
            } else if next == 0 || !isReplyStillWanted() {
                completion(.array(matchedKeys))
            } else {
                gateway.eventLoop.assumeIsolated().execute { [self] in readPage(from: next) }
            }
        case .outcome: completion(.error("ERR the outcome is not of the command's kind"))
        }
    }
}
