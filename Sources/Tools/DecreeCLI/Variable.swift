import ArgumentParser
import DecreeClusterFile
import Foundation

/// An environment variable that stands in for an option (docs/cli.md, "Variables").
enum Variable: String {
    case config = "DECREE_CONFIG"
    case node = "DECREE_NODE"
    case data = "DECREE_DATA"
    case bind = "DECREE_BIND"
    case port = "DECREE_PORT"
    case httpPort = "DECREE_HTTP_PORT"
    case sentinelPort = "DECREE_SENTINEL_PORT"
    case socket = "DECREE_SOCKET"
    case socketMode = "DECREE_SOCKET_MODE"
    case clusterMode = "DECREE_CLUSTER_MODE"
    case noPassword = "DECREE_NO_PASSWORD"
    case eventLoops = "DECREE_EVENT_LOOPS"
    case logFormat = "DECREE_LOG_FORMAT"
    case logLevel = "DECREE_LOG_LEVEL"
    case endpoint = "DECREE_ENDPOINT"
    case user = "DECREE_USER"

    /// The variable's value. Nil if it is unset or empty, since Compose passes an unset variable as an empty one.
    var text: String? {
        guard let text = ProcessInfo.processInfo.environment[rawValue], !text.isEmpty else { return nil }
        // Kubernetes sets DECREE_PORT=tcp://10.0.0.1:6379 in every pod that has a Service "decree" in its namespace.
        return rawValue.hasSuffix("_PORT") && text.contains("://") ? nil : text
    }

    /// Returns `option` if it was given, or else the variable's parsed value.
    func value<Value: ExpressibleByArgument>(unless option: Value?) throws(ExitFailure) -> Value? {
        guard option == nil, let text else { return option }
        if let value = Value(argument: text) { return value }
        let choices = Value.allValueStrings
        throw .usage("\(rawValue) is '\(text)': write \(choices.isEmpty ? "a whole number" : choices.joined(separator: " or "))")
    }

    func isOn() throws(ExitFailure) -> Bool {
        guard let text, !["0", "false", "no"].contains(text.lowercased()) else { return false }
        guard ["1", "true", "yes"].contains(text.lowercased()) else { throw .usage("\(rawValue) is '\(text)': write true or false") }
        return true
    }
}
