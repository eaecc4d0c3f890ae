package import DecreeRows
package import DecreeShardState
import Testing

extension Command {
    /// Parses a Redis request. Each `?` in `line` stands for the next list of `operands`.
    fileprivate static func parsed(_ line: String, _ operands: [[Bytes]], in database: Database) -> Command? {
        var operands = operands[...]
        let request = line.split(separator: " ").flatMap { $0 == "?" ? operands.removeFirst() : [Bytes($0.utf8)] }
        do { return try Command(request: request, in: database) } catch {
            Issue.record("\(line): \(error)")
            return nil
        }
    }
}

extension Mutation {
    package static func request(_ line: String, _ operands: [Bytes]..., in database: Database = .first) -> Mutation {
        if case .mutation(let mutation)? = Command.parsed(line, operands, in: database) { return mutation }
        Issue.record("\(line) is no write")
        return .keepSession()
    }
}

extension Query {
    package static func request(_ line: String, _ operands: [Bytes]..., in database: Database = .first) -> Query {
        if case .query(let query)? = Command.parsed(line, operands, in: database) { return query }
        Issue.record("\(line) is no read")
        return .count
    }
}
