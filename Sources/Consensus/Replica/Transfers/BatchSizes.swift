import DecreePaxos

/// How many bytes, keys and elements one step of a transfer copies.
struct BatchSizes {
    /// A collection with fewer elements is copied whole, and again after each change.
    private static let firstElementsMax: Int = 256

    var step: StepSize { didSet { elements.max = step.elementCount } }
    private(set) var keys = BatchSize(count: 16, max: 512)
    private(set) var elements: BatchSize
    /// How many elements of a new collection are read along with its key.
    let firstElementCount: Int

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        step = StepSize(limits, electionTimeout: electionTimeout)
        firstElementCount = min(limits.movedElementsMax, Self.firstElementsMax)
        elements = BatchSize(count: firstElementCount, max: limits.movedElementsMax)
    }

    var byteCount: Int { step.byteCount }

    mutating func didRead(keyCount: Int, byteCount: Int) { keys.adapt(to: keyCount, of: byteCount, bytesPerBatch: step.byteCount) }

    mutating func didRead(elementCount: Int, byteCount: Int) {
        elements.adapt(to: elementCount, of: byteCount, bytesPerBatch: step.byteCount)
    }
}
