/// Decides whether a history is linearizable (Herlihy & Wing 1990): whether the calls can be put in one order that respects real time, and
/// in which every answer is the model's.
///
/// Sources:
/// - Wing & Gong, *Testing and Verifying Concurrent Objects* (1993): the search over orders;
/// - Lowe, *Testing for Linearizability* (2017): remembering what has been tried, and deciding only at returns;
/// - Horn & Kroening, *Faster Linearizability Checking via P-Compositionality* (2015): each key by itself.
package struct Checker<M: Model>: Sendable {
    private let model: M
    private let stepsMax: Int

    /// `stepsMax` is the number of positions after which the check gives up. Each costs about 200 bytes and a few microseconds.
    package init(_ model: M, stepsMax: Int = 2_000_000) {
        self.model = model
        self.stepsMax = stepsMax
    }

    /// Checks the calls of one object.
    package func check(_ operations: [M.Call]) -> Verdict<M> {
        var search = Search(model, operations, stepsMax: stepsMax)
        return search.run()
    }

    /// Checks the calls of many objects that do not affect each other. Their history is linearizable if and only if that of each object is
    /// (Herlihy & Wing's locality). The verdicts come in the order of the keys.
    package func check<Key: Comparable & Hashable>(_ operations: [(key: Key, call: M.Call)]) -> [(key: Key, verdict: Verdict<M>)] {
        var histories: [Key: [M.Call]] = [:]
        for (key, call) in operations { histories[key, default: []].append(call) }
        return histories.keys.sorted().map { key in (key, check(histories[key] ?? [])) }
    }
}
