import DecreeInspection
import Testing

@Suite struct SQLLookUpTests {
    @Test(arguments: [
        "SELECT value FROM strings WHERE key = 'é''s'", "select\ncount(*) from STRINGS where Key='é''s';",
        "SELECT value ->> '$.or' AS \"from\" FROM strings WHERE (database = 0 OR database IN (1, 2)) AND key = 'é''s' ORDER BY 1 LIMIT 3",
    ])
    func singleKeyQueryIsRecognizedAsPointLookUp(query: String) {
        let found = SQLLookUp(arguments: ["-box", "-separator", ",", query])
        #expect(found?.view == "strings" && found?.key == Array("é's".utf8))
    }

    @Test(arguments: [
        "key = 'a' OR key = 'b'", "1 OR 1 AND key = 'a'", "NOT key = 'a'", "NOT (1 AND key = 'a' AND 1)", "key = 'a' || 'b'", "key >= 'a'",
        "key = 'a' COLLATE NOCASE", "key = 'a' = 0", "value BETWEEN 1 AND key = 'a'", "CASE WHEN 1 AND key = 'a' AND 1 THEN 0 ELSE 1 END",
        "key = 'a' AND value IN (SELECT key FROM strings)", "key = 'a' AND (1, 2, 3, 4) IN set_members", "key = 'a' LIMIT 1; PRAGMA x",
        "key = 'a' AND 1 UNION SELECT * FROM strings", "1 -- AND key = 'a'", "1 /* AND key = 'a' AND */", "1 ORDER BY 1 AND key = 'a'",
        "key = x'61'", "key = \"value\"", "key = 'a", "monkey = 'a'", "",
    ])
    func conditionThatMayReadOtherKeysIsNotALookUp(condition: String) {
        #expect(SQLLookUp(arguments: ["SELECT * FROM strings WHERE " + condition]) == nil)
    }

    @Test func joinsAndMultipleQueriesAreNotLookUps() {
        for source in ["strings, set_members", "strings JOIN keys USING (key)", "low.strings"] {
            #expect(SQLLookUp(arguments: ["SELECT * FROM \(source) WHERE key = 'a'"]) == nil)
        }
        for first in ["-cmd", "SELECT * FROM keys", ".read file"] {
            #expect(SQLLookUp(arguments: [first, "SELECT * FROM strings WHERE key = 'a'"]) == nil)
        }
    }
}
