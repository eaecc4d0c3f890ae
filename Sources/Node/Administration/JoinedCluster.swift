import Foundation
import RESP
import Sharding

/// `decree serve --join`: takes the cluster file from a running node. The operator has to change the file only there.
package struct JoinedCluster {
    private let access: NodeAccess
    private let nodeName: String

    package init(access: NodeAccess, nodeName: String) {
        self.access = access
        self.nodeName = nodeName
    }

    /// Writes the file to `path`, over an older one. If nobody answers, a file that is there already will do.
    package func takeFile(to path: String, say: (String) -> Void) throws(ExitFailure) {
        let text: String
        do throws(QueryError) {
            text = try fetch()
        } catch {
            guard !error.isAnswer, FileManager.default.isReadableFile(atPath: path) else {
                throw .unavailable("--join \(access.endpoint): \(error)")
            }
            return say("\(access.endpoint) does not answer: going on with \(path)")
        }
        try check(text)
        guard text != (try? FileText.read(path)) else { return }
        let directory = (path as NSString).deletingLastPathComponent
        if !directory.isEmpty { try? FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true) }
        let file = try OutputFile(path)
        try file.write(Array(text.utf8))
        try file.finish()
        say("\(path) has come from \(access.endpoint)")
    }

    private func fetch() throws(QueryError) -> String {
        guard let address = try? Address(text: access.endpoint) else {
            throw QueryError("write HOST:PORT, the client address of a node", isAnswer: true)
        }
        var client = try NodeClient(address, access)
        guard let text = try client.ask(["DECREE", "CONFIG"], timeoutSeconds: 5).text, !text.isEmpty else {
            throw QueryError("the node has no cluster file to give", isAnswer: true)
        }
        return text
    }

    /// What another node says is not written over a good file before it has been read.
    private func check(_ text: String) throws(ExitFailure) {
        do throws(ConfigurationProblem) {
            let cluster = try ClusterFile.parse(text, file: "the cluster file of \(access.endpoint)")
            guard cluster.node(named: nodeName) == nil else { return }
            let names = cluster.nodes.map(\.name).joined(separator: ", ")
            throw ConfigurationProblem(
                file: "the cluster file of \(access.endpoint)", line: nil,
                text: "has no node '\(nodeName)': the nodes are \(names). Add it to the cluster file, and run decree apply")
        } catch {
            throw .configuration("\(error)")
        }
    }
}
