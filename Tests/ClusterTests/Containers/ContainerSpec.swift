import Foundation
import Yams

/// How one container runs: what the `Containerfile` says, with the changes of a manifest.
struct ContainerSpec: Sendable {
    enum Mount: Sendable {
        /// A volume with a file system of its own. `owner` is `user:group`.
        case volume(owner: String)
        case scratch
        case readOnlyFile(text: String)
    }

    enum Probe: Sendable {
        case get(path: String, port: UInt16)
        case command([String])
    }

    /// The secret that the operator supplies. It has characters that mean something to YAML, to a shell and to ACL rules.
    static let password = "s3cret: #$x >y"

    let name: String
    /// The name that other containers resolve.
    var host: String
    var entrypoint: [String] = []
    var arguments: [String] = []
    var variables: [String: String] = [:]
    var user = "0:0"
    var workingDirectory = "/"
    var hasReadOnlyRoot = false
    var mounts: [String: Mount] = [:]
    var clientPort: UInt16 = 0
    /// These have to pass while the process works, even if it is cut off.
    var livenessProbes: [Probe] = []
    var readinessProbe = Probe.command(["true"])
    var preStop: [String] = []
    var graceSeconds = 10.0

    /// Reads the last stage of the `Containerfile`.
    init(name: String) throws {
        self.name = name
        host = name
        let stages = try Self.text(of: "Containerfile").replacing("\\\n", with: " ").components(separatedBy: "\nFROM ")
        for line in stages[stages.count - 1].split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            func list() throws -> [String] { try JSONDecoder().decode([String].self, from: Data(line.drop { $0 != "[" }.utf8)) }
            switch words.first {
            case "ENTRYPOINT": entrypoint = try list()
            case "CMD": arguments = try list()
            case "HEALTHCHECK": livenessProbes = [.command(try list())]
            case "USER": user = words[1]
            case "WORKDIR": workingDirectory = words[1]
            case "ENV": for pair in words.dropFirst().map({ $0.components(separatedBy: "=") }) { variables[pair[0]] = pair[1] }
            default: break
            }
        }
    }

    /// Reads a file. `path` is relative to the repository's root.
    static func text(of path: String) throws -> String {
        let root = URL(fileURLWithPath: #filePath).pathComponents.dropLast(4)
        return try String(contentsOfFile: NSString.path(withComponents: root + [path]), encoding: .utf8)
    }
}

/// A value of a YAML document. A missing one is empty.
@dynamicMemberLookup struct ManifestValue {
    private let content: Any?

    static func documents(in path: String) throws -> [ManifestValue] {
        try load_all(yaml: ContainerSpec.text(of: path)).map { ManifestValue(content: $0) }
    }

    subscript(dynamicMember name: String) -> ManifestValue { fields[name] ?? ManifestValue(content: nil) }

    var exists: Bool { content != nil }
    var text: String { content.map { "\($0)" } ?? "" }
    var items: [ManifestValue] { (content as? [Any] ?? []).map { ManifestValue(content: $0) } }
    var words: [String]? { exists ? items.map(\.text) : nil }
    var fields: [String: ManifestValue] { (content as? [String: Any] ?? [:]).mapValues { ManifestValue(content: $0) } }
    var texts: [String: String] { fields.mapValues(\.text) }
}
