import Foundation
import Testing

/// Reads the compose file as Compose does, for the fields that it uses.
enum ComposeFile {
    private static let folder = "packaging/compose/"

    static func containers() throws -> [ContainerSpec] {
        let file = try #require(try ManifestValue.documents(in: folder + "compose.yaml").first)
        let services = file.services.fields.sorted { $0.key < $1.key }
        let sources = services.flatMap { $0.value.volumes.words ?? [] }.map { $0.components(separatedBy: ":")[0] }
        let volumes = sources.filter { !$0.hasPrefix(".") }.sorted()
        let declared = file.volumes.fields.keys.sorted()
        #expect(volumes == declared, "each service has a volume of its own")
        return try services.map { try container(named: $0.key, $0.value) }
    }

    private static func container(named name: String, _ service: ManifestValue) throws -> ContainerSpec {
        var spec = try ContainerSpec(name: name)
        spec.entrypoint = service.entrypoint.words ?? spec.entrypoint
        spec.arguments = service.command.words ?? spec.arguments
        for (name, value) in service.environment.texts {
            spec.variables[name] = value.hasPrefix("${DECREE_PASSWORD:?") ? ContainerSpec.password : value
        }
        spec.hasReadOnlyRoot = service.read_only.text == "true"
        for path in service.tmpfs.items { spec.mounts[path.text] = .scratch }
        for volume in service.volumes.items {
            let parts = volume.text.components(separatedBy: ":")
            // A named volume gets the owner of the image's directory.
            spec.mounts[parts[1]] =
                parts[0].hasPrefix(".") ? .readOnlyFile(text: try ContainerSpec.text(of: folder + parts[0])) : .volume(owner: spec.user)
        }
        spec.clientPort = service.ports.words?.first?.split(separator: ":").last.flatMap { UInt16($0) } ?? 0
        spec.readinessProbe = .command(service.healthcheck.test.items.dropFirst().map(\.text))
        spec.graceSeconds = Double(service.stop_grace_period.text.dropLast()) ?? spec.graceSeconds
        return spec
    }
}
