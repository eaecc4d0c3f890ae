package import DecreeBackup
package import DecreeClient
import DecreeCommands
import DecreeImport
import DecreeRows

/// The commands that the user wants to undo.
package enum CommandChoice {
    case names([CommandName])
    case span(Span)

    /// The commands in a time range that meet all conditions. An empty list matches everything.
    package struct Span {
        /// The pseudo command name that selects the transactions of an earlier `decree undo`.
        static let undoCommandName = "UNDO"
        /// The pseudo command name for requests that the log records only by their effects, as `DEL`s and `SET`s that no client sent.
        static let effectsOnlyCommandName = "EVAL"

        /// The range that a command's stamp must lie in, in milliseconds since 1970.
        let times: ClosedRange<UInt64>
        /// A command matches only if it writes one of these keys.
        let keys: KeyFilter
        let commandNames: Set<String>
        let nodes: Set<String>

        package init(times: ClosedRange<UInt64>, keys: KeyFilter, commandNames: [String], nodes: [String]) {
            self.times = times
            self.keys = keys
            // The log records an `UNLINK` as a `DEL`.
            self.commandNames = Set(commandNames.map { $0.uppercased() }.map { $0 == "UNLINK" ? "DEL" : $0 })
            self.nodes = Set(nodes)
        }

        static func names(of command: LoggedCommand) -> [String] {
            if command.hasOnlyEffects { return [effectsOnlyCommandName] }
            return command.writes.last?.operation.writtenKeys.contains(where: TemporaryKeyNames.isUndoMarker) == true
                ? [undoCommandName] : command.commandNames
        }

        func matchesKeys(of command: LoggedCommand) -> Bool {
            command.writes.contains { write in
                guard let flush = write.operation as? Flush else { return write.operation.writtenKeys.contains(where: keys.matches) }
                return flush.database == nil || keys.database == nil || flush.database == keys.database
            }
        }
    }

    var span: Span? { if case .span(let span) = self { span } else { nil } }
    var names: [CommandName] { if case .names(let names) = self { names } else { [] } }
}
