package struct LoadSettings: Sendable {
    package enum WireProtocol: Sendable {
        case redis
        case etcd
    }

    package var wireProtocol: WireProtocol = .redis
    /// Clients are distributed round-robin over the endpoints. A client whose connection fails continues with the next endpoint.
    package var endpoints: [Endpoint]
    /// Tracks the current primary. If set, all clients send to that primary.
    var primary: PrimaryWatch?
    package var clients = 64
    /// The maximum number of pending operations per client.
    package var pipeline = 1
    /// Operations per second, however fast the server is (an open loop). If nil, each client sends its next operation after a reply (a
    /// closed loop).
    package var rate: Double?
    package var keys: KeySpace
    package var valueSize = 256
    package var mix: Mix = .set
    /// A command to send instead of SET and GET. `mix` still decides whether each operation counts as a read or a write.
    package var command: CommandTemplate?
    /// Whether a SET must be answered with OK, and a GET with a value of `valueSize` bytes. Replies to `command` are always checked.
    package var checksReplies: Bool = false
    /// Whether a client sends its whole pipeline as a batch, and then waits for all replies. It waits for replicas once per batch.
    package var isBatched: Bool = false
    package var isReadOnly = false
    /// The number of replicas that each write waits for.
    package var waitFor = 0
    /// Whether a write waits for replicas with `WAITAOF` instead of `WAIT`.
    package var waitsForSync: Bool = false
    /// The length of the warm-up, in seconds. Its operations are not measured.
    package var warmUp = 1.0
    package var seconds = 10.0
    /// How long an operation may take before it fails, in seconds.
    package var timeout = 10.0
    /// The time that each point of the plots covers, in seconds.
    package var interval = 1.0
    /// Whether the load writes so that lost writes can be detected: each key has one client, which writes ascending numbers to it.
    package var detectsLostWrites = false
    /// For a load with `detectsLostWrites`, the range of values that each key may hold at the start. Nil if the keys are new.
    var checkedKeys: CheckedKeys?
    /// Whether the load visits each key once, in order.
    package var visitsEachKeyOnce = false
    /// How many keys each command writes when preloading. With more than one, the load uses MSET, and can't detect lost writes.
    package var keysPerWrite = 1
    /// How long a client pauses after an error, in seconds.
    package var pause = 0.02
    /// Whether the load waits for pending operations at its end.
    package var waitsForPendingAtEnd = true
    package var seed: UInt64 = 1

    package init(endpoints: [Endpoint], keys: KeySpace) {
        self.endpoints = endpoints
        self.keys = keys
    }

    package func validated() throws(BenchFailure) -> LoadSettings {
        try require(!endpoints.isEmpty, "there must be an endpoint")
        try require((1...10_000).contains(clients), "clients: 1 to 10000")
        try require((1...10_000).contains(pipeline), "pipeline: 1 to 10000")
        try require(valueSize >= (detectsLostWrites ? 20 : 0) && valueSize <= 512 << 20, "value-size: at most 512 MiB")
        try require(rate.map { $0 > 0 && $0 <= 1e7 } ?? true, "rate: above 0, at most ten million a second")
        try require(seconds > 0 && warmUp >= 0 && timeout > 0, "seconds and timeout: above 0")
        try require(wireProtocol == .redis || pipeline == 1, "etcd's gateway takes one request at a time on a connection")
        try require(
            !detectsLostWrites || visitsEachKeyOnce || (pipeline == 1 && keys.count >= clients),
            "a checked load has one write in flight per client")
        try require(wireProtocol == .redis || command == nil, "etcd's gateway takes no Redis commands")
        try require(!isBatched || (rate == nil && !mix.isReadModifyWrite), "batches need a closed loop without read-modify-writes")
        return self
    }

    /// Returns the settings for a *fill*: a load that writes each key once, or with a reading `mix` reads each key once.
    package func preloadSettings(mix: Mix = .set, valueSize: Int? = nil) -> LoadSettings {
        var settings = self
        settings.visitsEachKeyOnce = true
        settings.mix = mix
        settings.valueSize = valueSize ?? self.valueSize
        settings.isReadOnly = false
        settings.waitFor = 0
        settings.rate = nil
        // Both protocols get the same number of pending operations. etcd has no pipelining, so it needs more clients.
        settings.clients = min(wireProtocol == .redis ? 16 : 256, keys.count)
        settings.pipeline = wireProtocol == .redis ? max(1, min(16, 65_536 / max(1, settings.valueSize))) : 1
        settings.detectsLostWrites = false
        settings.warmUp = 0
        settings.seconds = 86_400
        settings.interval = 5
        return settings
    }

    var dialect: Dialect {
        switch wireProtocol {
        case .redis: .redis(RedisDialect(isReadOnly: isReadOnly, login: endpoints.first?.login))
        case .etcd: .etcd(EtcdDialect(endpoints[0].description))
        }
    }
}
