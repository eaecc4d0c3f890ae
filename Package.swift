// swift-tools-version: 6.2
import PackageDescription

/// One strictness for every target: Swift 6 mode, explicit existentials, imports that say whether they are re-exported.
/// Warnings are errors where changes are checked, and not where a newer compiler may know new ones.
let strict: [SwiftSetting] =
    [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("MemberImportVisibility"),
        // The run-time checks take a tenth of a read's CPU. The tests and their simulations keep them.
        .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
    ] + (Context.environment["WARNINGS_AS_ERRORS"] == "1" ? [.treatAllWarnings(as: .error)] : [])

let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioHTTP = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let collections = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let yams = Target.Dependency.product(name: "Yams", package: "Yams")
let crypto = Target.Dependency.product(name: "Crypto", package: "swift-crypto")
let x509 = Target.Dependency.product(name: "X509", package: "swift-certificates")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")
let asn1 = Target.Dependency.product(name: "SwiftASN1", package: "swift-asn1")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let signals = Target.Dependency.product(name: "UnixSignals", package: "swift-service-lifecycle")

/// A target has the name of its folder. The folder above is its layer: docs/internals/architecture.md.
func name(of path: String) -> String {
    String(path.drop { $0 != "/" }.dropFirst())
}

func library(_ path: String, _ dependencies: [Target.Dependency] = [], resources: [Resource]? = nil) -> Target {
    .target(name: name(of: path), dependencies: dependencies, path: "Sources/" + path, resources: resources, swiftSettings: strict)
}

func program(_ path: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(name: name(of: path), dependencies: dependencies, path: "Sources/" + path, swiftSettings: strict)
}

func tests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
    .testTarget(name: name + "Tests", dependencies: dependencies, exclude: exclude, swiftSettings: strict)
}

