import ArgumentParser
package import DecreeClusterFile
import Foundation

/// The files that get the results, besides the printed table.
package struct ReportOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Write all results to this file, as JSON.", valueName: "file"))
    var json: String?

    @Option(help: ArgumentHelp("Write a self-contained HTML report with plots to this file.", valueName: "file"))
    var html: String?

    package init() {}

    /// Checks that the files are writable. Called before the measurement, so that no results are lost.
    package func check() throws(ExitFailure) {
        for path in [json, html].compactMap({ $0 }) {
            let folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
            // A report is saved by a rename, which would replace a link, a pipe or a device.
            if let type = try? FileManager.default.attributesOfItem(atPath: Self.target(of: path))[.type] as? FileAttributeType,
                type != .typeRegular
            {
                throw .usage("\(path) is not a regular file: name one, since a report is rewritten with each figure")
            }
            guard access(folder, W_OK) == 0 else { throw .inputOutput("can't write \(path): \(String(cString: strerror(errno)))") }
        }
    }

    /// Runs `measure`, and gives it a function that saves its figures so far. If it fails, the files keep those figures and state the
    /// reason. Otherwise they would be missing, or show an earlier run's success.
    package func savingProgress<Value>(of measure: (_ save: @escaping (FindingReport) -> Void) throws -> Value) throws -> Value {
        var latest: FindingReport?
        func save(because reason: String) {
            let report = (latest ?? .empty).unfinished(because: reason)
            // The benchmark goes on, since it still prints its figures.
            do { try write(json: report.json, html: report.html) } catch { printProgress("\(error)") }
        }
        do {
            return try measure {
                latest = $0
                save(because: "the benchmark is still running, or was interrupted")
            }
        } catch {
            if latest != nil || (error as? BenchFailure)?.isUsageError != true { save(because: "\(error)") }
            throw error
        }
    }

    package func write(json jsonText: @autoclosure () throws -> String, html htmlText: @autoclosure () -> String) throws {
        if let json { try OutputFile.write(jsonText(), to: Self.target(of: json), mode: 0o644) }
        if let html { try OutputFile.write(htmlText(), to: Self.target(of: html), mode: 0o644) }
    }

    private static func target(of path: String) -> String { URL(fileURLWithPath: path).resolvingSymlinksInPath().path }
}

/// Prints progress to standard error, so that it does not mix with the results.
package func printProgress(_ line: String) {
    OutputFile.tryWrite(Array((line + "\n").utf8), to: STDERR_FILENO)
}
