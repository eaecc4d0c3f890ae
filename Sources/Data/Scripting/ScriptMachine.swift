import DecreeCLua
import DecreeHashing
import DecreeRESP
import DecreeRESPWriter
import NIOCore

/// The answer to `redis.acl_check_cmd`. The raw values are the return codes of the C callback `ScriptHost.mayCall`.
enum CallPermission: Int32 {
    case granted = 1
    case denied = 0
    case unknownCommand = -1
    case wrongArguments = -2
}

protocol ScriptCallbacks: AnyObject {
    func call(_ arguments: Arguments, version: ProtocolVersion) -> Reply
    /// Checks whether the ACLs allow the script's user to send this command, without executing it.
    func mayCall(_ arguments: Arguments) -> CallPermission
    func log(level: Int, _ text: String)
    /// Whether to abort the script. It is called about every thousand steps, and before a costly call into Lua's library. A step is about
    /// one Lua instruction.
    func shouldStop(after steps: Int) -> Bool
}

/// A Lua 5.1 interpreter with the environment that Redis scripts expect. Only one thread may use it at a time.
final class ScriptMachine {
    enum RunResult {
        /// The reply, encoded in RESP. It may be an error.
        case reply([UInt8])
        case stopped
        case outOfMemory
    }

    private let memoryBytesMax: Int
    private var machine: OpaquePointer?
    fileprivate var caller: (any ScriptCallbacks)?
    fileprivate var replyBytes: [UInt8] = []
    /// The reply to the last `redis.call`. Lua reads it from this buffer.
    private var callReply = ByteBuffer()

    /// The most memory that `replyBytes` and `callReply` each keep between runs.
    private static let retainedBufferBytesMax: Int = 64 << 10

    init(memoryBytesMax: Int) { self.memoryBytesMax = memoryBytesMax }

    deinit { if let machine { ScriptMachineDestroy(machine) } }

    /// Runs a script. `hash` is the hash of its source, in hexadecimal.
    func run(_ call: Script.Call, of source: [UInt8], hash: [UInt8], version: ProtocolVersion, for caller: any ScriptCallbacks) -> RunResult
    {
        runInLua(source, named: hash, for: caller) { machine, name, source in
            call.withOperands { ScriptMachineRun(machine, name, source, $0, Int32(version.rawValue)) }
        }
    }

    /// Runs a function of a library. `hash` is that of the library's source.
    func run(function call: Script.Call, of source: [UInt8], hash: [UInt8], version: ProtocolVersion, for caller: any ScriptCallbacks)
        -> RunResult
    {
        runInLua(source, named: Self.libraryPrefix + hash, for: caller) { machine, name, source in
            withCString([UInt8](call.name)) { function in
                call.withOperands { ScriptMachineCallFunction(machine, name, source, function, $0, Int32(version.rawValue)) }
            }
        }
    }

    /// Runs a library's source, and returns the functions that it registers, or an error. `CLua.h` describes the reply's format.
    func loadLibrary(_ source: [UInt8], hash: [UInt8], for caller: any ScriptCallbacks) -> RunResult {
        runInLua(source, named: Self.libraryPrefix + hash, for: caller) { ScriptMachineLoadLibrary($0, $1, $2) }
    }

    /// Distinguishes a library's name from that of a script with the same source.
    private static let libraryPrefix = Array("library ".utf8)

    /// Compiles a script. Returns the error, or nil on success.
    func compile(_ source: [UInt8], hash: [UInt8], for caller: any ScriptCallbacks) -> [UInt8]? {
        switch runInLua(source, named: hash, for: caller, { ScriptMachineCompile($0, $1, $2) }) {
        case .reply(let error): return error.isEmpty ? nil : error
        case .stopped, .outOfMemory: return Array("-ERR the script is too large to be compiled\r\n".utf8)
        }
    }

