import DecreeRESP
import Glibc

/// A server that answers each command with the same bytes, or as a test specifies. It is used to measure the load generator itself.
package final class EchoServer {
    /// Maps a command to its answer.
    package typealias Answer = (UnsafeBufferPointer<UInt8>) -> [UInt8]

    private let listener: Int32
    private let answer: Answer
    private var poller: Poller
    private var clients: [Int: Client] = [:]

    /// A connection, with the bytes of a command that is still incomplete.
    private final class Client {
        var input = ByteQueue(capacity: 65_536)
        var output = ByteQueue(capacity: 4096)
        var scanner = RequestScanner()
    }

    package let port: Int

    /// Listens on `port`, or with 0 on any free port.
    package init(port: Int, answer: @escaping Answer = { _ in EchoServer.ok }) throws(BenchFailure) {
        self.answer = answer
        poller = try Poller()
        let listener = try Socket.bound(to: port, SOCK_STREAM)
        var bound = sockaddr_in()
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        _ = withUnsafeMutablePointer(to: &bound) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(listener, $0, &size) }
        }
        self.listener = listener
        self.port = Int(UInt16(bigEndian: bound.sin_port))
        poller.add(listener, as: Int(listener), forWriting: false)
    }

    deinit {
        close(listener)
    }

    /// Serves until `control` stops it. It notices that within a tenth of a second.
    package func run(control: LoadControl = LoadControl()) {
        while !control.isStopping {
            for event in 0..<poller.wait(nanoseconds: Clock.second / 10) {
                let (index, _) = poller.readyEvent(event)
                if index == Int(listener) { accept() } else { serve(Int32(index)) }
            }
        }
    }

    private func accept() {
        let socket = Glibc.accept(listener, nil, nil)
        guard socket >= 0 else { return }
        Socket.setNoDelay(socket)
        clients[Int(socket)] = Client()
        poller.add(socket, as: Int(socket), forWriting: false)
    }

    private func serve(_ socket: Int32) {
        guard let client = clients[Int(socket)] else { return }
        let freeSpace = client.input.freeSpace(65_536)
        let count = recv(socket, freeSpace.baseAddress, freeSpace.count, 0)
        client.input.commit(max(0, count))
        guard count > 0, (try? answerRequests(of: client)) != nil else {
            clients[Int(socket)] = nil
            close(socket)
            return
        }
        let bytes = client.output.bytes
        // The answers fit easily into the kernel's send buffer, as long as the client reads them.
        send(socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
        client.output.removeAll()
    }

    private func answerRequests(of client: Client) throws(ProtocolError) {
        while try client.scanner.scan(UnsafeRawBufferPointer(client.input.bytes)) != .incomplete {
            let end = client.scanner.position
            client.output.append(answer(UnsafeBufferPointer(rebasing: client.input.bytes[..<end])))
            client.input.removeFirst(end)
            client.scanner.reset()
        }
    }

    package static let ok = Array("+OK\r\n".utf8)
}
