/// Records which calls need each state, and which calls can produce it.
struct Dependencies<M: Model> {
    /// For each state, by its number: the calls of known outcome that need it, and those that may result in it, in the order of their
    /// returns.
    private var needing: [[Int]] = []
    private var leaving: [[Int]] = []
    /// For each state: the calls of unknown outcome that may result in it, as indices into `Timeline.unknowns`.
    private var unknownLeaving: [[Int]] = []
    /// Whether some call of unknown outcome might result in any state (`Effect.depends`).
    private var hasUnknownDepending = false
    /// The last return of a call that might result in any state, or -1.
    private var lastDepending = -1

    init(_ model: M, _ timeline: Timeline<M>, _ states: inout Numbering<M.State>) {
        for (frame, moment) in timeline.returns.enumerated() {
            let call = timeline.operations[moment.operation]
            if let state = model.needed(call.input, call.output) {
                let number = grow(states.number(of: state))
                needing[number].append(moment.operation)
            }
            switch model.effect(call.input, call.output) {
            case .observes: break
            case .leaves(let state):
                let number = grow(states.number(of: state))
                leaving[number].append(moment.operation)
            case .depends: lastDepending = frame
            }
        }
        for (index, operation) in timeline.unknowns.enumerated() {
            switch model.effect(timeline.operations[operation].input, nil) {
            case .observes: break
            case .leaves(let state):
                let number = grow(states.number(of: state))
                unknownLeaving[number].append(index)
            case .depends: hasUnknownDepending = true
            }
        }
    }

    private mutating func grow(_ number: Int32) -> Int {
        while needing.count <= Int(number) {
            needing.append([])
            leaving.append([])
            unknownLeaving.append([])
        }
        return Int(number)
    }

    /// Whether an unplaced call needs `state`, and no remaining call can produce that state again.
    func isLost(_ state: Int32, _ timeline: Timeline<M>, _ position: Search<M>.Position, _ frame: Int) -> Bool {
        let number = Int(state)
        if hasUnknownDepending || lastDepending >= frame || number >= needing.count { return false }
        guard hasUnplaced(needing[number], timeline, position, frame) else { return false }
        if hasUnplaced(leaving[number], timeline, position, frame) { return false }
        return unknownLeaving[number].allSatisfy { position.spent.contains($0) }
    }

    private func hasUnplaced(_ calls: [Int], _ timeline: Timeline<M>, _ position: Search<M>.Position, _ frame: Int) -> Bool {
        for operation in calls.reversed() {
            let span = timeline.spans[operation]
            if span.upperBound < frame { return false }
            if span.lowerBound > frame || !position.placed.contains(timeline.places[operation]) { return true }
        }
        return false
    }
}
