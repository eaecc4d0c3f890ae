import NIOCore

/// The clients' network traffic in KiB per second, averaged between two calls of `INFO`. Computing it only then costs ordinary requests
/// nothing.
struct TrafficRate {
    private static let samplingIntervalMin: TimeAmount = .seconds(1)

    private(set) var inputKiBPerSecond: Double = 0
    private(set) var outputKiBPerSecond: Double = 0
    private var countersAtLastSample = GatewayCounters()
    private var uptimeAtLastSample: TimeAmount = .zero

    mutating func update(_ counters: GatewayCounters, uptime: TimeAmount) {
        let interval = uptime - uptimeAtLastSample
        guard interval >= Self.samplingIntervalMin else { return }
        let seconds = Double(interval.nanoseconds) / 1e9
        // A counter below its earlier value was reset by `CONFIG RESETSTAT`, so all its bytes are new.
        func rate(_ bytes: UInt64, _ earlier: UInt64) -> Double { Double(bytes < earlier ? bytes : bytes - earlier) / 1024 / seconds }
        inputKiBPerSecond = rate(counters.inputBytes, countersAtLastSample.inputBytes)
        outputKiBPerSecond = rate(counters.outputBytes, countersAtLastSample.outputBytes)
        countersAtLastSample = counters
        uptimeAtLastSample = uptime
    }
}
