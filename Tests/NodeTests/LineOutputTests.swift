import DecreeNode
import Foundation
import Testing

/// A named pipe whose reader can disconnect and return.
private final class Pipe {
    private let path = FileManager.default.temporaryDirectory.appendingPathComponent("decree-lines-\(UUID().uuidString)").path
    let writer: Int32
    private var reader: FileHandle?

    init() throws {
        // Writing without a reader must not end the test process.
        signal(SIGPIPE, SIG_IGN)
        try #require(mkfifo(path, 0o600) == 0)
        // Opens both ends first, because opening one alone would wait for the other.
        let both = open(path, O_RDWR | O_CLOEXEC)
        reader = FileHandle(forReadingAtPath: path)
        writer = open(path, O_WRONLY | O_CLOEXEC)
        close(both)
        try #require(reader != nil && writer >= 0)
    }

    deinit {
        close(writer)
        unlink(path)
    }

    func closeReader() { reader = nil }

    func openReader() { reader = FileHandle(forReadingAtPath: path) }

    /// Reads lines up to one that ends with `end`.
    func lines(through end: String) -> [String] {
        var text = ""
        while !text.hasSuffix(end + "\n"), let data = reader?.availableData, !data.isEmpty { text += String(decoding: data, as: UTF8.self) }
        return text.split(separator: "\n").map(String.init)
    }
}

@Suite struct LineOutputTests {
    private func output(_ pipe: Pipe) -> LineOutput {
        LineOutput(descriptor: pipe.writer) { "lost \($0): \($1)" }
    }

    @Test(.timeLimit(.minutes(1))) func stuckReaderDropsLinesInsteadOfBlockingWriter() throws {
        let pipe = try Pipe()
        let output = output(pipe)
        let (count, line) = (5000, String(repeating: "x", count: 1000))
        for number in 0..<count { output.write("\(number) \(line)") }
        #expect(!output.flush(within: .milliseconds(1)))
        let lines = pipe.lines(through: "in time")
        let lost = try #require(lines.last?.split(whereSeparator: { " :".contains($0) }).dropFirst().first.flatMap { Int($0) })
        #expect(lines.count - 1 + lost == count && lost > 0)
        #expect(lines.dropLast().enumerated().allSatisfy { $1.hasPrefix("\($0) ") }, "the first ones are there, in their order")
        output.write("again")
        #expect(pipe.lines(through: "again") == ["again"])
    }

    @Test(.timeLimit(.minutes(1))) func lostLinesAreCountedWhenReaderReturns() throws {
        let pipe = try Pipe()
        let output = output(pipe)
        output.write("before")
        #expect(pipe.lines(through: "before") == ["before"])
        pipe.closeReader()
        for _ in 0..<3 { output.write("missed") }
        #expect(output.flush(within: .seconds(30)))
        pipe.openReader()
        output.write("after")
        #expect(pipe.lines(through: "after") == ["lost 3: Broken pipe", "after"])
    }
}
