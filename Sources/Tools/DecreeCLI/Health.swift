import ArgumentParser
import DecreeClient
import DecreeLaunch
import Foundation

struct Health: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Exit with 0 if the node on this machine answers its clients, and otherwise with 1.",
        discussion: "It takes the node's options or variables, and needs no password. decree status --check judges the whole cluster.")

    @OptionGroup var node: NodeOptions

    @Flag(help: "Take the options from process 1. If that runs a command other than decree serve, exit with 0.")
    var container: Bool = false

    func run() throws {
        var options = node
        if container, let arguments = Self.argumentsOfProcessOne {
            guard arguments.first == "serve" else { return printNow("this container runs no node") }
            options = (try? Serve.parse(Array(arguments.dropFirst())))?.node ?? node
        }
        do { printNow("\(options.local.name) answers at \(try options.local.ping())") } catch {
            printWarning("\(error)")
            throw ExitCode(1)
        }
    }

    /// The arguments after `decree` in the command line of process 1, which may start with an init program. Nil if process 1 is another
    /// program, such as a script.
    private static var argumentsOfProcessOne: [String]? {
        guard let bytes = try? FileHandle(forReadingAtPath: "/proc/1/cmdline")?.read(upToCount: 1 << 16) else { return nil }
        let words = String(decoding: bytes, as: UTF8.self).split(separator: "\0").map { String($0) }
        let commands = Decree.configuration.subcommands.map { $0._commandName }
        let start = words.indices.dropFirst().first { words[$0 - 1].hasSuffix("decree") && commands.contains(words[$0]) }
        return start.map { Array(words[$0...]) }
    }
}
