// swift-tools-version: 6.2
import Foundation
import PackageDescription

/// One strictness for every target: Swift 6 mode, explicit existentials, imports that say whether they are re-exported.
/// Warnings are errors where changes are checked, and not where a newer compiler may know new ones.
let strict: [SwiftSetting] =
    [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("MemberImportVisibility"),
        // The run-time checks take a tenth of a read's CPU. Debug builds keep them.
        .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
        // Otherwise each copy of a struct with more than four words looks up its type at run time.
        .unsafeFlags(["-Xfrontend", "-disable-type-layout"], .when(configuration: .release)),
    ] + (Context.environment["WARNINGS_AS_ERRORS"] == "1" ? [.treatAllWarnings(as: .error)] : [])

/// For targets through which no data flows. To optimize them would take several times as long as to compile them.
let unoptimized: [SwiftSetting] = [.unsafeFlags(["-Onone"])]
/// For small targets in which the tests would spend much of their time.
let alwaysOptimized: [SwiftSetting] = [.unsafeFlags(["-O"])]

/// The package of each product that comes from elsewhere.
let packages: [String: String] = [
    "NIOCore": "swift-nio", "NIOPosix": "swift-nio", "NIOHTTP1": "swift-nio", "NIOEmbedded": "swift-nio", "NIOSSL": "swift-nio-ssl",
    "DequeModule": "swift-collections", "HeapModule": "swift-collections", "ArgumentParser": "swift-argument-parser",
    "Logging": "swift-log", "Yams": "Yams", "Crypto": "swift-crypto", "X509": "swift-certificates", "SwiftASN1": "swift-asn1",
    "ServiceLifecycle": "swift-service-lifecycle", "UnixSignals": "swift-service-lifecycle",
]

/// The folder `Disk/Storage` is the module `DecreeStorage`. An application that embeds a node may have a `Storage` of its own.
func module(_ path: String) -> String {
    let folder = URL(fileURLWithPath: path).lastPathComponent
    return folder.lowercased().hasPrefix("decree") ? folder : "Decree" + folder
}

func dependency(_ name: String) -> Target.Dependency {
    packages[name].map { .product(name: name, package: $0) } ?? .target(name: module(name))
}

func library(
    _ path: String, in root: String = "Sources", _ needs: [String] = [], _ settings: [SwiftSetting] = [], resources: [Resource]? = nil,
    linking: [LinkerSetting]? = nil
) -> Target {
    .target(
        name: module(path), dependencies: needs.map(dependency), path: "\(root)/\(path)", resources: resources,
        swiftSettings: strict + settings, linkerSettings: linking)
}

func program(_ path: String, in root: String = "Sources", _ needs: [String], _ settings: [SwiftSetting] = []) -> Target {
    .executableTarget(name: module(path), dependencies: needs.map(dependency), path: "\(root)/\(path)", swiftSettings: strict + settings)
}

func tests(_ name: String, _ needs: [String], exclude: [String] = []) -> Target {
    .testTarget(name: name + "Tests", dependencies: needs.map(dependency), exclude: exclude, swiftSettings: strict)
}

/// The words that pkg-config prints. Nil if it fails. SwiftPM's own support knows only one name for a library, and no archives.
func pkgConfig(_ arguments: String...) -> [String]? {
    let (process, output) = (Process(), Pipe())
    (process.executableURL, process.arguments) = (URL(fileURLWithPath: "/usr/bin/env"), ["pkg-config"] + arguments)
    (process.standardOutput, process.standardError) = (output, FileHandle.nullDevice)
    guard (try? process.run()) != nil else { return nil }
    let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    guard process.terminationStatus == 0 else { return nil }
    return text.matches(of: /(?:\\.|\S)+/).map { String($0.output.replacing(/\\(.)/) { $0.1 }) }
}

/// Lets the program find a shared library outside the system's folders.
func runPath(of library: String) -> [String] {
    (pkgConfig("--libs-only-L", library) ?? []).flatMap { ["-Xlinker", "-rpath=" + $0.dropFirst(2)] }
}

