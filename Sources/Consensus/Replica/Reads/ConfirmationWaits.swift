/// The pipelines whose first read has its result, and waits for its `ReadConfirmation`.
final class ConfirmationWaits {
    private let timing: any TimingPort
    private var pipelines: [ObjectIdentifier: [ReadPipeline]] = [:]
    private var settledPipelines: [ReadPipeline] = []

    init(_ timing: any TimingPort) { self.timing = timing }

    var hasSettledPipelines: Bool { !settledPipelines.isEmpty }

    func add(_ pipeline: ReadPipeline, awaiting confirmation: ReadConfirmation) {
        guard !exchange(&pipeline.awaitsConfirmation, with: true) else { return }
        let id = ObjectIdentifier(confirmation)
        if pipelines[id] == nil { confirmation.whenSettled { [weak self] in self?.settle(id) } }
        pipelines[id, default: []].append(pipeline)
    }

    private func settle(_ id: ObjectIdentifier) {
        settledPipelines += pipelines.removeValue(forKey: id) ?? []
        timing.scheduleEndOfIteration()
    }

    /// Removes and returns the pipelines whose confirmation has come or has failed.
    func takeSettledPipelines() -> [ReadPipeline] {
        for pipeline in settledPipelines { pipeline.awaitsConfirmation = false }
        return exchange(&settledPipelines, with: [])
    }
}
