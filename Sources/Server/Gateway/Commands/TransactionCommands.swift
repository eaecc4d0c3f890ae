import DecreeCommands
import DecreeRESP

enum TransactionCommands {
    private static let commonCommandFlags: [CommandDescription.Flag] = .noscriptLoadingStale + [.fast, .allowBusy]

    static let all: [CommandSpecification] = [
        CommandSpecification(
            "discard", arity: 1, commonCommandFlags, .transactions, since: "2.0.0", "Discards a transaction.", traits: .bypassesMultiQueue
        ) { _, client, _ in
            guard client.transaction != nil else { throw RequestError("ERR DISCARD without MULTI") }
            client.transaction = nil
            client.clearWatchedKeys()
            return .reply(.ok)
        },
        CommandSpecification(
            "exec", arity: 1, [.noscript, .loading, .stale, .skipSlowlog], .transactions, since: "1.2.0", complexity: "O(N)",
            "Carries out the queued commands together, unless a watched key has changed.", traits: .bypassesMultiQueue
        ) { _, client, gateway in
            guard let transaction = client.transaction else { throw RequestError("ERR EXEC without MULTI") }
            client.transaction = nil
            guard !transaction.isAborted else {
                client.clearWatchedKeys()
                throw RequestError("EXECABORT Transaction discarded because of previous errors.")
            }
            // The user's ACL rules may have changed since the commands were queued.
            if !client.skipsACLChecks, let refusal = gateway.checkACLAndLogDenial(of: transaction, from: client) { throw refusal }
            return .executeTransaction(transaction)
        },
        CommandSpecification(
            "multi", arity: 1, commonCommandFlags, .transactions, since: "1.2.0", "Starts a transaction.",
            traits: .bypassesMultiQueue
        ) { _, client, _ in
            guard client.transaction == nil else { throw RequestError("ERR MULTI calls can not be nested") }
            client.transaction = QueuedTransaction(in: client.database)
            return .reply(.ok)
        },
        CommandSpecification(
            "unwatch", arity: 1, commonCommandFlags, .transactions, since: "2.2.0", "Forgets the watched keys."
        ) { _, client, _ in
            client.clearWatchedKeys()
            return .reply(.ok)
        },
        CommandSpecification(
            "watch", arity: -2, commonCommandFlags, keys: .all(.readOnly), .transactions, since: "2.2.0", complexity: "O(N)",
            "Lets the next transaction happen only if these keys have not changed until then.", traits: .bypassesMultiQueue
        ) { arguments, client, gateway in
            guard client.transaction == nil else { throw RequestError("ERR WATCH inside MULTI is not allowed") }
            let keys = try gateway.databaseQualifiedKeys(arguments, 1..<arguments.count, in: client.database)
            // Limit the total size of the watched keys, because `EXEC` puts them all into one Paxos log entry. There each key also carries
            // an 8-byte version.
            let byteCount = keys.reduce(client.watchedKeyBytes) { $0 + $1.count + 8 }
            let bound = 2 * gateway.limits.commandBytesMax
            guard byteCount <= bound else {
                throw RequestError("ERR watched keys of \(byteCount) bytes are over the limit of \(bound): watch fewer keys")
            }
            client.watchedKeyBytes = byteCount
            return .watch(keys)
        },
    ]
}
