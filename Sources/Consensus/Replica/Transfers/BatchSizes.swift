import DecreePaxos

/// How many bytes, keys and elements a split or merge copies in one step, which is one read here and one write to the receiving shard.
struct BatchSizes {
    /// A collection with fewer elements than this is copied whole along with its key, and whole again after each change.
    private static let firstElementsMax: Int = 256

    var stepSize: StepSize { didSet { elementBatch.max = stepSize.elementCount } }
    private(set) var keyBatch = BatchSize(count: 16, max: 512)
    private(set) var elementBatch: BatchSize
    /// How many elements are read along with the key of a collection that the receiver does not have yet.
    let firstElementCount: Int

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        stepSize = StepSize(limits, electionTimeout: electionTimeout)
        firstElementCount = min(limits.movedElementsMax, Self.firstElementsMax)
        elementBatch = BatchSize(count: firstElementCount, max: limits.movedElementsMax)
    }

    var byteCount: Int { stepSize.byteCount }

    mutating func didRead(keyCount: Int, byteCount: Int) { keyBatch.adapt(to: keyCount, of: byteCount, bytesPerBatch: stepSize.byteCount) }

    mutating func didRead(elementCount: Int, byteCount: Int) {
        elementBatch.adapt(to: elementCount, of: byteCount, bytesPerBatch: stepSize.byteCount)
    }
}
