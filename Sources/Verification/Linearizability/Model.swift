/// The sequential specification of one object, against which a concurrent history is checked.
///
/// A model is deterministic: a state and an input give one next state. A call of unknown outcome may also never take effect, but the
/// checker handles that.
package protocol Model: Sendable {
    associatedtype State: Hashable & Sendable
    associatedtype Input: Hashable & Sendable
    associatedtype Output: Hashable & Sendable

    var initial: State { get }

    /// The state after `input`. Nil if the call can't return `output` in `state`. An `output` of nil is unknown, and always fits.
    func step(_ state: State, _ input: Input, _ output: Output?) -> State?

    /// What a call with this output does to the state, *whatever the state is*. `.depends` is always a correct answer, but makes the search
    /// slower.
    func effect(_ input: Input, _ output: Output?) -> Effect<State>

    /// The only state in which the call can return its output, if there is only one. For a read, that is the value that it returned. Nil is
    /// always a correct answer, but makes the search slower.
    func needed(_ input: Input, _ output: Output?) -> State?

    /// Whether the call only observes, or adds to the end of the state. False is always a correct answer, but makes the search slower.
    func onlyAdds(_ input: Input) -> Bool

    /// Whether `later` can come after `state` by calls that only add.
    func canGrow(_ state: State, into later: State) -> Bool

    /// Whether the call is a blind write: neither the next state nor the output depends on the state. The state just before such a call
    /// can't be observed. False is always a correct answer, but makes the search slower.
    func isBlind(_ input: Input) -> Bool
}

/// What a call does to the state, as far as it can be known without the state.
package enum Effect<State: Hashable & Sendable>: Hashable, Sendable {
    /// The call changes nothing: a read, or a compare-and-set that failed.
    case observes
    /// If the call changes the state, this is the new one.
    case leaves(State)
    case depends
}

extension Model {
    package typealias Call = Operation<Input, Output>
}
