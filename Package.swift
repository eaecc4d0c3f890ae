// swift-tools-version: 6.2
import PackageDescription

/// One strictness for every target: Swift 6 mode, explicit existentials, imports that say whether they are re-exported.
/// Warnings are errors where changes are checked, and not where a newer compiler may know new ones.
let strict: [SwiftSetting] =
    [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("MemberImportVisibility"),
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

func library(_ name: String, _ dependencies: [Target.Dependency] = [], resources: [Resource]? = nil) -> Target {
    .target(name: name, dependencies: dependencies, resources: resources, swiftSettings: strict)
}

func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .testTarget(name: name + "Tests", dependencies: dependencies, swiftSettings: strict)
}

let package = Package(
    name: "decree",
    products: [.executable(name: "decree", targets: ["DecreeCLI"]), .library(name: "Decree", targets: ["Decree"])]
        // For Benchmarks, which is a package of its own.
        + ["Paxos", "KeyValue", "Sharding", "Wire", "Replica", "Storage", "Gateway"].map { .library(name: $0, targets: [$0]) },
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
        library("Randomness"),
        library("Hashing"),
        library("Processes"),
        library("RESP"),
        library("Measurements"),
        library("Paxos", ["Hashing", collections]),
        library("KeyValue", ["Randomness", "Hashing"]),
        library("Sharding", ["Paxos", "Hashing"]),
        library("Wire", ["Hashing", "Paxos", "KeyValue", "Sharding", nioCore]),
        library("Replica", ["Paxos", "KeyValue", "Sharding", collections]),
        library("Routing", ["Paxos", "KeyValue", "Sharding", "Replica", collections]),
        .systemLibrary(name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        library("SQLite", ["CSQLite"]),
        library("Migrations", resources: [.embedInCode("sql/ledger"), .embedInCode("sql/table")]),
        library("Storage", ["Measurements", "Hashing", "Paxos", "KeyValue", "Replica", "SQLite", "Migrations", collections, heap]),
        library("Loops", [nioCore, nioPosix]),
        library("Sockets", ["Sharding", nioCore, nioPosix]),
        library("Encryption", ["Sharding", crypto, nioCore, nioSSL, x509, asn1]),
        library("Transport", ["Paxos", "KeyValue", "Sharding", "Replica", "Wire", "Sockets", "Encryption", nioCore, nioPosix]),
        // Lua comes from the system, and is linked into the program.
        .target(name: "CLua", linkerSettings: [.linkedLibrary(":liblua5.1.a"), .linkedLibrary("m")]),
        library(
            "Gateway",
            [
                "CLua", "RESP", "Measurements", "Loops", "Paxos", "Replica", "Routing", "KeyValue", "Sharding", "Sockets", "Encryption",
                collections,
                crypto,
                nioCore, nioPosix,
            ]),
        library("HTTP", ["Sharding", "Sockets", nioCore, nioPosix, nioHTTP]),
        library("StatusPage", resources: [.embedInCode("files")]),
        library("ClusterFile", ["Paxos", "KeyValue", "Sharding", "Gateway", yams]),
        library(
            "Node",
            [
                "Paxos", "KeyValue", "Sharding", "Wire", "Replica", "Routing", "SQLite", "Storage", "Sockets", "Transport", "Gateway",
                "Encryption", "Processes", "Measurements", "HTTP", "StatusPage", "Randomness", "Loops", "ClusterFile",
                nioCore, nioPosix, logging,
            ]),
        library(
            "Operator",
            [
                "Paxos", "KeyValue", "Sharding", "Storage", "Encryption", "Processes", "RESP", "ClusterFile", "Node",
                nioCore, nioPosix, nioSSL,
            ]),
        // The only target with a public interface.
        library("Decree", ["KeyValue", "Sharding", "Replica", "Gateway", "ClusterFile", "Node", logging, lifecycle]),
        // A client of any server: it knows the protocol on the wire, and nothing of what is behind it.
        .systemLibrary(name: "CEpoll"),
        library("Bench", ["Randomness", "Processes", "RESP", "CEpoll", collections, arguments]),
        .executableTarget(name: "DecreeCLI", dependencies: ["ClusterFile", "Node", "Operator", "Bench", arguments], swiftSettings: strict),
        library("Linearizability"),
        library("Fuzzing", ["Randomness"]),
        library("FaultVFS", ["Randomness", "CSQLite"]),
        .target(name: "CFiber"),
        library(
            "Simulator",
            [
                "Paxos", "KeyValue", "Sharding", "Wire", "Replica", "Routing", "Transport", "SQLite", "Storage", "FaultVFS",
                "Linearizability", "Randomness", "Hashing", "Gateway", "Loops", "RESP", "CFiber", "Node", "Operator",
                nioCore, .product(name: "NIOEmbedded", package: "swift-nio"),
            ]),
        .executableTarget(name: "decree-simulate", dependencies: ["Simulator", "Processes", arguments], swiftSettings: strict),
        library("Explorer", ["Paxos", "KeyValue"]),
        .executableTarget(name: "decree-explore", dependencies: ["Explorer", arguments], swiftSettings: strict),

        tests("Measurements", ["Measurements"]),
        tests("HTTP", ["HTTP", "Sharding", nioCore, nioPosix]),
        tests("Paxos", ["Randomness", "Hashing", "Paxos"]),
        tests("KeyValue", ["Randomness", "KeyValue"]),
        tests("Sharding", ["Sharding", "Paxos"]),
        tests("Wire", ["Randomness", "Fuzzing", "Wire", "Paxos", "KeyValue", "Sharding", nioCore]),
        tests("Replica", ["Replica", "Routing", "Paxos", "KeyValue", "Sharding", "Linearizability", "Simulator"]),
        tests("Storage", ["Randomness", "Hashing", "Storage", "SQLite", "Migrations", "Replica", "Paxos", "KeyValue"]),
        tests("Sockets", ["Sockets", "Sharding", nioCore, nioPosix, .product(name: "NIOEmbedded", package: "swift-nio")]),
        tests("Encryption", ["Randomness", "Encryption", "Sharding", nioCore]),
        tests("Transport", ["Encryption", "KeyValue", "Transport", "Wire", "Replica", "Sharding", "Sockets", "Paxos", nioCore, nioPosix]),
        tests(
            "Gateway",
            [
                "Randomness", "Fuzzing", "Measurements", "Gateway", "Loops", "Replica", "Routing", "KeyValue", "Paxos", "Sharding", nioCore,
                nioPosix,
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ]),
        tests("ClusterFile", ["ClusterFile", "Sharding", "Paxos"]),
        tests("Node", ["Node", "ClusterFile", "Sharding"]),
        tests("Operator", ["Operator", "Node", "ClusterFile", "Hashing", "KeyValue", "Sharding", "Paxos"]),
        tests("Decree", ["Decree", logging, lifecycle, signals]),
        tests("Bench", ["Randomness", "Bench", arguments]),
        tests("Linearizability", ["Randomness", "Linearizability"]),
        tests("Cluster", ["Randomness", "Linearizability", "RESP", "Processes", "Bench", arguments]),
        tests("Simulator", ["Simulator"]),
        tests("Explorer", ["Explorer"]),
        tests("FaultVFS", ["Randomness", "FaultVFS", "SQLite", "Storage", "Simulator", "Replica", "Paxos", "KeyValue"]),
    ],
    swiftLanguageModes: [.v6]
)