/// Lua 5.1 has several names. It is linked into the program where the system has it as an archive.
func luaFlags() -> (compiler: [String], linker: [String]) {
    guard let name = ["lua5.1", "lua-5.1", "lua51", "lua"].first(where: { pkgConfig("\($0) >= 5.1", "\($0) < 5.2") != nil }) else {
        // Debian needs no pkg-config.
        if FileManager.default.fileExists(atPath: "/usr/include/lua5.1") { return (["-I/usr/include/lua5.1"], ["-l:liblua5.1.a"]) }
        FileHandle.standardError.write(Data("error: pkg-config finds no Lua 5.1: install it, or set PKG_CONFIG_PATH\n".utf8))
        exit(1)
    }
    let folder = pkgConfig("--variable=libdir", name)?.joined(separator: " ") ?? ""
    let shared = pkgConfig("--libs-only-L", "--libs-only-l", name) ?? []
    let flags = shared.map { flag in
        let archive = "lib\(flag.dropFirst(2)).a"
        return flag.hasPrefix("-llua") && FileManager.default.fileExists(atPath: "\(folder)/\(archive)") ? "-l:" + archive : flag
    }
    return (pkgConfig("--cflags", name) ?? [], flags + (flags == shared ? runPath(of: name) : []))
}

let lua = luaFlags()

