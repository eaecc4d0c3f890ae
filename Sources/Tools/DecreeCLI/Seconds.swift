import ArgumentParser

/// A span of time with its unit, as in `90s`, `10m`, `24h` or `7d`.
struct Seconds: ExpressibleByArgument {
    let count: Int

    init(count: Int) { self.count = count }

    init?(argument: String) {
        let units: [Character: Int] = ["s": 1, "m": 60, "h": 3600, "d": 86_400]
        guard let unit = argument.last.flatMap({ units[$0] }), let number = Int(argument.dropLast()), 1...1_000_000 ~= number else {
            return nil
        }
        count = number * unit
    }
}
