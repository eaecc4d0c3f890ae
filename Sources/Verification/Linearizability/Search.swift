/// The depth-first search for an order in which every call fits.
///
/// The search visits the calls' returns in time order. To *place* a call is to append it to the order. To *spend* a call of unknown outcome
/// is to let it take effect. A *position* holds the decisions so far: the state, the placed open calls, and the spent calls. At a return
/// the search places open calls, fewest first, until the returning call is placed. Then it goes to the next return.
///
/// The search prunes these positions and orders, without missing a solution:
/// - **Seen positions** (Lowe 2017): what can follow depends on the position alone.
/// - **Dominated positions**: two positions may differ only in the unknown calls that they have spent. If the spent calls of A are a subset
///   of those of B, then A can do all that B can, because a call of unknown outcome need never take effect.
/// - **Eager observers**: a call that never changes the state is placed as soon as it fits. Any valid order that places it later stays
///   valid with the call moved here: the call is already open, and it does not affect the calls in between.
/// - **Lost states**: some later call may need a state (`Model.needed`). The search must not leave that state when no remaining call could
///   bring it back. Where every value is written once, this decides most orders immediately (Gibbons & Korach 1997).
/// - **Growth**: if calls only append to the state, the state must be a prefix of every value that is read later.
/// - **Twins**: unknown calls with equal inputs are interchangeable, so the earliest is spent first.
/// - **Pointless unknowns**: an unknown call right before a blind write leaves no trace, and the search tries the same order without it
///   anyway. So it never keeps an unknown write of a value that no call observed.
/// - **Unread writes**: where calls only overwrite or read the state, a write whose value no call reads is placed right before the next
///   other write. It leaves no trace there, and no read could have followed it elsewhere.
struct Search<M: Model> {
    private let model: M
    private let timeline: Timeline<M>
    private let stepsMax: Int

    private var states = Numbering<M.State>()
    private let dependencies: Dependencies<M>
    private let growth: Growth<M>?
    private let onlyObserves: [Bool]
    private let isUnreadWrite: [Bool]
    private var seen: [Key: [Spent]] = [:]
    private var trail: [Placed] = []
    private var stack: [Frame] = []
    private(set) var steps = 0
    /// The furthest return that was reached, with the trail and the state there.
    private var furthest: (frame: Int, trail: Int32, state: Int32)

    struct Position {
        var state: Int32
        var placed: Bitset
        var spent: Bitset
        /// The last call in the order has an unknown outcome, and no call has observed its effect yet.
        var isUnnoticed: Bool
        /// The index in `trail` of the last call that was placed.
        var trail: Int32
    }

    private struct Key: Hashable {
        let frame: Int32
        let state: Int32
        let placed: Bitset
    }

    private struct Spent {
        let spent: Bitset
        let isUnnoticed: Bool
    }

    /// A placed call, and the index of the one before it. All orders that were tried share one tree.
    private struct Placed {
        let operation: Int32
        let previous: Int32
    }

    /// The search at one return: the positions that are still to be tried, and those that are past the return.
    private struct Frame {
        var waiting: [Position]
        var next = 0
        var passed: [Position] = []
    }

    init(_ model: M, _ operations: [M.Call], stepsMax: Int) {
        self.model = model
        self.stepsMax = stepsMax
        timeline = Timeline(model, operations)
        dependencies = Dependencies(model, timeline, &states)
        growth = Growth(model, timeline)
        onlyObserves = operations.map { model.effect($0.input, $0.output) == .observes }
        isUnreadWrite = Self.unreadWrites(model, operations)
        furthest = (0, -1, 0)
    }

    private static func unreadWrites(_ model: M, _ operations: [M.Call]) -> [Bool] {
        let others = operations.filter { !model.isBlind($0.input) }
        let read = others.compactMap { model.effect($0.input, $0.output) == .observes ? model.needed($0.input, $0.output) : nil }
        let readStates = Set(read)
        return operations.map { call in
            guard read.count == others.count, case .leaves(let state) = model.effect(call.input, call.output) else { return false }
            return !readStates.contains(state)
        }
    }

    mutating func run() -> Verdict<M> {
        let start = Position(
            state: states.number(of: model.initial), placed: Bitset(capacity: timeline.placeCount),
            spent: Bitset(capacity: timeline.unknowns.count), isUnnoticed: false, trail: -1)
        if timeline.returns.isEmpty { return .linearizable(order: []) }
        enter(start)
        while let position = nextPassed() {
            if stack.count == timeline.returns.count { return .linearizable(order: order(upTo: position.trail)) }
            enter(position)
            if steps > stepsMax { return .gaveUp(steps: steps) }
        }
        return steps > stepsMax ? .gaveUp(steps: steps) : .notLinearizable(explanation())
    }

    /// Begins the search at the next return. The returning call may have been placed already.
    private mutating func enter(_ position: Position) {
        let frame = stack.count
        var position = position
        observe(&position, frame)
        if furthest.trail == -1 || frame > furthest.frame { furthest = (frame, position.trail, position.state) }
        stack.append(Frame(waiting: []))
        keep(position, frame)
    }

