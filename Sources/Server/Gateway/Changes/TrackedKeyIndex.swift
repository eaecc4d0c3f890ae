import DecreeRows

/// Records which clients track which keys, for `CLIENT TRACKING`. It is indexed both ways, so that a client's entries can be removed
/// without a scan when it disconnects.
struct TrackedKeyIndex {
    private(set) var clientsByKey: [Key: Set<UInt64>] = [:]
    private var keysByClient: [UInt64: Set<Key>] = [:]

    /// The number of tracked keys, summed over all clients.
    var clientKeyPairCount: Int { keysByClient.values.reduce(0) { $0 + $1.count } }

    mutating func add(_ client: UInt64, to key: Key) {
        if clientsByKey[key, default: []].insert(client).inserted { keysByClient[client, default: []].insert(key) }
    }

    mutating func remove(_ client: UInt64, from key: Key) {
        keysByClient[client]?.remove(key)
        clientsByKey[key]?.remove(client)
        if clientsByKey[key]?.isEmpty == true { clientsByKey[key] = nil }
    }

    mutating func remove(_ client: UInt64) {
        for key in keysByClient.removeValue(forKey: client) ?? [] { remove(client, from: key) }
    }

    /// Stops tracking the key for all clients, and returns the clients that tracked it.
    mutating func removeAllClients(of key: Key) -> Set<UInt64> {
        let clients = clientsByKey.removeValue(forKey: key) ?? []
        for client in clients { keysByClient[client]?.remove(key) }
        return clients
    }
}
