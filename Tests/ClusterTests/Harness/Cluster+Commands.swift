import DecreeProcesses
import DecreeRESP
import Testing

extension Cluster {
    /// Runs the program, expects this exit code, and returns its output.
    @discardableResult func decree(_ words: [String], endsWith code: Int32 = 0) throws -> String {
        let run = try Program.run([DecreeExecutable.path] + words, seconds: 120)
        expect(run.ending == .exited(code), "decree \(words.joined(separator: " ")): \(run)")
        return run.output
    }

    @discardableResult func succeed(_ words: String...) throws -> String { try decree(words) }

    /// Sends the command, and retries for up to 30 s while it is refused. Fails the test if the last reply is an error.
    @discardableResult func insist(_ words: String..., at node: Int = 0) -> Reply { insist(words, at: node) }

    @discardableResult func insist(_ words: [String], at node: Int = 0) -> Reply {
        var reply = Reply.error("UNAVAILABLE no answer")
        _ = Deadline(30).wait {
            reply = (try? RESPClient.ask(nodes[node].client, words, seconds: 70)) ?? reply
            return !reply.isRefusal
        }
        expect(reply.errorCode == nil, "\(words): \(reply.shown)")
        return reply
    }
}
