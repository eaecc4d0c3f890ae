/// Writes each key once, before a scenario of the recovery benchmark begins.
enum CheckedFill {
    private static let progressSeconds = 10.0
    private static let stallSecondsMax = 60.0

    /// Returns the clients' load, which continues with these keys.
    static func run(on cluster: Cluster, keys: Int, options: Recovery, say: @escaping (String) -> Void) throws -> LoadSettings {
        var load = cluster.driver.load(try KeySpace(count: keys))
        load.clients = min(options.clients, keys)
        load.valueSize = options.valueSize
        load.interval = 0.1
        load.seed = options.seed
        load.isChecked = true
        var fill = load.filling()
        fill.isChecked = true
        fill.checkedKeys = CheckedKeys(keyCount: keys, clients: load.clients)
        fill.interval = progressSeconds
        let control = LoadControl()
        var stallSeconds = 0.0
        let outcome = try LoadLoop(fill, control: control) { point in
            say("\(Text.number(control.completedCount)) of \(Text.number(keys)) keys are written")
            stallSeconds = point.perSecond > 0 ? 0 : stallSeconds + progressSeconds
            if cluster.hasEndedNode || stallSeconds >= stallSecondsMax { control.stop() }
        }.run()
        guard stallSeconds < stallSecondsMax else {
            throw BenchFailure("it takes only \(Text.number(outcome.completed)) keys (\(Text.errors(outcome.result.errors))): try fewer")
        }
        load.checkedKeys = outcome.checkedKeys
        load.timeout = options.timeout
        try cluster.waitUntilWritable()
        return load
    }
}
