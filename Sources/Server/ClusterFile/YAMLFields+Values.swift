import DecreePaxos
import DecreeSharding

extension YAMLFields {
    mutating func optionalAddress(_ field: String) throws(ConfigurationProblem) -> Address? {
        guard let text = try optionalText(field) else { return nil }
        do { return try Address(text: text) } catch { throw problem(field, "\(error)") }
    }

    /// An address without a port.
    mutating func optionalHost(_ field: String) throws(ConfigurationProblem) -> String? {
        guard let text = try optionalText(field) else { return nil }
        guard let host = ClusterFile.host(text) else {
            throw problem(field, "'\(text)' is not an address without a port, as in 0.0.0.0: the ports are those of peer and client")
        }
        return host
    }

    mutating func address(_ field: String) throws(ConfigurationProblem) -> Address {
        guard let address = try optionalAddress(field) else { throw missingFieldProblem(field) }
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
        guard let size = Quantity.byteCount(text) else { throw problem(field, "'\(text)' is no size: write one as 2048, 2KiB or 1.5Gi") }
        guard limits.contains(size) else {
            throw problem(field, "'\(text)' is out of range: write \(limits.lowerBound) to \(limits.upperBound) bytes")
        }
        return size
    }

    mutating func duration(_ field: String, withinMilliseconds limits: ClosedRange<Int>) throws(ConfigurationProblem) -> TimeSpan? {
        guard let text = try optionalText(field) else { return nil }
        guard let count = Quantity.time(text, in: .milliseconds) else {
            throw problem(field, "'\(text)' is no time: write one with its unit, as 300ms, 1.5s or 10 min")
        }
        guard limits.contains(count) else {
            throw problem(field, "'\(text)' is out of range: write \(limits.lowerBound)ms to \(limits.upperBound / 1000)s")
        }
        return .milliseconds(Int64(count))
    }
}
