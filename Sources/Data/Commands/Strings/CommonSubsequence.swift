/// The longest common subsequence of two values, for `LCS`.
///
/// Whether a byte of the other value makes the subsequence longer takes one bit. So a row of the usual table is computed 64 cells at a
/// time: Crochemore and others, "A fast and practical bit-vector algorithm for the longest common subsequence problem" (2001).
struct CommonSubsequence {
    /// Cells of the table: Redis's limit, which has four bytes for each cell and 512 MiB.
    static let cellsMax: Int = 128 << 20

    /// A part that both values have in common, without a gap.
    struct Match: Hashable {
        var one: ClosedRange<Int>
        var other: ClosedRange<Int>
    }

    private let one: [UInt8]
    private let other: [UInt8]
    private let wordCount: Int
    /// A row for each byte of `one`. A bit is 0 if the subsequence with the other value's bytes up to there is longer than the one without the
    /// last of them.
    private let rows: [UInt64]
    let length: Int

    /// Nil if the values are too long to be compared.
    init?(_ one: [UInt8], _ other: [UInt8]) {
        guard (one.count + 1) * (other.count + 1) <= Self.cellsMax else { return nil }
        self.one = one
        self.other = other
        let wordCount = (other.count + 63) / 64
        self.wordCount = wordCount
        let positions = Self.positions(of: one, in: other, wordCount: wordCount)
        var row = [UInt64](repeating: .max, count: wordCount)
        var rows: [UInt64] = []
        rows.reserveCapacity(one.count * wordCount)
        for byte in one {
            let first = positions.first[Int(byte)]
            var carry: UInt64 = 0
            for index in 0..<wordCount {
                let word = row[index]
                let matches = word & positions.words[first + index]
                let (half, overflow) = word.addingReportingOverflow(matches)
                let (sum, secondOverflow) = half.addingReportingOverflow(carry)
                carry = overflow || secondOverflow ? 1 : 0
                row[index] = sum | (word & ~matches)
            }
            rows.append(contentsOf: row)
        }
        self.rows = rows
        // The bits after the last position stay 1, since no byte matches there.
        length = row.reduce(0) { $0 + (~$1).nonzeroBitCount }
    }

    /// For each byte that occurs in `one`: a bit for each position where `other` has it. `first` says where the byte's words begin.
    private static func positions(of one: [UInt8], in other: [UInt8], wordCount: Int) -> (first: [Int], words: [UInt64]) {
        var first = [Int](repeating: -1, count: 256)
        var count = 0
        for byte in one where first[Int(byte)] < 0 {
            first[Int(byte)] = count * wordCount
            count += 1
        }
        var words = [UInt64](repeating: 0, count: count * wordCount)
        for (position, byte) in other.enumerated() where first[Int(byte)] >= 0 {
            words[first[Int(byte)] + position / 64] |= 1 << UInt64(position % 64)
        }
        return (first, words)
    }

    /// From the last to the first, as Redis returns them.
    var matches: [Match] {
        var matches: [Match] = []
        var i = one.count - 1
        var j = other.count - 1
        while i >= 0, j >= 0 {
            if one[i] == other[j] {
                if let last = matches.last, last.one.lowerBound == i + 1, last.other.lowerBound == j + 1 {
                    matches[matches.count - 1] = Match(one: i...last.one.upperBound, other: j...last.other.upperBound)
                } else {
                    matches.append(Match(one: i...i, other: j...j))
                }
                i -= 1
                j -= 1
            } else if rows[i * wordCount + j / 64] >> UInt64(j % 64) & 1 == 0 {
                i -= 1
            } else {
                j -= 1
            }
        }
        return matches
    }

    var text: [UInt8] { matches.reversed().flatMap { one[$0.one] } }
}
