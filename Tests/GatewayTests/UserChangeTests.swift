import DecreeGateway
import DecreeRESP
import DecreeRouting
import NIOCore
import NIOEmbedded
import Testing

@Suite("Users as Redis and Valkey have them") struct UserChangeTests {
    @Test func rulesMayNameCommandsThatOnlyOtherServersHave() throws {
        _ = try Users(text: "user app on sanitize-payload ~* resetchannels alldbs +@all -debug -config|rewrite -@json -ft.search")
        #expect(throws: UsersFileError.self) { try Users(text: "user app off -debgu") }
    }

    @Test func userIsLimitedToItsDatabases() throws {
        let client = try TestClient()
        client.gateway.setUsers(try Users(text: "user default on nopass ~* &* db=1,2 +@all"))
        for words in [["GET", "a"], ["SELECT", "3"], ["FLUSHALL"]] {
            try client.send(request(words))
            #expect(try client.received().hasPrefix("-NOPERM"))
        }
        #expect(try client.ask("SELECT", "1") == "+OK\r\n" && client.ask("SET", "a", "1") == "+OK\r\n")
        #expect(try client.ask("MOVE", "a", "0").hasPrefix("-NOPERM") && client.ask("COPY", "a", "b", "DB", "0").hasPrefix("-NOPERM"))
        #expect(try client.ask("COPY", "a", "b", "DB", "2") == ":1\r\n")
    }

