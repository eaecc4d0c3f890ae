import DecreePaxos

/// How many bytes, keys and elements one step of a transfer copies.
struct BatchSizes {
    /// A collection with fewer elements is copied whole, and again after each change.
    private static let firstElementsMax: Int = 256

    var stepSize: StepSize { didSet { elementBatch.max = stepSize.elementCount } }
    private(set) var keyBatch = BatchSize(count: 16, max: 512)
    private(set) var elementBatch: BatchSize
    /// How many elements of a new collection are read along with its key.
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
