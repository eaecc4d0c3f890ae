/// The longest common subsequence of two values, for `LCS`.
///
/// Each cell of the usual dynamic programming table is stored as one bit, so a row is computed 64 cells at a time. See Crochemore and
/// others, "A fast and practical bit-vector algorithm for the longest common subsequence problem" (2001).
struct CommonSubsequence {
    /// The maximum number of table cells. It matches Redis's limit of 512 MiB at four bytes per cell.
    static let cellsMax: Int = 128 << 20

    /// A contiguous run that both values have in common.
    struct Match: Hashable {
        var left: ClosedRange<Int>
        var right: ClosedRange<Int>
    }

    private let left: [UInt8]
    private let right: [UInt8]
    private let wordCount: Int
    /// The dynamic programming table, with one row of bits for each byte of `left`. Bit `j` is 0 if including byte `j` of `right` makes the
    /// common subsequence longer.
    private let tableBits: [UInt64]
    let length: Int

    /// Computes the subsequence. Returns nil if the table would exceed `cellsMax`.
    init?(_ left: [UInt8], _ right: [UInt8]) {
        guard (left.count + 1) * (right.count + 1) <= Self.cellsMax else { return nil }
        self.left = left
        self.right = right
        let wordCount = (right.count + 63) / 64
        self.wordCount = wordCount
        let positions = Self.positions(of: left, in: right, wordCount: wordCount)
        var row = [UInt64](repeating: .max, count: wordCount)
        var tableBits: [UInt64] = []
        tableBits.reserveCapacity(left.count * wordCount)
        for byte in left {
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
            tableBits.append(contentsOf: row)
        }
        self.tableBits = tableBits
        // The bits after the last position stay 1, since no byte matches there.
        length = row.reduce(0) { $0 + (~$1).nonzeroBitCount }
    }

    /// Returns, for each byte value in `left`, a bitmap of its positions in `right`. `first[byte]` is the index of that bitmap in `words`.
    private static func positions(of left: [UInt8], in right: [UInt8], wordCount: Int) -> (first: [Int], words: [UInt64]) {
        var first = [Int](repeating: -1, count: 256)
        var count = 0
        for byte in left where first[Int(byte)] < 0 {
            first[Int(byte)] = count * wordCount
            count += 1
        }
        var words = [UInt64](repeating: 0, count: count * wordCount)
        for (position, byte) in right.enumerated() where first[Int(byte)] >= 0 {
            words[first[Int(byte)] + position / 64] |= 1 << UInt64(position % 64)
        }
        return (first, words)
    }

    /// The common runs from last to first, as Redis returns them.
    var matches: [Match] {
        var matches: [Match] = []
        var i = left.count - 1
        var j = right.count - 1
        while i >= 0, j >= 0 {
            if left[i] == right[j] {
                if let last = matches.last, last.left.lowerBound == i + 1, last.right.lowerBound == j + 1 {
                    matches[matches.count - 1] = Match(left: i...last.left.upperBound, right: j...last.right.upperBound)
                } else {
                    matches.append(Match(left: i...i, right: j...j))
                }
                i -= 1
                j -= 1
            } else if tableBits[i * wordCount + j / 64] >> UInt64(j % 64) & 1 == 0 {
                i -= 1
            } else {
                j -= 1
            }
        }
        return matches
    }

    var text: [UInt8] { matches.reversed().flatMap { left[$0.left] } }
}
