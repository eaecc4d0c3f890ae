import DecreeSimulator
import Glibc

/// The result of a run in another process.
struct Verdict {
    /// The name of the violated property. If an invariant ended the process, its whole message, without numbers.
    private(set) var property: String?
    private(set) var text = ""
    private(set) var nodes = 0
    private(set) var shards = 0
    private(set) var loadMilliseconds = 0
    private(set) var strikes: [(number: Int, fault: String)] = []

    private static let mark = "verdict "
    private static let trap = "invariant violated: "

    /// Runs one simulation and prints each event immediately, since the run may crash the process.
    static func tell(_ options: SimulationOptions) throws {
        let result = DecreeSimulate.run(options) { event in
            switch event {
            case .began(let nodes, let shards, let loadMilliseconds): print("\(mark)began \(nodes) \(shards) \(loadMilliseconds)")
            case .struck(let number, let fault): print("\(mark)struck \(number) \(fault)")
            case .noted: break
            }
            fflush(nil)
        }
        if let violation = result.violations.first { print("\(mark)broke \(violation)") }
    }

    init(of options: SimulationOptions, seconds: Double) {
        let child = ChildProcess.run(options.arguments + ["--verdict"], seconds: seconds)
        for line in child.lines {
            if let range = line.firstRange(of: Self.trap) {
                text = String(line[range.upperBound...])
                // The same invariant counts as the same property, whatever the slot or ballot.
                property = "invariant: " + String(text.map { $0.isNumber ? "#" : $0 })
            } else if line.hasPrefix(Self.mark) {
                take(line.dropFirst(Self.mark.count).split(separator: " ", maxSplits: 1).map(String.init))
            }
        }
        if property == nil, let signal = child.signal, signal != SIGKILL { property = "signal \(signal)" }
    }

    private mutating func take(_ parts: [String]) {
        guard parts.count == 2 else { return }
        let words = parts[1].split(separator: " ", maxSplits: 1).map(String.init)
        switch parts[0] {
        case "began":
            let numbers = parts[1].split(separator: " ").compactMap { Int($0) }
            if numbers.count == 3 {
                nodes = numbers[0]
                shards = numbers[1]
                loadMilliseconds = numbers[2]
            }
        case "struck":
            if words.count == 2, let number = Int(words[0]) { strikes.append((number, words[1])) }
        case "broke":
            text = parts[1]
            property = parts[1].split(separator: ":").first.map(String.init)
        default: break
        }
    }
}
