import NIOCore

/// Holds one object for each loop of a set. Each may be accessed only on its own loop, and has to live as long as the loops do.
package final class PerLoop<Member: AnyObject>: Sendable {
    private struct UnownedMember {
        unowned let member: Member
    }

    private let memberByLoop: [NIOLoopBoundBox<UnownedMember?>]

    package init(_ loops: LoopSet) { memberByLoop = loops.eventLoops.map { .makeEmptyBox(valueType: UnownedMember.self, eventLoop: $0) } }

    package func add(_ member: Member, on loop: Loop) { memberByLoop[loop.index].value = UnownedMember(member: member) }

    package subscript(index: Int) -> Member {
        guard let place = memberByLoop[index].value else { fatalError("invariant violated: a loop has its members before it takes work") }
        return place.member
    }

    /// The object of the caller's loop.
    package var current: Member { self[memberByLoop.firstIndex { $0.eventLoop.inEventLoop } ?? 0] }
}

/// An object that exists once on each loop. Work for its own loop runs inline. Completions are called on the caller's loop.
package protocol LoopMember: AnyObject, SendableMetatype {
    var loop: Loop { get }
    var members: PerLoop<Self> { get }
}

extension LoopMember {
    package func on(_ index: Int, byteCount: Int = 0, _ work: @escaping @Sendable (Self) -> Void) {
        guard index != loop.index else { return work(self) }
        loop.post(to: index, byteCount: byteCount) { [members] in work(members[index]) }
    }

    package func onEveryLoop(_ work: @escaping @Sendable (Self) -> Void) {
        for index in 0..<loop.all.count { on(index, work) }
    }

    package func ask<Answer: Sendable>(
        _ index: Int, _ question: @escaping @Sendable (Self, @escaping (Answer) -> Void) -> Void, completion: @escaping (Answer) -> Void
    ) {
        let origin = loop.index
        let completion = NIOLoopBound(completion, eventLoop: loop.eventLoop)
        on(index) { member in
            question(member) { answer in member.on(origin) { _ in completion.value(answer) } }
        }
    }

    /// Asks the member on each loop. The answers are in the order of the loops.
    package func askEveryLoop<Answer: Sendable>(
        _ question: @escaping @Sendable (Self, @escaping (Answer) -> Void) -> Void, completion: @escaping ([Answer]) -> Void
    ) {
        var answers = [Answer?](repeating: nil, count: loop.all.count)
        for index in 0..<loop.all.count {
            ask(index, question) { answer in
                answers[index] = answer
                if answers.allSatisfy({ $0 != nil }) { completion(answers.compactMap { $0 }) }
            }
        }
    }

    /// Like `askEveryLoop`, for a question that each loop answers synchronously.
    package func gather<Answer: Sendable>(_ question: @escaping @Sendable (Self) -> Answer, completion: @escaping ([Answer]) -> Void) {
        askEveryLoop({ member, answer in answer(question(member)) }, completion: completion)
    }
}
