import ArgumentParser
import DecreeClient
import Foundation
import DecreeClusterFile

/// Parses sizes and times in options. They are written as in the cluster file.
enum OptionValue {
    private static let daysMax: Int = 1_000_000

    static func byteCount(_ text: String) throws -> Int {
        guard let count = Quantity.byteCount(text) else { throw ValidationError("write a size, such as 256, 2KiB or 1.5Mi") }
        return count
    }

    /// Parses a time, and returns its seconds. A number without a unit is in seconds.
    static func seconds(_ text: String) throws -> Int { try time(text, in: .seconds, defaultUnit: .seconds) }

    /// Parses a time that must have a unit, and returns its seconds. There is no default unit, since `--keep 7` may be meant as days.
    static func secondsRequiringUnit(_ text: String) throws -> Int {
        let count = try time(text, in: .seconds, defaultUnit: nil)
        guard count > 0 else { throw ValidationError("write at least 1s") }
        return count
    }

    static func time(_ text: String, in unit: Quantity.TimeUnit, defaultUnit: Quantity.TimeUnit?) throws -> Int {
        guard let count = Quantity.time(text, in: unit, defaultUnit: defaultUnit) else {
            throw ValidationError("write a time with its unit, such as 30ms, 1.5s, 10m, 24h or 7d")
        }
        guard count <= Quantity.TimeUnit.days.rawValue / unit.rawValue * daysMax else { throw ValidationError("write at most \(daysMax)d") }
        return count
    }

    /// Parses a timestamp or an age such as '10m ago'. Returns milliseconds since 1970.
    static func instant(_ text: String, of option: String) throws -> UInt64 {
        let now = UInt64(Date().timeIntervalSince1970 * 1000)
        if let age = TimeText.age(text) { return now - min(age, now) }
        guard let time = TimeText.parse(text) else { throw ValidationError("\(option) \(TimeText.parseErrorMessage(text))") }
        return time
    }
}
