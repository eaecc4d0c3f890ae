import ArgumentParser
import DecreeClient
import DecreeClusterFile
import DecreeLaunch

/// How a command reaches a running cluster.
struct Connection: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The client address of any node. By default DECREE_ENDPOINT, 127.0.0.1:7001 or 127.0.0.1:6379.", valueName: "host:port"))
    var endpoint: String?

    @OptionGroup var login: Login

    var access: NodeAccess {
        get throws(ExitFailure) {
            try login.access(endpoint: endpoint ?? Variable.endpoint.text ?? Self.localEndpoint ?? SingleNode.defaultEndpoint)
        }
    }

    /// The address of the local node, from the environment variables, as in a node's container.
    private static var localEndpoint: String? { Variable.data.text == nil ? nil : try? NodeOptions.parse([]).local.endpoint() }
}

struct Login: ParsableArguments {
    @Option(help: ArgumentHelp("The ACL user to log in as. The password comes from DECREE_PASSWORD.", valueName: "name"))
    var user: String?

    @OptionGroup var encryption: TLSOptions

    /// The login options that were given, quoted for a shell, each with a leading space.
    var shellArguments: String {
        let options = [("--tls", encryption.tls), ("--certificate", encryption.certificate), ("--key", encryption.key), ("--user", user)]
        return options.compactMap { name, value in value.map { " \(name) '\($0.replacing("'", with: "'\\''"))'" } }.joined()
    }

    func access(endpoint: String) throws(ExitFailure) -> NodeAccess {
        let user = user ?? Variable.user.text
        let password = try Secret.readEnvironment(Secret.passwordVariable)
        return try encryption.access(endpoint: endpoint, user: user, password: password ?? (user == nil ? nil : ""))
    }
}

struct TLSOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Connect with TLS, and trust this CA certificate.", valueName: "authority.pem"))
    var tls: String?

    @Option(help: ArgumentHelp("The client certificate, for a cluster with clients: certified.", valueName: "name.pem"))
    var certificate: String?

    @Option(help: ArgumentHelp("Its private key. By default name.key beside it, or else the same file.", valueName: "name.key"))
    var key: String?

    func validate() throws {
        guard certificate == nil || tls != nil else { throw ValidationError("--certificate needs --tls with the authority's certificate") }
        guard key == nil || certificate != nil else { throw ValidationError("--key needs --certificate") }
    }

    func access(endpoint: String, user: String? = nil, password: String? = nil) throws(ExitFailure) -> NodeAccess {
        // Refuse a login in the address, since later error messages would print its password.
        guard !endpoint.contains("@") else {
            throw .usage("a node's address is HOST:PORT, without a login: give --user, and the password in DECREE_PASSWORD")
        }
        var own: ClientCertificate?
        if let certificate { own = try ClientCertificate(path: certificate, keyPath: key) }
        return NodeAccess(endpoint: endpoint, user: user, password: password, authorityPath: tls, certificate: own)
    }
}
