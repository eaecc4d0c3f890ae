import Glibc

extension StorageError {
    /// The advice for damage that no other replica can repair. It ends with a command that can be pasted.
    package static func rescueAdvice(forReplica directory: String) -> String {
        "restore a backup, or save what is left with \(salvageCommand(from: nodeDirectory(ofReplica: directory)))"
    }

    private static func nodeDirectory(ofReplica directory: String) -> String {
        var parts = directory.split(separator: "/").dropLast()
        if parts.last == "cluster.map" { parts.removeLast() }
        if parts.last?.hasPrefix("set-aside.") == true { parts.removeLast() }
        let path = (directory.hasPrefix("/") ? "/" : "./") + parts.joined(separator: "/")
        // Make the path absolute, since the operator's shell may have another working directory than the node.
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    private static func salvageCommand(from node: String) -> String {
        // Put the copy beside the node's directory only if that is writable and on the same volume. A service may be confined to its own
        // directory, and a container keeps only its volume.
        let fitsBeside = access(node + "/..", W_OK) == 0 && volumeID(of: node) == volumeID(of: node + "/..")
        let first = node + (fitsBeside ? ".salvaged" : "/node.salvaged")
        let target = (1...100).lazy.map { $0 == 1 ? first : "\(first)-\($0)" }.first { access($0, F_OK) != 0 } ?? first
        return "decree restore --salvage --from \(shellQuoted(node)) --data \(shellQuoted(target))"
    }

    private static func volumeID(of path: String) -> UInt? {
        var status = stat()
        return stat(path, &status) == 0 ? UInt(status.st_dev) : nil
    }

    private static func shellQuoted(_ text: String) -> String {
        if text.allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }) { return text }
        return "'" + text.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }
}
