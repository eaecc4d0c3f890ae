import DecreeProcesses
import Foundation

/// The servers' descendant processes. If a server is a script, its child is the real server, and a forked child may still write to files.
struct DescendantProcesses {
    private let identifiers: [Int32]

    /// Finds the descendants of `servers`, which must still be running, since an orphan can't be traced to its former parent.
    init(of servers: [ChildProcess]) {
        let all = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
        let children = Dictionary(grouping: all) { Self.status(of: $0)?.parent }
        func descendants(of parent: Int32) -> [Int32] { children[parent, default: []].flatMap { [$0] + descendants(of: $0) } }
        identifiers = servers.filter { $0.poll() == nil }.flatMap { descendants(of: $0.processID) }
    }

    func signal(_ number: Int32) {
        for processID in running { kill(processID, number) }
    }

    func wait(seconds: Double) { _ = Deadline(seconds).wait(pollMilliseconds: 2) { running.isEmpty } }

    private var running: [Int32] { identifiers.filter { Self.status(of: $0)?.hasEnded == false } }

    private static func status(of processID: Int32) -> (parent: Int32?, hasEnded: Bool)? {
        let fields = Usage.fields(in: text(ofFile: "/proc/\(processID)/stat"))
        guard fields.count > 17 else { return nil }
        // A zombie counts as ended only once its other threads have exited, since its files stay open until then.
        return (parent: Int32(fields[1]), hasEnded: fields[0] == "Z" && fields[17] == "1")
    }
}
