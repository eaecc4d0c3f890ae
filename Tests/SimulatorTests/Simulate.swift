import DecreeSimulator
import Foundation
import Testing

/// Runs a seed in the optimized `decree-simulate` that DECREE_SIMULATOR names, or else in this process. Both give the same run.
func simulate(_ options: SimulationOptions) -> SimulationResult {
    guard let program = ProcessInfo.processInfo.environment["DECREE_SIMULATOR"] else { return Simulation.run(options) }
    let (process, pipe) = (Process(), Pipe())
    process.executableURL = URL(fileURLWithPath: program)
    process.arguments = options.arguments + ["--report"] + (options.keepsTranscript ? ["--transcript"] : [])
    process.standardOutput = pipe
    do {
        try process.run()
        defer { process.waitUntilExit() }
        return try JSONDecoder().decode(SimulationResult.self, from: pipe.fileHandleForReading.readDataToEndOfFile())
    } catch {
        Issue.record("\(options.replayCommand) has ended without a result: \(error)")
        return SimulationResult()
    }
}

/// Runs a seed. A failure prints the command that repeats the run, and its last events.
@discardableResult
func expectKept(_ options: SimulationOptions) -> SimulationResult {
    let result = simulate(options)
    guard !result.violations.isEmpty else { return result }
    var again = options
    again.keepsTranscript = true
    let transcript = simulate(again).transcript.suffix(60).joined(separator: "\n")
    Issue.record("\(options.replayCommand)\n\(result.violations.joined(separator: "\n"))\n\(transcript)")
    return result
}
