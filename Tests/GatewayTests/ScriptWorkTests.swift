import Testing

@Suite struct ScriptWorkTests {
    /// Each script spends its time where Lua's instruction counter does not see it.
    @Test(arguments: [
        "return string.find(string.rep('a', 100), string.rep('a*', 30) .. 'b')",
        "while true do pcall(string.gsub, string.rep('a', 100), string.rep('a-', 30) .. 'b', '') end",
        "return string.rep('a', 4e6):find(string.rep('a', 2e6) .. 'b', 1, true)",
        "return string.rep('(', 1e6):find('%b()')",
        "xpcall(function() while true do end end, function() while true do end end)",
        "local function f(n) for i = 1, 9 do if n > 0 then coroutine.wrap(f)(n - 1) end end end f(30)",
        "table.insert({}, -2147483647, 1)",
        "while true do string.rep('', 2147483647) end",
        "local s = string.rep('\\0', 1e6) while s <= s do end",
        "local s, t = string.rep('x', 4e6), {} for i = 1, 1e5 do t[i] = s end table.sort(t)",
        "local s, t = string.rep('0', 4e6), {} for i = 1, 7000 do t[i] = s end return math.max(unpack(t))",
        "local s = 'return ' .. string.rep('a and ', 1e5) .. 'a' while true do loadstring(s) end",
        "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t} end return cmsgpack.pack(t)",
    ])
    func timeLimitStopsScriptsInsideLibraryFunctions(script: String) throws {
        let reply = try ScriptShard(requestTimeout: 100).evaluate(script).reply
        #expect(reply.hasPrefix("-ERR the script has run for 50 ms"), "\(reply)")
    }

    /// The results and errors are those of Lua 5.1's own functions.
    static let calls: [(String, String)] = [
        ("string.find('hello world', 'o w')", "5,7"),
        ("string.find('a.b', '.', 1, true)", "2,2"),
        ("string.find('abcabc', 'b', -3)", "5,5"),
        ("string.find('abc', '', 10)", "4,3"),
        ("string.find('abc', '^b')", ""),
        ("string.find('abc', '^b', 2)", "2,2"),
        ("string.find('key=value', '(%w+)=(%w+)')", "1,9,key,value"),
        ("string.find('a\\0b', '%z')", "2,2"),
        ("string.find('a\\0b', '\\0b')", "2,3"),
        ("string.match('abc', 'a.\\0x')", "ab"),
        ("string.match('  text  ', '^%s*(.-)%s*$')", "text"),
        ("string.match('aaab', '(a*)(a+)b')", "aa,a"),
        ("string.match('ab', '(a?)(a?)ab')", ","),
        ("string.match('abc', '((a)(b))')", "ab,a,b"),
        ("string.match('abc', '()b()')", "2,3"),
        ("string.match('f(a(b)c)d', '%b()')", "(a(b)c)"),
        ("string.match('f(a(b', '%b()')", ""),
        ("string.match('THE (quick) fox', '%f[%l]%a+')", "quick"),
        ("string.match('abab', '(ab)%1')", "ab"),
        ("string.match('x]-y', '[]-]+')", "]-"),
        ("string.match('abc123', '[^a-c]+')", "123"),
        ("string.match('a1 ', '%D%S%W')", "a1 "),
        ("string.match('a$b', 'a$b')", "a$b"),
        ("string.gmatch('a=1', '(%a)=(%d)')()", "a,1"),
        ("string.gfind('a^b', '^b')()", "^b"),
        ("string.gsub('abc', '', '-')", "-a-b-c-,4"),
        ("string.gsub('abc', '%w', '%0%1', 2)", "aabbc,2"),
        ("string.gsub('aaa', '^a', '%%')", "%aa,1"),
        ("string.gsub('a b', '(%a) (%a)', '%2 %1')", "b a,1"),
        ("string.gsub('abc', '.', {a = 1, b = false})", "1bc,3"),
        ("string.gsub('abc', '[ab]', string.upper)", "ABc,2"),
        ("string.gsub('abc', '()', '%1')", "1a2b3c4,4"),
        ("string.match('b', 'a[')", ""),
        ("string.match('a', 'a[')", "user_script:1: malformed pattern (missing ']')"),
        ("string.match('a', 'a%')", "user_script:1: malformed pattern (ends with '%')"),
        ("string.match('a', '(a')", "user_script:1: unfinished capture"),
        ("string.match('a', 'a)')", "user_script:1: invalid pattern capture"),
        ("string.match('a', '%1')", "user_script:1: invalid capture index"),
        ("string.match('a', '%b(')", "user_script:1: unbalanced pattern"),
        ("string.match('a', '%fa')", "user_script:1: missing '[' after '%f' in pattern"),
        ("string.match('a', string.rep('()', 33))", "user_script:1: too many captures"),
        ("string.gsub('a', 'a', '%2')", "user_script:1: invalid capture index"),
        ("string.gsub('a', 'a', {a = {}})", "user_script:1: invalid replacement value (a table)"),
        ("string.gsub('a', 'a', true)", "user_script:1: bad argument #3 to 'gsub' (string/function/table expected)"),
        ("string.rep()", "user_script:1: bad argument #1 to 'rep' (string expected, got no value)"),
    ]

    @Test(arguments: calls)
    func patternsMatchAsInLua(call: String, expected: String) throws {
        let script = """
            local isDone, result = pcall(function() return {\(call)} end)
            return isDone and table.concat(result, ',') or result
            """
        #expect(try ScriptShard().evaluate(script).reply == "$\(expected.utf8.count)\r\n\(expected)\r\n")
    }

    @Test(arguments: ["_G", "string", "getmetatable('')"])
    func aScriptCannotInsertIntoASharedTable(table: String) throws {
        let shard = try ScriptShard()
        #expect(try shard.evaluate("table.insert(\(table), 1)").reply.contains("Attempt to modify a readonly table"))
        #expect(try shard.evaluate("return #\(table)").reply == ":0\r\n")
    }
}
