import DecreeRows

/// Which clients track which keys. It is indexed both ways, so that a client's entries can be removed without a scan when it disconnects.
struct KeyReaders {
    private(set) var byKey: [Key: Set<UInt64>] = [:]
    private var byClient: [UInt64: Set<Key>] = [:]

    /// How many pairs of a client and a key there are.
    var pairCount: Int { byClient.values.reduce(0) { $0 + $1.count } }

    mutating func add(_ client: UInt64, to key: Key) {
        if byKey[key, default: []].insert(client).inserted { byClient[client, default: []].insert(key) }
    }

    mutating func remove(_ client: UInt64, from key: Key) {
        byClient[client]?.remove(key)
        byKey[key]?.remove(client)
        if byKey[key]?.isEmpty == true { byKey[key] = nil }
    }

    mutating func remove(_ client: UInt64) {
        for key in byClient.removeValue(forKey: client) ?? [] { remove(client, from: key) }
    }

    /// Stops tracking the key for all clients, and returns the clients that tracked it.
    mutating func removeAll(of key: Key) -> Set<UInt64> {
        let clients: Set<UInt64> = byKey.removeValue(forKey: key) ?? []
        for client in clients { byClient[client]?.remove(key) }
        return clients
    }
}
