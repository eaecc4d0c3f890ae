package import NIOCore
package import NIOSSL

extension Authority {
    /// Encrypts a connection that another node relays. The socket has the relay's address, so the certificate is checked for the name of
    /// `node` instead, as between peers. `context` must not verify host names.
    package func handler(_ context: NIOSSLContext, relayedTo node: String) throws -> any ChannelHandler {
        try NIOSSLClientHandler(context: context, serverHostname: nil) { chain, promise in
            verify(chain, promise) { (try? $0.get())?.contains(node) == true }
        }
    }
}
