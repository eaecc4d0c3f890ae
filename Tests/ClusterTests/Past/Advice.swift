import Foundation

/// Acts as an operator who follows only the program's printed advice. If that loses data, the next comparison shows it.
struct Advice {
    let deployment: Deployment

    /// Brings back a node that started with an empty directory, and perhaps with an outdated cluster file.
    func follow(for node: Int) throws {
        let health = Health(deployment: deployment)
        try deployment.wait("\(deployment.name(node)) serves an empty cluster of its own") { health.service(of: node) != nil }
        var status = (succeeds: false, output: "")
        try deployment.wait("the advice does not bring \(deployment.name(node)) back: \(status.output)") {
            status = try deployment.attempt(["status", "--check"] + deployment.endpoint(deployment.up[0]))
            if status.succeeds { return true }
            if deployment.hasEnded(node) {
                try startAgain(node, as: deployment.cluster.lastLines(deployment.cluster.nodes[node], 1))
            } else if let replace = status.output.firstMatch(of: /decree (replace --endpoint \S+ --node \w+)/) {
                // Release 0.3.0 is not ready while its replica is lost.
                if deployment.oldProgram == nil { try health.expect(nil, at: [node]) }
                _ = try deployment.attempt(replace.1.split(separator: " ").map(String.init))
            } else if status.output.contains(/[Rr]un decree apply/) {
                try deployment.apply()
            }
            return false
        }
        deployment.up = (deployment.up + [node]).sorted()
    }

    private func startAgain(_ node: Int, as advice: String) throws {
        deployment.note(advice)
        guard advice.contains("--join") else {
            throw HarnessFailure(description: "\(deployment.name(node)) has ended without advice that helps: \(advice)")
        }
        if advice.contains(/[Mm]ove .* (away|aside)|(empty|new) directory/) { try deployment.takeDisk(of: node) }
        try deployment.start(node, options: ["--join", "\(deployment.cluster.nodes[deployment.up[0]].client)"])
    }
}
