import DecreeRows
import Testing

/// The numbers in a collection's row are converted eight digits at a time.
@Suite struct NumberTextTests {
    @Test func numbersOfEveryLengthRoundTripAsDecimalText() {
        let groups: [UInt64] = (0..<10_000).map { 100_000_000 + $0 * 10_001 }
        let numbers = groups + (0..<64).flatMap { [UInt64.max >> $0, 1 << $0] } + [0, 99_999_999, 10_000_000_000_000_000]
        let text = [UInt8](numbers.map(String.init).joined(separator: " ").utf8)
        #expect([UInt8](numbers: numbers) == text)
        #expect([UInt64](text: text) == numbers)
    }

    @Test(arguments: 0..<8) func parserAcceptsOnlyDigitsAndSpaces(position: Int) {
        let accepted = (0...UInt8.max).filter { byte in
            var text = [UInt8]("99999999".utf8)
            text[position] = byte
            return [UInt64](text: text) != nil
        }
        #expect(accepted == [UInt8](" 0123456789".utf8))
    }
}
