import Paxos
import Sharding

/// Reads fields whose values have a special form.
extension YAMLFields {
    mutating func optionalAddress(_ field: String) throws(ConfigurationProblem) -> Address? {
        guard let text = try optionalText(field) else { return nil }
        do { return try Address(text: text) } catch { throw problem(field, "\(error)") }
    }

    /// An address without a port.
    mutating func optionalHost(_ field: String) throws(ConfigurationProblem) -> String? {
        guard let text = try optionalText(field) else { return nil }
        guard let host = ClusterFile.host(text) else {
            throw problem(field, "'\(text)' is no address without a port, as in 0.0.0.0: the ports are those of peer and client")
        }
        return host
    }

    mutating func address(_ field: String) throws(ConfigurationProblem) -> Address {
        guard let address = try optionalAddress(field) else { throw missing(field) }
        return address
    }

    mutating func choice<Choice: RawRepresentable & CaseIterable>(
        _ field: String, of type: Choice.Type
    ) throws(ConfigurationProblem) -> Choice? where Choice.RawValue == String {
        guard let text = try optionalText(field) else { return nil }
        guard let choice = Choice(rawValue: text) else {
            let choices = Choice.allCases.map(\.rawValue).joined(separator: " or ")
            throw problem(field, "'\(text)' is not known: write \(choices)")
        }
        return choice
    }

    mutating func number(_ field: String, within limits: ClosedRange<Int>) throws(ConfigurationProblem) -> Int? {
        guard let text = try optionalText(field) else { return nil }
        guard let number = Int(text), limits.contains(number) else {
            throw problem(field, "'\(text)' is no whole number from \(limits.lowerBound) to \(limits.upperBound)")
        }
        return number
    }

    mutating func size(_ field: String, within limits: ClosedRange<Int>) throws(ConfigurationProblem) -> Int? {
        guard let text = try optionalText(field) else { return nil }
        guard let size = SizeText.byteCount(text), limits.contains(size) else {
            throw problem(
                field, "'\(text)' is no size from \(limits.lowerBound) to \(limits.upperBound) bytes, as in 2048 or 2KiB")
        }
        return size
    }

    mutating func span(_ field: String, within limits: ClosedRange<TimeSpan>) throws(ConfigurationProblem) -> TimeSpan? {
        guard let text = try optionalText(field) else { return nil }
        guard let span = TimeSpan(text: text), limits.contains(span) else {
            let shortest = Int64(limits.lowerBound.milliseconds)
            throw problem(
                field, "'\(text)' is no time from \(shortest)ms to \(Int64(limits.upperBound.milliseconds) / 1000)s, as in 300ms or 5s")
        }
        return span
    }
}

extension TimeSpan {
    /// A whole number with a unit: `300ms`, `5s`, `2m`.
    init?(text: String) {
        let units: [(suffix: String, milliseconds: Int64)] = [("ms", 1), ("s", 1000), ("m", 60_000)]
        guard let unit = units.first(where: { text.hasSuffix($0.suffix) }), let count = Int64(text.dropLast(unit.suffix.count)),
            0...1_000_000 ~= count
        else { return nil }
        self = .milliseconds(count * unit.milliseconds)
    }
}
