/// Every state of the whole group that was reached, in the order of discovery, each with the state that it was first reached from.
///
/// A state is one number that identifies it exactly (`WorldState`), so two states are never confused.
struct StateSet {
    private(set) var states: [WorldState] = []
    private var parents: [UInt32] = []
    /// A hash table of the states. Most states are reached many times, and one lookup recognises them.
    private var table: [WorldState]

    init() { table = Array(repeating: .none, count: 1 << 16) }

    var count: Int { states.count }

    subscript(index: Int) -> WorldState { states[index] }

    /// Adds the state. Returns false if it is already known.
    mutating func insert(_ state: WorldState, reachedFrom parent: Int) -> Bool {
        let mask = table.count - 1
        var place = state.scattered & mask
        while table[place] != .none {
            if table[place] == state { return false }
            place = (place + 1) & mask
        }
        table[place] = state
        states.append(state)
        parents.append(UInt32(parent))
        if states.count * 10 > table.count * 6 { grow() }
        return true
    }

    /// The indices of the states on the path from the initial state to this one.
    func path(to index: Int) -> [Int] {
        var path = [index]
        while let last = path.last, last > 0 { path.append(Int(parents[last])) }
        return path.reversed()
    }

    private mutating func grow() {
        let count = table.count * 2
        table = []
        table = Array(repeating: .none, count: count)
        for state in states {
            var place = state.scattered & (count - 1)
            while table[place] != .none { place = (place + 1) & (count - 1) }
            table[place] = state
        }
    }
}

/// A state of the whole group: the numbers of the three replicas' states, and the time.
struct WorldState: Equatable {
    static let numberMax = 1 << 20
    /// The marker for an empty entry. No real state has this value, because its time is never reached.
    static let none = WorldState(message: .max)

    private var message: UInt64

    private init(message: UInt64) { self.message = message }

    init(_ numbers: (Int, Int, Int), time: Int) {
        message = UInt64(numbers.0) | UInt64(numbers.1) << 20 | UInt64(numbers.2) << 40 | UInt64(time) << 60
    }

    var time: Int { Int(message >> 60) }

    subscript(node: Int) -> Int {
        get { Int(message >> (20 * UInt64(node))) & (Self.numberMax - 1) }
        set {
            let shift = 20 * UInt64(node)
            message = message & ~(UInt64(Self.numberMax - 1) << shift) | UInt64(newValue) << shift
        }
    }

    func at(time: Int) -> WorldState {
        var state = self
        state.message = message & (1 << 60 - 1) | UInt64(time) << 60
        return state
    }

    var scattered: Int {
        var mixed = message
        mixed ^= mixed >> 31
        mixed = mixed &* 0x9E37_79B9_7F4A_7C15
        mixed ^= mixed >> 29
        mixed = mixed &* 0xD6E8_FEB8_6659_FD93
        return Int(truncatingIfNeeded: (mixed ^ mixed >> 32) & 0x7FFF_FFFF_FFFF_FFFF)
    }
}