    @Test(arguments: [
        ("+select|0 +select|2", "0 2"), ("+@all -select +SELECT|1", "1"), ("+select +select|1", "0 1 2"), ("+select|1 -select", ""),
        ("+select|1 -@connection +select|2", "2"), ("+select|1 -@all", ""), ("+select|1 (+select|2) +debug|object", "1 2"),
        ("+select|1 +select|2 db=1", "1"),
    ])
    func aclRuleCanLimitCommandToGivenFirstArgument(rules: String, allowed: String) throws {
        var changes = ACLUserChanges()
        _ = try changes.apply(
            .set(name: "default", rules: ["-@all"] + rules.split(separator: " ").map(String.init)), usersFromFiles: .unrestricted)
        for users in [changes.applied(to: .unrestricted), try Users(text: "user default on nopass \(rules)")] {
            let client = try TestClient()
            client.gateway.setUsers(users)
            #expect(
                try ["0", "1", "2", "10"].filter { try client.ask("SELECT", $0) == "+OK\r\n" }.prefix(3).joined(separator: " ") == allowed)
        }
    }

    @Test func firstArgumentRuleIgnoresASCIICaseAndGrantsNoKeyAccess() throws {
        let client = try TestClient()
        client.gateway.setUsers(try Users(text: "user default on nopass +ping|aÉ +get|k"))
        #expect(try client.ask("PING", "AÉ").hasPrefix("$3"))
        for reply in [try client.ask("PING", "aé"), try client.ask("PING"), try client.ask("GET", "k")] {
            #expect(reply.hasPrefix("-NOPERM"))
        }
    }

    @Test(arguments: [
        "-select|0", "+select|", "+select|0|1", "+config|get|port", "+config|nothing", "+selcet|0", "+@json|a", "+get|a +set",
    ])
    func invalidFirstArgumentRuleIsRefused(rule: String) {
        var changes = ACLUserChanges()
        #expect(throws: RequestError.self) { try changes.apply(.set(name: "a", rules: [rule]), usersFromFiles: .unrestricted) }
    }

    @Test func aclChangesOverrideFilesUntilReload() throws {
        let (client, files) = (try TestClient(), try Users(text: "user default on nopass ~* &* +@all\nuser old on >p ~a* +get"))
        var changes = ACLUserChanges()
        func listed(after request: ACLUserChangeRequest) throws -> String {
            _ = try changes.apply(request, usersFromFiles: files)
            client.gateway.setUsers(changes.applied(to: files))
            return try client.ask("ACL", "LIST")
        }
        #expect(try listed(after: .set(name: "old", rules: ["+set", "(~b*", "+get)"])).contains("~a* resetchannels -@all +get +set (~b* "))
        #expect(try !listed(after: .delete(names: ["old"])).contains("user old"))
        #expect(try listed(after: .reloadFromFiles).contains("-@all +get\r\n"))
        let refused: [ACLUserChangeRequest] = [
            .delete(names: ["default"]), .set(name: "a on", rules: []), .set(name: "a", rules: ["~x ~*"]),
            .set(name: "a", rules: ["~x\nuser"]),
            .set(name: "a", rules: ["on", "+nothing"]),
        ]
        for request in refused { #expect(throws: RequestError.self) { try changes.apply(request, usersFromFiles: files) } }
        #expect(changes.version == 3)
    }

    /// Which of the passwords `old`, `new` and `own` let `app` log in.
    private func passwords(_ changes: ACLUserChanges, files: String) throws -> String {
        let client = try TestClient()
        client.gateway.setUsers(changes.applied(to: try Users(text: files)))
        return try ["old", "new", "own"].filter { try client.ask("AUTH", "app", $0) == "+OK\r\n" }.joined(separator: " ")
    }

    private func changes(_ rules: String, files: String) throws -> ACLUserChanges {
        var changes = ACLUserChanges()
        _ = try changes.apply(.set(name: "app", rules: rules.split(separator: " ").map(String.init)), usersFromFiles: Users(text: files))
        return changes
    }

    @Test(arguments: [
        ("+set", "", ""), (">own", "", ""), ("+set", "user app off >old +get", ""), ("+set", "user app on >new +get", "new"),
        (">own", "user app on >new +get", "new own"), ("resetpass >own", "user app on >new +get", "own"),
        ("off", "user app on >new +get", ""), (">own", "user app on >old +get", "old own"),
    ])
    func aclChangesAreAppliedOnTopOfEditedUsersFile(rules: String, edited: String, accepted: String) throws {
        #expect(try passwords(changes(rules, files: "user app on >old +get"), files: edited) == accepted)
    }

    @Test func aclPasswordChangeDoesNotPreservePermissionsRemovedFromFile() throws {
        let client = try TestClient()
        let changes = try changes(">own", files: "user app on >old ~* +@all")
        client.gateway.setUsers(changes.applied(to: try Users(text: "user app on >old ~* +@read")))
        #expect(try client.ask("AUTH", "app", "own") == "+OK\r\n")
        #expect(try client.ask("SET", "a", "1").hasPrefix("-NOPERM"))
    }

    @Test func userCreatedByACLCommandIsDeletedOnceFileAddsThenDropsIt() throws {
        let (created, files) = (try changes("on >own", files: ""), try Users(text: "user app on >old"))
        #expect(try passwords(created, files: "") == "own")
        let half = try #require(created.recordingFileDefinitions(from: files, at: "a", of: ["a", "b"]))
        #expect(half.recordingFileDefinitions(from: files, at: "a", of: ["a", "b"]) == nil)
        #expect(try passwords(half, files: "") == "own", "the other node has yet to get the line")
        let based = try #require(half.recordingFileDefinitions(from: files, at: "b", of: ["a", "b"]))
        #expect(based.recordingFileDefinitions(from: files, at: "a", of: ["a", "b"]) == nil)
        #expect(try passwords(based, files: "user app on >old") == "own")
        #expect(try passwords(based, files: "") == "")
    }

    @Test func passwordSetByACLCommandIsDeletedOnceFileAddsThenDropsIt() throws {
        let added = try changes(">own", files: "user app on >old")
        let based = try #require(added.recordingFileDefinitions(from: Users(text: "user app on >own"), at: "a", of: ["a"]))
        #expect(try passwords(based, files: "user app on >own") == "own")
        #expect(try passwords(based, files: "user app on >old") == "old")
    }

    @Test func aclDeluserDropsPasswordsOfUserRemovedFromFiles() throws {
        var changes = try changes(">own", files: "user app on >old")
        _ = try changes.apply(.delete(names: ["app"]), usersFromFiles: Users(text: ""))
        #expect(try passwords(changes, files: "user app on >old") == "")
    }

    @Test func defaultUserEditedByACLStillNeedsLoginIfFileLosesItsUsers() throws {
        var changes = ACLUserChanges()
        _ = try changes.apply(.set(name: "default", rules: ["-keys"]), usersFromFiles: Users(text: "user default on >old ~* +@all"))
        #expect(changes.applied(to: .unrestricted).needsLogin)
    }

    @Test func subscribeWaitsUntilUsersAreLoaded() throws {
        let client = try TestClient()
        client.gateway.holdCommandsUntilUsersLoad()
        #expect(try client.ask("SUBSCRIBE", "news") == "")
        client.gateway.setUsers(.rejectingAllLogins(because: "its files lack the users"))
        #expect(try client.received() == "-NOAUTH its files lack the users\r\n")
    }

    @Test func removingAbsentPasswordFailsInCommandButNotInFile() throws {
        let files = try Users(text: "user app on >right <wrong")
        var changes = ACLUserChanges()
        for rules in [["<wrong"], ["!" + String(repeating: "a", count: 64)], ["<right", "<right"], ["nopass", "<right"]] {
            #expect(throws: RequestError.self) { try changes.apply(.set(name: "app", rules: rules), usersFromFiles: files) }
        }
        #expect(try changes.apply(.set(name: "app", rules: [">new", "<right"]), usersFromFiles: files) == .ok)
        #expect(changes.version == 1)
    }

    @Test func keyCommandsWaitUntilUsersAreLoaded() throws {
        let client = try TestClient()
        client.gateway.holdCommandsUntilUsersLoad()
        #expect(try client.ask("PING") == "+PONG\r\n" && client.ask("GET", "a") == "")
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(6))
        #expect(try client.received().hasPrefix("-UNAVAILABLE") && client.ask("SET", "a", "1") == "")
        client.gateway.setUsers(try Users(text: "user default on >secret ~* +@all"))
        #expect(try client.received().hasPrefix("-NOAUTH") && client.service.requests.isEmpty)
    }

    @Test func gatewayForwardsPasswordOnlyAsHash() throws {
        let client = try TestClient()
        #expect(try client.ask("ACL", "SETUSER", "a", ">") == "+OK\r\n")
        let hash = "#e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        #expect(client.service.administered == [.nodeWide(.changeUsers(.set(name: "a", rules: [hash])))])
    }
}
