import DecreeLinearizability
import DecreeRESP

/// What a client learns from a reply.
enum Answer: Hashable, Sendable {
    case result(KeyResult)
    /// The request has not taken effect, and will not.
    case refused
    /// The request may have taken effect.
    case unknown
    /// A reply that this request should never get.
    case unexpected(String)

    private static let definite = ["UNAVAILABLE", "NOSHARD", "BUSY"]

    init(_ reply: Reply, to request: Workload.Request) {
        if case .error(let text) = reply {
            let code = text.prefix { $0 != " " }
            self = code == "INDETERMINATE" ? .unknown : Self.definite.contains(String(code)) ? .refused : .unexpected(text)
            return
        }
        guard let result = Self.result(reply, request) else {
            self = .unexpected("\(reply)")
            return
        }
        self = .result(result)
    }

    private static func result(_ reply: Reply, _ request: Workload.Request) -> KeyResult? {
        switch (request.input, reply) {
        case (.get, .bulk), (.get, .null):
            return .value(reply.text)
        case (.get, .array(let values)):
            guard values.count == 2 else { return nil }
            // Different values in the two keys mean a torn write. Give the model a value that was never written, so that the check fails.
            return values[0] == values[1] ? .value(values[0].text) : .value("torn: \(values)")
        case (.set, .ok):
            return .done
        case (.setIfAbsent, .ok), (.setIfEqual, .ok):
            return .applied(true)
        case (.setIfAbsent, .null), (.setIfEqual, .null):
            return .applied(false)
        case (.increment, .integer(let number)), (.append, .integer(let number)):
            return .integer(number)
        case (.delete, .integer(let count)):
            return .applied(count == 1)
        default:
            return nil
        }
    }
}
