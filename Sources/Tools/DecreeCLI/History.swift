import ArgumentParser
import DecreeClusterFile
import DecreeInspection
import DecreeRows

struct History: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List each change of a key: its time, the client's node, its name in the log, the command, and the value afterwards.",
        discussion: "To undo a change, give its name to decree undo. decree restore --keys PATTERN --before NAME also undoes later changes."
    )

    @Argument(help: "The key's name. It is not a pattern.")
    var key: String

    @Option(
        help: ArgumentHelp(
            "The directory of a node, whether it runs or not, or of decree backup --follow. By default DECREE_DATA.", valueName: "path"),
        completion: .directory)
    var from: String?

    @Option(help: ArgumentHelp("The key's database. By default 0.", valueName: "number"))
    var database: Database?

    @OptionGroup var start: SinceOption

    @Flag(help: "The key is given in hexadecimal digits.")
    var hex = false

    @Flag(help: "Print one JSON document, with whole values.")
    var json = false

    private var name: Bytes {
        get throws {
            guard !key.hasInvalidUTF8 else { throw ValidationError("a key that is not UTF-8 needs --hex") }
            guard hex else { return Bytes(key.utf8) }
            let digits = key.compactMap(\.hexDigitValue)
            guard digits.count == key.count, digits.count.isMultiple(of: 2) else {
                throw ValidationError("--hex takes two digits for each byte")
            }
            return stride(from: 0, to: digits.count, by: 2).map { UInt8(16 * digits[$0] + digits[$0 + 1]) }
        }
    }

    func run() throws {
        guard let path = from ?? Variable.data.text else {
            throw ExitFailure.usage("name the directory of a node or of a continuous backup with --from")
        }
        try KeyHistory.print(of: (database ?? .first).stored(name), from: path, since: start.time, asJSON: json)
    }
}
