extension Array {
    /// A binary search for the first element that satisfies `isInSecondPart`. All later ones have to satisfy it too.
    package func partitioningIndex(where isInSecondPart: (Element) -> Bool) -> Int {
        var range = indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = isInSecondPart(self[middle]) ? range.lowerBound..<middle : middle + 1..<range.upperBound
        }
        return range.lowerBound
    }
}
