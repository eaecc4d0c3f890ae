/// Reads the Kubernetes manifest as the controllers and the kubelet do, for the fields that it uses.
struct KubernetesFile {
    private let documents: [ManifestValue]

    init() throws { documents = try ManifestValue.documents(in: "packaging/kubernetes/decree.yaml") }

    func object(_ kind: String, named name: String = "decree") throws -> ManifestValue {
        guard let found = documents.first(where: { $0.kind.text == kind && $0.metadata.name.text == name }) else {
            throw HarnessFailure(description: "the manifest has no \(kind) '\(name)'")
        }
        return found
    }

    func containers() throws -> [ContainerSpec] {
        let set = try object("StatefulSet")
        return try (0..<(Int(set.spec.replicas.text) ?? 1)).map { try container(named: "\(set.metadata.name.text)-\($0)", set.spec) }
    }

    private func container(named name: String, _ set: ManifestValue) throws -> ContainerSpec {
        let pod = set.template.spec
        let container = pod.containers.items[0]
        var spec = try ContainerSpec(name: name)
        spec.host = "\(name).\(set.serviceName.text)"
        spec.entrypoint = container.command.words ?? spec.entrypoint
        spec.arguments = container.args.words ?? spec.arguments
        for variable in container.env.items { spec.variables[variable.name.text] = value(of: variable, inPod: name) }
        spec.user = "\(pod.securityContext.runAsUser.text):\(pod.securityContext.runAsGroup.text)"
        spec.hasReadOnlyRoot = container.securityContext.readOnlyRootFilesystem.text == "true"
        for mount in container.volumeMounts.items { try add(mount, of: set, to: &spec) }
        spec.clientPort = UInt16(try object("Service").spec.ports.items[0].port.text) ?? 0
        spec.livenessProbes = [container.startupProbe, container.livenessProbe].map { probe($0, of: container) }
        spec.readinessProbe = probe(container.readinessProbe, of: container)
        spec.preStop = container.lifecycle.preStop.exec.command.words ?? []
        spec.graceSeconds = Double(pod.terminationGracePeriodSeconds.text) ?? spec.graceSeconds
        return spec
    }

    private func value(of variable: ManifestValue, inPod name: String) -> String {
        if variable.valueFrom.fieldRef.fieldPath.text == "metadata.name" { return name }
        if variable.valueFrom.secretKeyRef.texts == ["name": "decree", "key": "password"] { return ContainerSpec.password }
        return variable.value.text
    }

    private func add(_ mount: ManifestValue, of set: ManifestValue, to spec: inout ContainerSpec) throws {
        let path = mount.mountPath.text
        if set.volumeClaimTemplates.items.contains(where: { $0.metadata.name.text == mount.name.text }) {
            spec.mounts[path] = .volume(owner: "0:\(Int(set.template.spec.securityContext.fsGroup.text) ?? 0)")
        }
        guard let volume = set.template.spec.volumes.items.first(where: { $0.name.text == mount.name.text }) else { return }
        if volume.emptyDir.exists {
            spec.mounts[path] = .scratch
        } else {
            for (file, text) in try object("ConfigMap", named: volume.configMap.name.text).data.texts {
                spec.mounts["\(path)/\(file)"] = .readOnlyFile(text: text)
            }
        }
    }

    private func probe(_ probe: ManifestValue, of container: ManifestValue) -> ContainerSpec.Probe {
        let port = container.ports.items.first { $0.name.text == probe.httpGet.port.text }?.containerPort ?? probe.httpGet.port
        return .get(path: probe.httpGet.path.text, port: UInt16(port.text) ?? 0)
    }
}
