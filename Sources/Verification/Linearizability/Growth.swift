/// Prunes the search for an append-only history: the state must be a prefix of whatever is read later. Without this, the search would place
/// calls of unknown outcome in every order, and find a wrong order only at the next read.
struct Growth<M: Model> {
    private let model: M
    /// For each return: the shortest state needed by any call that begins after it.
    private let nextNeeded: [M.State?]

    /// Nil if the history is not append-only.
    init?(_ model: M, _ timeline: Timeline<M>) {
        guard timeline.operations.allSatisfy({ model.onlyAdds($0.input) }) else { return nil }
        self.model = model
        var needed = [M.State?](repeating: nil, count: timeline.returns.count)
        for moment in timeline.returns {
            let call = timeline.operations[moment.operation]
            let begin = timeline.spans[moment.operation].lowerBound
            guard begin > 0, let state = model.needed(call.input, call.output) else { continue }
            if needed[begin - 1].map({ model.canGrow(state, into: $0) }) ?? true { needed[begin - 1] = state }
        }
        for frame in needed.indices.dropLast().reversed() {
            guard let later = needed[frame + 1] else { continue }
            if needed[frame].map({ model.canGrow(later, into: $0) }) ?? true { needed[frame] = later }
        }
        nextNeeded = needed
    }

    func allows(_ state: M.State, _ timeline: Timeline<M>, _ position: Search<M>.Position, _ frame: Int) -> Bool {
        if let next = nextNeeded[frame], !model.canGrow(state, into: next) { return false }
        let moment = timeline.returns[frame]
        return allows(state, moment.operation, timeline, position) && moment.open.allSatisfy { allows(state, $0, timeline, position) }
    }

    private func allows(_ state: M.State, _ operation: Int, _ timeline: Timeline<M>, _ position: Search<M>.Position) -> Bool {
        guard !position.placed.contains(timeline.places[operation]) else { return true }
        let call = timeline.operations[operation]
        return model.needed(call.input, call.output).map { model.canGrow(state, into: $0) } ?? true
    }
}
