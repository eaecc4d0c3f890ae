import DecreeRandomness
import Glibc

/// Zipf-distributed numbers below `count`: a few of them are drawn very often. This is YCSB's method (Gray et al., "Quickly generating
/// billion-record synthetic databases", 1994), with YCSB's skew of 0.99.
struct Zipfian: Sendable {
    private static let skew = 0.99
    /// Scatters the popular ranks over the keys. It is a prime above any key count, so each rank maps to a different key.
    private static let scatterPrime = 2_305_843_009_213_693_951

    let count: Int
    private let alpha: Double
    private let eta: Double
    private let zeta: Double

    init(count: Int) {
        self.count = count
        var sum = 0.0
        for rank in 1...count { sum += pow(Double(rank), -Self.skew) }
        zeta = sum
        alpha = 1 / (1 - Self.skew)
        let zetaOfTwo = 1 + pow(2, -Self.skew)
        eta = (1 - pow(2 / Double(count), 1 - Self.skew)) / (1 - zetaOfTwo / sum)
    }

    func draw(_ random: inout SplitMix64) -> Int {
        let (high, low) = rank(random.fraction()).multipliedFullWidth(by: Self.scatterPrime)
        return count.dividingFullWidth((high, low)).remainder
    }

    /// Maps a uniform `fraction` to a popularity rank. The most popular number has rank 0.
    func rank(_ fraction: Double) -> Int {
        let share = fraction * zeta
        if share < 1 { return 0 }
        if share < 1 + pow(0.5, Self.skew) { return min(1, count - 1) }
        return min(count - 1, Int(Double(count) * pow(eta * fraction - eta + 1, alpha)))
    }
}
