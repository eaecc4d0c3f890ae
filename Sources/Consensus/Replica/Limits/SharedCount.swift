/// Counts the replicas of an event loop that are in some state. Each holds a `Place`, and so can't stay in the count after its end.
package final class SharedCount {
    package final class Place {
        private let count: SharedCount

        fileprivate init(in count: SharedCount) {
            self.count = count
            count.value += 1
        }

        deinit { count.value -= 1 }
    }

    private(set) var value = 0

    package func takePlace() -> Place { Place(in: self) }

    /// Takes or gives back a place, as needed.
    func update(_ place: inout Place?, isCounted: Bool) {
        if isCounted != (place != nil) { place = isCounted ? takePlace() : nil }
    }
}
