/// A part of a node's start (docs/internals/start.md, "Phases").
package enum StartPhase: String, CaseIterable, Sendable {
    case process, opening, migration, checks, replay, election
    case catchingUp = "catching up"
}

extension StatusDocument {
    /// Where the time of the node's start went.
    package struct Start: Codable, Hashable, Sendable {
        package struct Phase: Codable, Hashable, Sendable {
            package var name: String
            package var seconds: Double
        }

        /// The present phase. Nil once every replica has a leader and has caught up.
        package var phase: String?
        /// What one replica in the present phase is doing.
        package var progress: String?
        /// How many replicas have yet to be opened.
        package var unopenedCount: Int
        /// The `checkProgress` of such a replica.
        package static let unopenedText: String = "it has yet to be opened after the start"
        package var phases: [Phase]

        package init(phase: StartPhase?, progress: String?, unopenedCount: Int, seconds: (StartPhase) -> Double) {
            self.phase = phase?.rawValue
            self.progress = progress
            self.unopenedCount = unopenedCount
            phases = StartPhase.allCases.map { Phase(name: $0.rawValue, seconds: seconds($0)) }
        }

        /// One line for people.
        package var text: String {
            func time(_ seconds: Double) -> String { "\(Int((seconds * 1000).rounded())) ms" }
            let total = time(phases.reduce(0) { $0 + $1.seconds })
            let parts = phases.map { "\($0.name) \(time($0.seconds))" }.joined(separator: ", ")
            guard let phase else { return "has started in \(total): \(parts)" }
            let details = [progress, unopenedCount > 0 ? "replicas left to open: \(unopenedCount)" : nil].compactMap(\.self)
            return (["is starting, after \(total) in the phase \(phase)"] + details).joined(separator: "; ")
        }
    }
}
