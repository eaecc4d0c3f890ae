import DecreeClusterFile
import DecreeSharding
import Testing

/// Cluster files as templates write them, and as people paste them.
@Suite struct TemplateFormsTests {
    private func text(node: String = "", shard: String = "", _ settings: String = "") -> String {
        "cluster: c\nnodes:\n  n: { datacenter: A, peer: h:1, client: h:2, \(node) }\nshards:\n  s: { keys: '*', \(shard) }\n\(settings)\n"
    }

    private func problem(_ text: String) -> String? {
        #expect(throws: ConfigurationProblem.self) { try ClusterFile.parse(text, file: "c") }?.description
    }

    /// Expects both texts to give the same cluster and rows. Equal rows mean that a node of an earlier release can read the map.
    private func expectSame(_ text: String, as plain: String) throws {
        let (file, expected) = (try ParsedFile(text: text), try ParsedFile(text: plain))
        #expect(file.cluster == expected.cluster, "\(text)")
        #expect(file.rows == expected.rows, "\(text)")
    }

    @Test func emptyOrFalseFieldCountsAsOmitted() throws {
        for node in ["drained: false", "drained: No", "http: null", "sentinel: ''", "socket: off", "listen: ~"] {
            try expectSame(text(node: node), as: text())
        }
        for shard in ["removed: false", "witnesses: []", "leader: ''", "nodes: null"] { try expectSame(text(shard: shard), as: text()) }
        for setting in [
            "limits:", "limits: null", "reads:", "idle-timeout: none", "keyspace-events: none", "keyspace-events: ''", "family-delimiter:",
        ] { try expectSame(text(setting), as: text()) }
        try expectSame(text("limits:\n  snapshots: 2\n  log-slots:"), as: text("limits: { snapshots: 2 }"))
    }

    @Test func storedFamilyDelimiterNoneIsReadAsNoDelimiter() throws {
        var rows = try ParsedFile(text: text()).rows
        rows.set("settings/family-delimiter", to: "none")
        #expect(try rows.cluster(source: "the map").settings.families == KeyFamilies())
        #expect(try ParsedFile(text: text("family-delimiter: ~")).cluster.settings.families == KeyFamilies(delimiter: "~"))
    }

    @Test func emptyValueIsAnErrorForSecurityRequiredAndUnknownFields() {
        #expect(problem(text("tls:")) == "c:6: tls: has no value: name the folder of the certificates, or leave the field out")
        #expect(problem(text("users: |")) == "c:6: users: has no value: fill it in, or leave the field out")
        #expect(problem(text("users-file: null")) == "c:6: users-file: has no value: fill it in, or leave the field out")
        #expect(problem(text().replacing("datacenter: A", with: "datacenter: ''")) == "c:3: nodes.n.datacenter: has no value")
        #expect(problem(text("limtis:"))?.hasPrefix("c:6: limtis: is not known here") == true)
    }

    @Test func tlsValueFalseIsParsedAsAFolderName() throws {
        #expect(try ParsedFile(text: text("tls: false")).cluster.encryption?.folder == "false")
    }

    @Test(arguments: ["|-\n  user a off", ">-\n  user a off", "'user a off'"]) func singleUserNeedsNoTrailingNewline(users: String) throws {
        let file = try ParsedFile(text: text("users: \(users)"))
        #expect(try ParsedFile(text: file.rows.text(withAccessOf: file.text)).hasSameAccessSettings(of: file))
    }

    @Test func yamlMergeKeySuppliesMissingFields() throws {
        let anchored = text().replacing("n: {", with: "n: &n {")
        let merged = anchored.replacing("shards:", with: "  m: { peer: h:3, <<: [{ client: h:4 }, *n] }\nshards:")
        try expectSame(merged, as: text().replacing("shards:", with: "  m: { peer: h:3, client: h:4, datacenter: A }\nshards:"))
        let doubling = (1...40).map { "&m\($0) { <<: [*m\($0 - 1), *m\($0 - 1)] }" }.joined(separator: ", ")
        for value in ["word", "[&m0 {}, \(doubling)]"] {
            #expect(problem(text(node: "<<: \(value)"))?.hasPrefix("c:3: nodes.n: '<<' takes fields") == true)
        }
    }

    @Test(arguments: [
        ("  s:", "\ts:", "line 5 has a tab in column 1"),
        ("cluster: ", "cluster:\u{A0}", "line 1 has a no-break space (U+00A0) in column 9"),
        ("shards", "\u{200B}shards", "line 4 has a zero-width space (U+200B) in column 1"),
    ])
    func parseErrorNamesInvisibleCharacterOnlyIfItIsTheCause(plain: String, pasted: String, hint: String) {
        let valid = text("users: |\n  user a off").replacing("nodes:", with: "nodes: #\tharmless\u{A0}")
        #expect(problem(valid.replacing(plain, with: pasted))?.hasSuffix(hint + ": type it again, with plain spaces") == true)
        #expect(problem(valid + "reads: fast")?.contains("type it again") == false)
    }
}
