import DecreePaxos

/// How many bytes, keys and elements a split or merge copies in one step, which is one read here and one write to the receiving shard.
struct TransferBatchSizes {
    /// A collection with fewer elements than this is copied whole along with its key, and whole again after each change.
    private static let elementsInFirstReadMax: Int = 256

    var stepSize: TransferStepSize { didSet { elementsPerStep.itemsPerBatchMax = stepSize.elementCount } }
    private(set) var keysPerStep = AdaptiveBatchSize(itemsPerBatch: 16, itemsPerBatchMax: 512)
    private(set) var elementsPerStep: AdaptiveBatchSize
    /// How many elements are read along with the key of a collection that the receiver does not have yet.
    let elementsInFirstRead: Int

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        stepSize = TransferStepSize(limits, electionTimeout: electionTimeout)
        elementsInFirstRead = min(limits.keyMoveElementsPerReadMax, Self.elementsInFirstReadMax)
        elementsPerStep = AdaptiveBatchSize(itemsPerBatch: elementsInFirstRead, itemsPerBatchMax: limits.keyMoveElementsPerReadMax)
    }

    var bytesPerStep: Int { stepSize.byteCount }

    mutating func adaptToRead(keyCount: Int, byteCount: Int) {
        keysPerStep.adapt(to: keyCount, of: byteCount, bytesPerBatch: stepSize.byteCount)
    }

    mutating func adaptToRead(elementCount: Int, byteCount: Int) {
        elementsPerStep.adapt(to: elementCount, of: byteCount, bytesPerBatch: stepSize.byteCount)
    }
}
