/// Converts eight decimal digits at a time, as the bytes of one word with the first digit in the lowest byte. Speed matters: a list's row
/// has about 60 digits, which each command parses and formats.
enum EightDigits {
    private static let asciiZeros: UInt64 = 0x3030_3030_3030_3030

    /// Parses the eight bytes at `offset`. Returns nil unless all of them are digits.
    static func number(in text: UnsafeRawBufferPointer, at offset: Int) -> UInt64? {
        guard offset &+ 8 <= text.count else { return nil }
        let digits = UInt64(littleEndian: text.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) ^ asciiZeros
        guard (digits | (digits &+ 0x0606_0606_0606_0606)) & 0xF0F0_F0F0_F0F0_F0F0 == 0 else { return nil }
        let pairs = (digits &* 10 &+ digits >> 8) & 0x00FF_00FF_00FF_00FF
        let halves = (pairs &* 100 &+ pairs >> 16) & 0x0000_FFFF_0000_FFFF
        return (halves &* 10_000 &+ halves >> 32) & 0xFFFF_FFFF
    }

    /// Formats a number below 100 million. One multiplication and shift divide all lanes of the word, first by 100 and then by 10.
    static func text(of number: UInt64) -> UInt64 {
        let halves = number / 10_000 | (number % 10_000) << 32
        let hundreds = (halves &* 10_486) >> 20 & 0x0000_007F_0000_007F
        let pairs = hundreds | (halves &- hundreds &* 100) << 16
        let tens = (pairs &* 103) >> 10 & 0x000F_000F_000F_000F
        return tens | (pairs &- tens &* 10) << 8 | asciiZeros
    }
}