    /// Calls `run` with the machine, the name and the source, and returns how the run ended.
    private func runInLua(
        _ source: [UInt8], named name: [UInt8], for caller: any ScriptCallbacks,
        _ run: (OpaquePointer, UnsafePointer<CChar>?, ScriptBytes) -> ScriptEnd
    ) -> RunResult {
        self.caller = caller
        defer {
            self.caller = nil
            replyBytes.removeAll(keepingCapacity: replyBytes.count <= Self.retainedBufferBytesMax)
            if callReply.capacity > Self.retainedBufferBytesMax { callReply = ByteBuffer() }
        }
        guard let machine = machine ?? makeMachine() else { return .outOfMemory }
        switch source.withUnsafeBytes({ source in withCString(name) { run(machine, $0, ScriptBytes(source)) } }) {
        case ScriptFinished:
            return .reply(replyBytes.count > Self.retainedBufferBytesMax ? replyBytes : replyBytes.withUnsafeBytes { [UInt8]($0) })
        case ScriptStopped: return .stopped
        default:
            // Discard the machine, since what the script left behind may fill all its memory.
            ScriptMachineDestroy(machine)
            self.machine = nil
            return .outOfMemory
        }
    }

    private func makeMachine() -> OpaquePointer? {
        let host = ScriptHost(
            owner: Unmanaged.passUnretained(self).toOpaque(),
            call: { owner, arguments, count, version in ScriptMachine.fromOwner(owner).call(arguments, count, version) },
            mayCall: { owner, arguments, count in
                Arguments.withBorrowed(arguments, count) { ScriptMachine.fromOwner(owner).caller?.mayCall($0) ?? .denied }.rawValue
            },
            log: { owner, level, text in
                ScriptMachine.fromOwner(owner).caller?.log(level: Int(level), String(decoding: text.bytes, as: UTF8.self))
            },
            hash: { _, text, digits in
                for (index, digit) in SHA1.hexDigest([UInt8](text.bytes)).enumerated() { digits?[index] = CChar(digit) }
            },
            charge: { owner, steps in ScriptMachine.fromOwner(owner).caller?.shouldStop(after: steps) ?? false ? 1 : 0 },
            write: { owner, bytes, count in
                ScriptMachine.fromOwner(owner).replyBytes += UnsafeRawBufferPointer(start: bytes, count: count)
            })
        machine = ScriptMachineCreate(host, memoryBytesMax)
        return machine
    }

    private static func fromOwner(_ owner: UnsafeMutableRawPointer?) -> ScriptMachine {
        guard let owner else { fatalError("invariant violated: a Lua callback has its owner") }
        return Unmanaged<ScriptMachine>.fromOpaque(owner).takeUnretainedValue()
    }

    private func call(_ arguments: UnsafePointer<ScriptBytes>?, _ count: Int, _ version: Int32) -> ScriptBytes {
        let version: ProtocolVersion = version == 3 ? .resp3 : .resp2
        let reply = Arguments.withBorrowed(arguments, count) { caller?.call($0, version: version) ?? .null }
        callReply.clear()
        callReply.write(reply, as: version)
        // The pointer may escape the closure, because the buffer is not changed or freed until the next `redis.call`.
        return callReply.withUnsafeReadableBytes { ScriptBytes($0) }
    }

    private func withCString<Result>(_ hash: [UInt8], _ body: (UnsafePointer<CChar>?) -> Result) -> Result {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: hash.count + 1) { name in
            hash.withUnsafeBytes { UnsafeMutableRawBufferPointer(name).copyMemory(from: $0) }
            name[hash.count] = 0
            return body(name.baseAddress)
        }
    }
}

extension ScriptBytes {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) {
        self.init(start: bytes.baseAddress?.assumingMemoryBound(to: CChar.self), count: bytes.count)
    }

    fileprivate var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }
}

extension Arguments {
    fileprivate static func withBorrowed<Result>(_ start: UnsafePointer<ScriptBytes>?, _ count: Int, to body: (Arguments) -> Result)
        -> Result
    {
        withBorrowed(count: count, { UnsafeBufferPointer(start: start, count: count)[$0].bytes }, to: body)
    }
}

extension Script.Call {
    fileprivate func withOperands(_ body: (ScriptOperands) -> ScriptEnd) -> ScriptEnd {
        withUnsafeTemporaryAllocation(of: ScriptBytes.self, capacity: keysAndArguments.count + 1) { all in
            for index in 0..<keysAndArguments.count { all.initializeElement(at: index, to: ScriptBytes(keysAndArguments[index])) }
            return body(ScriptOperands(all: all.baseAddress, count: keysAndArguments.count, keyCount: keyCount))
        }
    }
}