let package = Package(
    name: "decree",
    products: [.executable(name: "decree", targets: ["DecreeCLI"]), .library(name: "Decree", targets: ["Decree"])]
        // For Benchmarks, which is a package of its own.
        + [.library(name: "KeyValue", targets: ["RESP", "Rows", "Commands", "ShardState"])]
        + ["Paxos", "Sharding", "Wire", "Replica", "Storage", "Gateway"].map { .library(name: $0, targets: [$0]) },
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
        // Imports point one way, downwards: this list is the order.
        library("Support/Invariants"),
        library("Support/Randomness"),
        library("Support/Hashing"),
        library("Support/Processes"),
        library("Network/RESP", [nioCore]),
        library("Support/Measurements"),
        library("Consensus/Paxos", ["Invariants", "Hashing", collections]),
        library("Data/Rows", ["Hashing"]),
        library("Data/RDB", ["Rows", "RESP"]),
        library("Data/Commands", ["Randomness", "Hashing", "RESP", "Rows", "RDB"]),
        library("Data/ShardState", ["Invariants", "Randomness", "Hashing", "RESP", "Rows", "Commands"]),
        library("Consensus/Sharding", ["Invariants", "Paxos", "Hashing"]),
        library("Network/Wire", ["Invariants", "Hashing", "Paxos", "Rows", "Commands", "ShardState", "Sharding", nioCore]),
        library("Consensus/Replica", ["Invariants", "Paxos", "Rows", "Commands", "ShardState", "Sharding", collections]),
        library("Server/Routing", ["Invariants", "Paxos", "Rows", "Commands", "ShardState", "Sharding", "Replica", collections]),
        .systemLibrary(name: "CSQLite", path: "Sources/Disk/CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        library("Disk/SQLite", ["CSQLite"]),
        library("Disk/Migrations", resources: [.embedInCode("sql/ledger"), .embedInCode("sql/table")]),
        library(
            "Disk/Storage",
            [
                "Invariants", "Measurements", "Hashing", "Paxos", "Rows", "Commands", "ShardState", "Replica", "SQLite", "Migrations",
                collections, heap,
            ]),
        library("Support/Loops", [nioCore, nioPosix]),
        library("Network/Sockets", ["Sharding", nioCore, nioPosix]),
        library("Network/Encryption", ["Sharding", crypto, nioCore, nioSSL, x509, asn1]),
        library(
            "Network/Transport",
            [
                "Invariants", "Paxos", "Rows", "Commands", "ShardState", "Sharding", "Replica", "Wire", "Sockets", "Encryption", nioCore,
                nioPosix,
            ]),
        // Lua comes from the system, and is linked into the program.
        .target(name: "CLua", path: "Sources/Data/CLua", linkerSettings: [.linkedLibrary(":liblua5.1.a"), .linkedLibrary("m")]),
        library(
            "Data/Scripting",
            ["CLua", "Hashing", "RESP", "Paxos", "Rows", "Commands", "ShardState", "Sharding", "Replica", collections, nioCore]),
        library(
            "Server/Gateway",
            [
                "Invariants", "Scripting", "Hashing", "RESP", "Measurements", "Loops", "Paxos", "Replica", "Routing", "Rows", "Commands",
                "ShardState",
                "Sharding", "Sockets", "Encryption", "RDB",
                collections,
                crypto,
                nioCore, nioPosix,
            ]),
        library("Network/HTTP", ["Sharding", "Sockets", nioCore, nioPosix, nioHTTP]),
        library("Server/StatusPage", resources: [.embedInCode("files")]),
        library("Server/ClusterFile", ["Paxos", "Rows", "Commands", "ShardState", "Sharding", "Gateway", yams]),
        library(
            "Server/Node",
            [
                "Invariants", "Paxos", "Rows", "Commands", "ShardState", "Sharding", "Wire", "Replica", "Routing", "SQLite", "Storage",
                "Sockets",
                "Transport", "Gateway",
                "Encryption", "Processes", "Measurements", "HTTP", "StatusPage", "Randomness", "Loops", "ClusterFile", "Scripting", "RESP",
                nioCore, nioPosix, logging,
            ]),
        library(
            "Tools/Operator",
            [
                "Paxos", "Rows", "Commands", "ShardState", "Sharding", "Storage", "Encryption", "Processes", "RESP", "ClusterFile", "Node",
                "RDB", "Hashing", "Gateway", "Replica", "Invariants",
                nioCore, nioPosix, nioSSL,
            ]),
        // The only target with a public interface.
        library(
            "Server/Decree",
            ["Rows", "Commands", "ShardState", "Sharding", "Replica", "Gateway", "ClusterFile", "Node", logging, lifecycle]),
        // A client of any server: it knows the protocol on the wire, and nothing of what is behind it.
        .systemLibrary(name: "CEpoll", path: "Sources/Tools/CEpoll"),
        library("Tools/Bench", ["Randomness", "Processes", "RESP", "CEpoll", collections, arguments]),
        program("Tools/DecreeCLI", ["ClusterFile", "Node", "Operator", "Paxos", "RDB", "Bench", arguments]),
        library("Verification/Linearizability"),
        library("Verification/Fuzzing", ["Randomness"]),
        library("Verification/FaultVFS", ["Randomness", "CSQLite", "SQLite"]),
        .target(name: "CFiber", path: "Sources/Verification/CFiber"),
        library(
            "Verification/Simulator",
            [
                "Paxos", "Rows", "Commands", "ShardState", "Sharding", "Wire", "Replica", "Routing", "Transport", "SQLite", "Storage",
                "FaultVFS",
                "Linearizability", "Randomness", "Hashing", "Gateway", "Loops", "RESP", "CFiber", "Node", "Operator", "Scripting",
                "ClusterFile",
                heap, nioCore, .product(name: "NIOEmbedded", package: "swift-nio"),
            ]),
        program("Verification/decree-simulate", ["Simulator", "Paxos", "Processes", arguments]),
        library("Verification/Explorer", ["Invariants", "Paxos", "Rows", "Commands", "ShardState"]),
        program("Verification/decree-explore", ["Explorer", arguments]),

        tests("Measurements", ["Measurements"]),
        tests("HTTP", ["HTTP", "Sharding", nioCore, nioPosix]),
        tests("Paxos", ["Fuzzing", "Randomness", "Hashing", "Paxos"]),
        tests(
            "ShardState", ["Randomness", "Hashing", "RESP", "Rows", "Commands", "ShardState", nioCore], exclude: ["released-entries.txt"]),
        tests("Sharding", ["Sharding", "Paxos"]),
        tests("Wire", ["Randomness", "Fuzzing", "Wire", "Paxos", "Rows", "Commands", "ShardState", "Sharding", nioCore]),
        tests(
            "Replica",
            [
                "Fuzzing", "Replica", "Routing", "Paxos", "RESP", "Rows", "Commands", "ShardState", "Sharding", "Linearizability",
                "Simulator",
            ]),
        tests(
            "Storage",
            [
                "Fuzzing", "Randomness", "Hashing", "Storage", "SQLite", "Migrations", "Replica", "Paxos", "RESP", "Rows", "Commands",
                "ShardState", "Operator",
            ]),
        tests("Sockets", ["Sockets", "Sharding", nioCore, nioPosix, .product(name: "NIOEmbedded", package: "swift-nio")]),
        tests("Encryption", ["Randomness", "Encryption", "Sharding", nioCore]),
        tests(
            "Transport",
            [
                "Encryption", "Rows", "Commands", "ShardState", "Transport", "Wire", "Replica", "Sharding", "Sockets", "Paxos", nioCore,
                nioPosix,
            ]),
        tests(
            "Gateway",
            [
                "Randomness", "Fuzzing", "Hashing", "Measurements", "RESP", "RDB", "Scripting", "Gateway", "Loops", "Replica", "Routing",
                "Rows", "Commands", "ShardState", "Paxos", "Sharding", nioCore,
                nioPosix,
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ]),
        tests("ClusterFile", ["ClusterFile", "Sharding", "Paxos"]),
        tests("Node", ["Node", "Gateway", "ClusterFile", "Sharding"]),
        tests("Operator", ["Operator", "Node", "ClusterFile", "Hashing", "Rows", "Commands", "ShardState", "Sharding", "Paxos"]),
        tests("Decree", ["Decree", logging, lifecycle, signals]),
        tests("Bench", ["Randomness", "Processes", "RESP", "Bench", arguments]),
        tests("Linearizability", ["Randomness", "Linearizability"]),
        tests("Cluster", ["Fuzzing", "Hashing", "Randomness", "Linearizability", "RESP", "Processes", "Bench", arguments, yams]),
        tests("Simulator", ["Fuzzing", "Paxos", "Simulator"]),
        tests("Explorer", ["Explorer"]),
        tests(
            "FaultVFS", ["Randomness", "FaultVFS", "SQLite", "Storage", "Simulator", "Replica", "Paxos", "Rows", "Commands", "ShardState"]),
    ],
    swiftLanguageModes: [.v6]
)
