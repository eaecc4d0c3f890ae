/// Preloads the keys for a scenario of the recovery benchmark, with values that can be verified afterwards.
enum VerifiablePreload {
    private static let stallSecondsMax = 60.0

    /// Writes each key once. Returns the settings for the scenario's load, which overwrites these keys.
    static func run(on cluster: Cluster, keys: Int, options: Recovery, say: @escaping (String) -> Void) throws -> LoadSettings {
        var load = cluster.driver.load(try cluster.driver.keySpace(count: keys, prefixes: cluster.driver.keyPrefixes))
        load.clients = min(options.clients, keys)
        load.valueSize = options.valueSize
        load.interval = 0.1
        load.seed = options.seed
        load.detectsLostWrites = true
        var fill = load.preloadSettings()
        fill.detectsLostWrites = true
        fill.checkedKeys = CheckedKeys(keyCount: load.keys.count, clients: load.clients)
        var stallSeconds = 0.0
        cluster.recordKeys(of: load.keys, count: load.keys.count)
        let outcome = try fill.runPreload(say: say) { [interval = fill.interval] point in
            stallSeconds = point.perSecond > 0 ? 0 : stallSeconds + interval
            return cluster.hasEndedNode || stallSeconds >= stallSecondsMax
        }
        guard stallSeconds < stallSecondsMax else {
            throw BenchFailure(
                "the fill stalled after \(Text.number(outcome.completed)) keys (\(Text.errors(outcome.result.errors))): try fewer")
        }
        load.checkedKeys = outcome.checkedKeys
        load.timeout = options.timeout
        try cluster.waitUntilWritable()
        return load
    }
}