let package = Package(
    name: "decree",
    products: [.executable(name: "decree", targets: ["DecreeCLI"]), .library(name: "Decree", targets: ["Decree"])],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        // Each target names what it rests on directly. It may also import what those rest on, and nothing else.
        library("Support/Invariants"),
        library("Support/Randomness"),
        library("Support/Hashing", [], alwaysOptimized),
        library("Support/Processes"),
        library("Support/Measurements"),
        library("Support/Loops", ["NIOPosix"]),

        // The longest chain of the build. It needs no SwiftNIO, so it is compiled beside the dependencies.
        library("Data/RESP"),
        library("Data/Rows", ["Hashing"]),
        library("Data/RDB", ["RESP", "Rows"]),
        library("Data/Commands", ["Randomness", "RDB"]),
        library("Data/ShardState", ["Invariants", "Commands"]),
        library("Consensus/Paxos", ["Invariants", "Hashing", "DequeModule"]),
        library("Consensus/Sharding", ["Paxos"]),
        library("Consensus/Replica", ["ShardState", "Sharding"]),
        .systemLibrary(name: "DecreeCSQLite", path: "Sources/Disk/CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        library("Disk/SQLite", ["CSQLite", "Hashing"], linking: [.unsafeFlags(runPath(of: "sqlite3"))]),
        library("Disk/Migrations", resources: [.embedInCode("sql/ledger"), .embedInCode("sql/table")]),
        library("Disk/Storage", ["Measurements", "Replica", "SQLite", "Migrations", "HeapModule"]),

        library("Network/RESPWriter", ["RESP", "NIOCore"]),
        library("Network/Wire", ["ShardState", "Sharding", "NIOCore"]),
        library("Network/Sockets", ["Sharding", "NIOPosix"]),
        library("Network/Encryption", ["Sharding", "Crypto", "NIOSSL", "SwiftASN1", "X509"]),
        library("Network/Transport", ["Replica", "Wire", "Sockets", "Encryption"]),
        library("Network/HTTP", ["Sockets", "NIOHTTP1"]),
        .target(
            name: "DecreeCLua", path: "Sources/Data/CLua", cSettings: [.unsafeFlags(lua.compiler)],
            linkerSettings: [.unsafeFlags(lua.linker), .linkedLibrary("m")]),
        library("Data/Scripting", ["Replica", "RESPWriter", "CLua"]),
        library("Server/Routing", ["Replica"]),
        library("Server/Gateway", ["Measurements", "Loops", "Sockets", "Encryption", "Scripting", "Routing"]),
        library("Server/ClusterFile", ["ShardState", "Encryption", "Yams"]),
        library("Server/Status", ["Transport", "ClusterFile", "Logging"]),
        library("Server/NodeDirectory", ["Storage", "Status"]),
        library("Server/StatusPage", resources: [.embedInCode("files")]),
        library("Server/Node", ["Processes", "HTTP", "Gateway", "NodeDirectory", "StatusPage"]),
        // The only target with a public interface.
        library("Server/Decree", ["Node", "ServiceLifecycle"]),

        // Only Launch needs Node. The other tools are compiled beside it.
        library("Tools/Client", ["Processes", "RESPWriter", "Status"]),
        library("Tools/Import", ["Gateway", "Client"]),
        library("Tools/Backup", ["Gateway", "NodeDirectory", "Client"]),
        library("Tools/Inspection", ["Backup"]),
        library("Tools/Undo", ["Import", "Inspection"]),
        library("Tools/Operator", ["Client"], unoptimized),
        library("Tools/Launch", ["Node", "Client"], unoptimized),
        .systemLibrary(name: "DecreeCEpoll", path: "Sources/Tools/CEpoll"),
        // A client of any server: it knows the protocol on the wire, and nothing of what is behind it.
        library("Tools/Bench", ["Processes", "RESPWriter", "ClusterFile", "CEpoll", "ArgumentParser", "DequeModule"]),
        program("Tools/DecreeCLI", ["Undo", "Operator", "Launch", "Bench"], unoptimized),

        library("Verification/Linearizability"),
        library("Verification/Fuzzing", ["Randomness"]),
        library("Verification/VirtualWorld", ["Randomness", "Paxos", "HeapModule"]),
        library("Verification/Checkers", ["Replica", "Linearizability"]),
        library("Verification/FaultVFS", ["Storage"]),
        .target(name: "DecreeCFiber", path: "Sources/Verification/CFiber"),
        library("Verification/Simulator", ["Node", "Backup", "Operator", "VirtualWorld", "Checkers", "FaultVFS", "CFiber", "NIOEmbedded"]),
        program("Verification/decree-simulate", ["Simulator", "ArgumentParser"], unoptimized),
        library("Verification/Explorer", ["ShardState", "Paxos"]),
        program("Verification/decree-explore", ["Explorer", "ArgumentParser"], unoptimized),
        library("Overview", in: "Benchmarks", ["Bench"], unoptimized),
        program("decree-overview", in: "Benchmarks", ["Overview"], unoptimized),
        .target(name: "DecreeCCounters", path: "Benchmarks/CCounters"),
        program("decree-counts", in: "Benchmarks", ["Storage", "Wire", "Gateway", "CCounters", "ArgumentParser", "NIOEmbedded"]),

        library("Fixtures/CommandFixtures", in: "Tests", ["ShardState"]),
        library("Fixtures/StorageFixtures", in: "Tests", ["Storage"]),
        tests("Bench", ["Overview"]),
        tests("ClusterFile", ["ClusterFile"]),
        tests("Cluster", ["StorageFixtures", "Overview", "Linearizability", "Fuzzing", "Yams"]),
        tests("Decree", ["Decree", "UnixSignals"]),
        tests("Encryption", ["Randomness", "Encryption"]),
        tests("Explorer", ["Explorer"]),
        tests("FaultVFS", ["FaultVFS", "Fuzzing", "CommandFixtures", "StorageFixtures"]),
        tests("Gateway", ["Gateway", "Fuzzing", "NIOEmbedded"]),
        tests("HTTP", ["HTTP"]),
        tests("Linearizability", ["Randomness", "Linearizability"]),
        tests("Measurements", ["Measurements"]),
        tests("Node", ["Node"]),
        tests("Paxos", ["Fuzzing", "VirtualWorld"]),
        tests("Replica", ["Routing", "Fuzzing", "VirtualWorld", "Checkers", "CommandFixtures"]),
        tests("ShardState", ["ShardState", "RESPWriter", "CommandFixtures"], exclude: ["released-entries.txt"]),
        tests("Sharding", ["Sharding"]),
        tests("Simulator", ["Fuzzing", "Simulator"]),
        tests("Sockets", ["Sockets", "NIOEmbedded"]),
        tests("Storage", ["Fuzzing", "CommandFixtures", "StorageFixtures"]),
        tests("Tool", ["Undo", "Operator", "CommandFixtures", "StorageFixtures"]),
        tests("Transport", ["Transport"]),
        tests("Wire", ["Wire", "Fuzzing"]),
    ],
    swiftLanguageModes: [.v6]
)

// SwiftPM compiles a target again only if a module that it names has changed. It would keep code that has a former layout of a type
// from further down, and the program would crash. So each target names all that it rests on. Those come earlier in the list.
var foundations: [String: [String]] = [:]
for target in package.targets {
    let direct: [String] = target.dependencies.compactMap { if case .targetItem(let name, _) = $0 { name } else { nil } }
    let indirect: [String] = Set(direct.flatMap { foundations[$0] ?? [] }).subtracting(direct).sorted()
    target.dependencies += indirect.map { .target(name: $0) }
    foundations[target.name] = direct + indirect
}
