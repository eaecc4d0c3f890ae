import ArgumentParser
import DecreeClusterFile

/// Parses the benchmarks' time options. A time is written as in the cluster file, or as a plain number in the option's own unit.
package enum TimeOption {
    /// The upper limit for a time. `Clock` adds several such times, and counts their nanoseconds in 64 bits.
    private static let daysMax: Double = 36_500

    package static func seconds(_ text: String) throws -> Double { try time(text, in: .seconds) }

    static func milliseconds(_ text: String) throws -> Double { try time(text, in: .milliseconds) }

    private static func time(_ text: String, in unit: Quantity.TimeUnit) throws -> Double {
        let nanoseconds = Double(unit.rawValue)
        guard let count = Double(text) ?? Quantity.time(text, in: .microseconds).map({ Double($0) * 1000 / nanoseconds }), count >= 0 else {
            throw ValidationError("write a time, such as 200ms, 1.5s or 10m")
        }
        guard count * nanoseconds <= daysMax * Double(Quantity.TimeUnit.days.rawValue) else {
            throw ValidationError("write at most \(Int(daysMax))d")
        }
        return count
    }
}