    /// The next position that is past the return of the top frame. If there is none, it goes back to earlier frames.
    private mutating func nextPassed() -> Position? {
        while let top = stack.indices.last {
            if let position = stack[top].passed.popLast() { return position }
            if stack[top].next < stack[top].waiting.count, steps <= stepsMax {
                let position = stack[top].waiting[stack[top].next]
                stack[top].next += 1
                expand(position, top)
                // `popLast` should first yield the position that places the returning call after the fewest other calls.
                stack[top].passed.reverse()
            } else {
                stack.removeLast()
            }
        }
        return nil
    }

    /// Places each call that can come next after `position`.
    private mutating func expand(_ position: Position, _ frame: Int) {
        let moment = timeline.returns[frame]
        place(moment.operation, after: position, frame)
        for operation in moment.open where !position.placed.contains(timeline.places[operation]) {
            place(operation, after: position, frame)
        }
        for index in 0..<moment.unknownCount where !position.spent.contains(index) {
            let twin = timeline.unknownTwins[index]
            if twin < 0 || position.spent.contains(twin) { spend(index, after: position, frame) }
        }
    }

    private mutating func place(_ operation: Int, after position: Position, _ frame: Int) {
        let call = timeline.operations[operation]
        if position.isUnnoticed && model.isBlind(call.input) { return }
        guard var next = step(operation, call, position, frame) else { return }
        next.placed.insert(timeline.places[operation])
        next.isUnnoticed = false
        if next.state != position.state && dependencies.isLost(position.state, timeline, next, frame) { return }
        if growth?.allows(states[next.state], timeline, next, frame) == false { return }
        observe(&next, frame)
        keep(next, frame)
    }

    private mutating func spend(_ unknown: Int, after position: Position, _ frame: Int) {
        let operation = timeline.unknowns[unknown]
        let call = timeline.operations[operation]
        if position.isUnnoticed && model.isBlind(call.input) { return }
        guard var next = step(operation, call, position, frame), next.state != position.state else { return }
        next.spent.insert(unknown)
        next.isUnnoticed = true
        if dependencies.isLost(position.state, timeline, next, frame) { return }
        if growth?.allows(states[next.state], timeline, next, frame) == false { return }
        observe(&next, frame)
        keep(next, frame)
    }

    private mutating func step(_ operation: Int, _ call: M.Call, _ position: Position, _ frame: Int) -> Position? {
        guard let state = model.step(states[position.state], call.input, call.output) else { return nil }
        var next = position
        if model.isBlind(call.input) {
            let moment = timeline.returns[frame]
            for other in moment.open + [moment.operation] where isUnreadWrite[other] && other != operation {
                guard !next.placed.contains(timeline.places[other]) else { continue }
                next.placed.insert(timeline.places[other])
                next.trail = append(other, after: next.trail)
            }
        }
        next.state = states.number(of: state)
        next.trail = append(operation, after: next.trail)
        return next
    }

    /// Places every open call that fits and only observes.
    private mutating func observe(_ position: inout Position, _ frame: Int) {
        let moment = timeline.returns[frame]
        observe(moment.operation, &position)
        for operation in moment.open { observe(operation, &position) }
    }

    private mutating func observe(_ operation: Int, _ position: inout Position) {
        guard onlyObserves[operation], !position.placed.contains(timeline.places[operation]) else { return }
        let call = timeline.operations[operation]
        guard model.step(states[position.state], call.input, call.output) != nil else { return }
        position.placed.insert(timeline.places[operation])
        position.trail = append(operation, after: position.trail)
        position.isUnnoticed = false
    }

    /// Queues a position, unless an earlier position dominates it.
    private mutating func keep(_ position: Position, _ frame: Int) {
        steps += 1
        let key = Key(frame: Int32(frame), state: position.state, placed: position.placed)
        let isDominated = seen[key]?.contains { earlier in
            earlier.spent.isSubset(of: position.spent) && (!earlier.isUnnoticed || position.isUnnoticed)
        }
        if isDominated == true { return }
        seen[key, default: []].append(Spent(spent: position.spent, isUnnoticed: position.isUnnoticed))

        let place = timeline.places[timeline.returns[frame].operation]
        if position.placed.contains(place) {
            var past = position
            past.placed.remove(place)
            stack[frame].passed.append(past)
        } else {
            stack[frame].waiting.append(position)
        }
    }

    private mutating func append(_ operation: Int, after previous: Int32) -> Int32 {
        trail.append(Placed(operation: Int32(operation), previous: previous))
        return Int32(trail.count - 1)
    }

    private func order(upTo last: Int32) -> [Int] {
        var order: [Int] = []
        var index = last
        while index >= 0 {
            order.append(Int(trail[Int(index)].operation))
            index = trail[Int(index)].previous
        }
        return order.reversed()
    }

    private func explanation() -> Explanation<M> {
        let moment = timeline.returns[furthest.frame]
        let prefix = order(upTo: furthest.trail)
        let placed = Set(prefix)
        let open = (moment.open + timeline.unknowns.prefix(moment.unknownCount)).filter { !placed.contains($0) }
        return Explanation(
            operations: timeline.operations, prefix: prefix, state: states[furthest.state], misfit: moment.operation, open: open)
    }
}
