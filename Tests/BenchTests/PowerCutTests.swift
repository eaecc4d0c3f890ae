import DecreeBench
import DecreeProcesses
import Foundation
import Testing

@Suite("A power cut", .enabled(if: canDelay))
struct PowerCutTests {
    private static let cases: [(String, [String: String])] = [
        ("printf new > b", ["a": "old"]),
        ("printf new > b; sync .", ["a": "old", "b": ""]),
        ("printf er >> a", ["a": "old"]),
        ("printf er >> a; sync --data a; printf st >> a", ["a": "older"]),
        ("printf d | dd of=a bs=1 seek=1 conv=notrunc; printf a 1<> a", ["a": "old"]),
        ("printf d | dd of=a bs=1 seek=1 conv=notrunc,fsync; printf a 1<> a", ["a": "odd"]),
        (#"python3 -c 'import os; os.pwrite(os.open("a", os.O_WRONLY), b"ther", 1)'"#, ["a": "old"]),
        ("truncate -s 1 a", ["a": "old"]),
        ("printf a 1<> a; rm a", ["a": "old"]),
        ("rm a; sync .", [:]),
        ("printf new > b; sync b; mv b a", ["a": "old", "b": "new"]),
        ("printf new > b; sync b; mv b a; sync .", ["a": "new"]),
        ("printf new > b; mv b a; sync .", ["a": ""]),
        ("mkdir -p d/e; printf new > d/e/b; sync d/e/b; mv d f", ["a": "old", "d/e/b": "new"]),
        ("mkdir d; mv a d; sync d", ["d/a": "old"]),
        ("ln a b; sync .", ["a": "old", "b": "old"]),
    ]

    @Test("Only what was synced is left", arguments: cases)
    func powerCutLeavesOnlySyncedData(after script: String, files: [String: String]) throws {
        let root = NSTemporaryDirectory() + "decree-power-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let disk = try DiskSupervisor(delay: nil, directories: [root])
        let words = ["sh", "-ec", #"cd "$0"; printf old > a; sync a; "# + script, root]
        #expect(try disk.launch { try ChildProcess(words, standardError: "/dev/null") }.wait(seconds: 60) == .exited(0))
        try disk.cutPower()
        var found: [String: String] = [:]
        for name in try FileManager.default.subpathsOfDirectory(atPath: root) {
            found[name] = try? String(contentsOfFile: "\(root)/\(name)", encoding: .utf8)
        }
        #expect(found == files)
    }

    @Test("A sync that has only begun keeps nothing")
    func powerCutLosesDataOfUnfinishedSync() throws {
        let root = NSTemporaryDirectory() + "decree-power-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let disk = try DiskSupervisor(delay: nil, directories: [root])
        disk.holdLaterSyncs()
        let words = ["sh", "-ec", #"cd "$0"; printf new > a; exec sync a"#, root]
        let writer = try disk.launch { try ChildProcess(words, standardError: "/dev/null") }
        #expect(Deadline(60).wait { disk.totals.peakWaitingSyncs == 1 })
        #expect(writer.killAndWait() == .signaled(SIGKILL))
        try disk.cutPower()
        #expect(try FileManager.default.contentsOfDirectory(atPath: root) == [])
    }
}
