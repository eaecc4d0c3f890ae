import DecreeCommands
import DecreeRandomness
import DecreeShardState
import Testing

@Suite struct DecimalTests {
    private func sum(_ value: String, _ amount: String) throws -> Outcome {
        var shard = try Shard()
        try shard.run(.set("a", value))
        return try shard.run(.incrementDecimal(key: bytes("a"), by: bytes(amount)))
    }

    @Test(arguments: [
        ("10.50", "0.1", "10.6"), ("5.0e3", "2.0e2", "5200"), ("0.1", "0.2", "0.3"), ("-1", "0.25", "-0.75"), ("1", "-1.000", "0"),
        ("1000", "-0.00000000000000001", "999.99999999999999999"),
        ("123456789012345678901234567890", "1", "123456789012345678901234567891"),
        ("1e20", "0.5", "100000000000000000000.5"), (".5", "5.", "5.5"), ("+1", "-0", "1"), ("0e99999", "1E+2", "100"),
        ("99.9", ".1", "100"),
    ])
    func sumsAreExact(value: String, amount: String, expected: String) throws {
        #expect(try sum(value, amount) == .value(expected))
        #expect(try sum(amount, value) == .value(expected))
    }

    @Test(arguments: [
        ("0.000000000000000005", "0"), ("0.0000000000000000050001", "0.00000000000000001"), ("0.000000000000000015", "0.00000000000000002"),
        ("0.000000000000000025", "0.00000000000000002"), ("-0.000000000000000009", "-0.00000000000000001"), ("1e-4900", "0"),
        ("0.999999999999999999", "1"), ("-1e-18", "0"),
    ])
    func the18thDecimalIsRoundedToEven(value: String, expected: String) throws {
        #expect(try sum(value, "0") == .value(expected))
    }

    @Test(arguments: [
        "", " 1", "1 ", "x", "-", ".", "1e", "1e+", "e1", "1.2.3", "--1", "nan", "infinit", "1_0", "1e4932", "1e-4951",
        "1e99999999999999999999",
        String(repeating: "0", count: 5_120),
    ])
    func nonNumericTextIsRefused(text: String) throws {
        #expect(try sum(text, "1") == .failed(.notADecimal))
        #expect(try sum("1", text) == .failed(.notADecimal))
    }

    @Test func aSumThatIsNotFiniteIsRefused() throws {
        for infinity in ["inf", "-Infinity", "+INF"] {
            #expect(try sum(infinity, "1") == .failed(.notFinite))
            #expect(try sum("1", infinity) == .failed(.notFinite))
        }
        #expect(try sum("9e4931", "1e4931") == .failed(.notFinite))
    }

    @Test func incrementStartsAtZeroAndRefusesOversizedResult() throws {
        var shard = try Shard()
        #expect(try shard.run(.incrementDecimal(key: bytes("a"), by: bytes("0.5"), resultBytesMax: 3)) == .value("0.5"))
        #expect(try shard.run(.incrementDecimal(key: bytes("a"), by: bytes("0.25"), resultBytesMax: 3)) == .failed(.valueTooLarge))
        #expect(try shard.value("a") == "0.5")
    }

    /// Compares with integers that count in units of 10 to the power of -6.
    @Test(arguments: [1, 2, 3] as [UInt64]) func randomSumsAgreeWithIntegers(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        func text(_ number: Int) -> String {
            let digits = String(repeating: "0", count: 7) + String(number.magnitude)
            return "\(number < 0 ? "-" : "")\(digits.dropLast(6)).\(digits.suffix(6))"
        }
        for _ in 0..<500 {
            let numbers = (0..<2).map { _ in Int.random(in: -(1 << 60)...1 << 60, using: &random) >> Int.random(in: 0..<60, using: &random)
            }
            let expected = try sum(text(numbers[0] + numbers[1]), "0")
            #expect(try sum(text(numbers[0]), text(numbers[1])) == expected, "seed \(seed): \(numbers)")
            let back = try sum(text(numbers[0] + numbers[1]), text(-numbers[1]))
            #expect(try back == sum(text(numbers[0]), "0"), "seed \(seed): \(numbers)")
        }
    }
}
