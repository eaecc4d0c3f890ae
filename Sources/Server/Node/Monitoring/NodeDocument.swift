import DecreeHTTP
import DecreeStatus
import Foundation

/// `/node.json`: a node's data for the status pages of the other nodes.
struct NodeDocument: Codable, Hashable, Sendable {
    var status: StatusDocument
    var traffic: NodeTraffic
}

extension HTTPAnswer {
    static func json(_ value: some Encodable) -> HTTPAnswer {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(value) else { return .line("this can't be written as JSON", status: 500) }
        return HTTPAnswer(contentType: "application/json", body: Array(data))
    }
}
