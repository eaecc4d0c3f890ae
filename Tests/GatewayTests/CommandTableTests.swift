import DecreeGateway
import Testing

/// A parsed RESP2 reply.
private indirect enum Value: Hashable {
    case text(String)
    case integer(Int)
    case array([Value])

    init?(_ bytes: inout ArraySlice<UInt8>) {
        guard let type = bytes.popFirst(), let end = bytes.firstIndex(of: UInt8(ascii: "\r")) else { return nil }
        let line = String(decoding: bytes[..<end], as: UTF8.self)
        bytes = bytes[(end + 2)...]
        guard type == UInt8(ascii: "+") || Int(line) != nil else { return nil }
        let number = Int(line) ?? 0
        switch type {
        case UInt8(ascii: "+"): self = .text(line)
        case UInt8(ascii: ":"): self = .integer(number)
        case UInt8(ascii: "$") where number < 0: self = .array([])
        case UInt8(ascii: "$"):
            self = .text(String(decoding: bytes.prefix(number), as: UTF8.self))
            bytes = bytes.dropFirst(number + 2)
        case UInt8(ascii: "*"):
            var items: [Value] = []
            for _ in 0..<number {
                guard let item = Value(&bytes) else { return nil }
                items.append(item)
            }
            self = .array(items)
        default: return nil
        }
    }

    static func fields(_ map: Value) -> [String: Value] {
        var fields: [String: Value] = [:]
        for index in stride(from: 0, to: map.items.count, by: 2) { fields[map.items[index].text] = map.items[index + 1] }
        return fields
    }

    /// A row of `COMMAND` as a line of text.
    func description(since: String, group: String) -> String {
        let sorted = { (value: Value) -> String in value.items.map(\.text).sorted().joined(separator: " ") }
        let runs = items[8].items.map(Self.fields).map { run in
            let (flags, places) = (sorted(run["flags"] ?? .array([])), Self.fields(run["find_keys"] ?? .array([])))
            if places["type"]?.text == "keynum" { return "\(flags) counted" }
            let range = Self.fields(places["spec"] ?? .array([]))
            return "\(flags) \(range["lastkey"]?.integer ?? .min) \(range["keystep"]?.integer ?? .min)"
        }
        let keys = runs.joined(separator: ", ")
        let numbers = items[1].integer.description + items[3...5].map { " \($0.integer)" }.joined()
        let parts = ["\(items[0].text) \(numbers)", sorted(items[2]), sorted(items[6]), sorted(items[7]), keys, "\(since) \(group)"]
        return parts.map { $0.isEmpty ? "" : $0 + " " }.joined(separator: "| ").dropLast().description
    }

    var items: [Value] { if case .array(let items) = self { items } else { [] } }
    var text: String { if case .text(let text) = self { text } else { "" } }
    var integer: Int { if case .integer(let integer) = self { integer } else { 0 } }
}

/// Commands that Redis 7's description lacks: Valkey's, newer Redis's, and our own.
private let beyondRedis: Set = [
    "sentinel", "waitaof", "decree", "delifeq", "hgetdel", "hexpire", "hpexpire", "hexpireat", "hpexpireat", "httl", "hpttl", "hexpiretime",
    "hpexpiretime",
    "hpersist",
    "hgetex", "hsetex", "msetex", "delex", "digest", "xdelex", "xackdel",
]

/// Redis 7's description of the commands that exist here. The columns: name, arity and positions of the keys | flags | categories | tips |
/// use of the keys, and where they end | since and group.
private let described = """
    acl -2 0 0 0 | | @slow | | | 6.0.0 server
    acl|cat -2 0 0 0 | loading noscript stale | @slow | | | 6.0.0 server
    acl|deluser -3 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|dryrun -4 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 7.0.0 server
    acl|genpass -2 0 0 0 | loading noscript stale | @slow | | | 6.0.0 server
    acl|getuser 3 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|help 2 0 0 0 | loading stale | @slow | | | 6.0.0 server
    acl|list 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|load 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|log -2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|save 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|setuser -3 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|users 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 6.0.0 server
    acl|whoami 2 0 0 0 | loading noscript stale | @slow | | | 6.0.0 server
    append 3 1 1 1 | denyoom fast write | @fast @string @write | | RW insert 0 1 | 2.0.0 string
    asking 1 0 0 0 | fast | @connection @fast | | | 3.0.0 cluster
    auth -2 0 0 0 | allow_busy fast loading no_auth noscript stale | @connection @fast | | | 1.0.0 connection
    bgrewriteaof 1 0 0 0 | admin no_async_loading noscript | @admin @dangerous @slow | | | 1.0.0 server
    bgsave -1 0 0 0 | admin no_async_loading noscript | @admin @dangerous @slow | | | 1.0.0 server
    bitcount -2 1 1 1 | readonly | @bitmap @read @slow | | RO access 0 1 | 2.6.0 bitmap
    bitfield -2 1 1 1 | denyoom write | @bitmap @slow @write | | RW access update variable_flags 0 1 | 3.2.0 bitmap
    bitfield_ro -2 1 1 1 | fast readonly | @bitmap @fast @read | | RO access 0 1 | 6.0.0 bitmap
    bitop -4 2 -1 1 | denyoom write | @bitmap @slow @write | | OW update 0 1, RO access -1 1 | 2.6.0 bitmap
    bitpos -3 1 1 1 | readonly | @bitmap @read @slow | | RO access 0 1 | 2.8.7 bitmap
    blmove 6 1 2 1 | blocking denyoom write | @blocking @list @slow @write | | RW access delete 0 1, RW insert 0 1 | 6.2.0 list
    blmpop -5 0 0 0 | blocking movablekeys write | @blocking @list @slow @write | | RW access delete counted | 7.0.0 list
    blpop -3 1 -2 1 | blocking write | @blocking @list @slow @write | | RW access delete -2 1 | 2.0.0 list
    brpop -3 1 -2 1 | blocking write | @blocking @list @slow @write | | RW access delete -2 1 | 2.0.0 list
    brpoplpush 4 1 2 1 | blocking denyoom write | @blocking @list @slow @write | | RW access delete 0 1, RW insert 0 1 | 2.2.0 list
    bzmpop -5 0 0 0 | blocking movablekeys write | @blocking @slow @sortedset @write | | RW access delete counted | 7.0.0 sorted-set
    bzpopmax -3 1 -2 1 | blocking fast write | @blocking @fast @sortedset @write | | RW access delete -2 1 | 5.0.0 sorted-set
    bzpopmin -3 1 -2 1 | blocking fast write | @blocking @fast @sortedset @write | | RW access delete -2 1 | 5.0.0 sorted-set
    client -2 0 0 0 | | @slow | | | 2.4.0 connection
    client|caching 3 0 0 0 | loading noscript stale | @connection @slow | | | 6.0.0 connection
    client|getname 2 0 0 0 | loading noscript stale | @connection @slow | | | 2.6.9 connection
    client|getredir 2 0 0 0 | loading noscript stale | @connection @slow | | | 6.0.0 connection
    client|help 2 0 0 0 | loading stale | @connection @slow | | | 5.0.0 connection
    client|id 2 0 0 0 | loading noscript stale | @connection @slow | | | 5.0.0 connection
    client|info 2 0 0 0 | loading noscript stale | @connection @slow | nondeterministic_output | | 6.2.0 connection
    client|kill -3 0 0 0 | admin loading noscript stale | @admin @connection @dangerous @slow | | | 2.4.0 connection
    client|list -2 0 0 0 | admin loading noscript stale | @admin @connection @dangerous @slow | nondeterministic_output | | 2.4.0 connection
    client|no-evict 3 0 0 0 | admin loading noscript stale | @admin @connection @dangerous @slow | | | 7.0.0 connection
    client|no-touch 3 0 0 0 | loading noscript stale | @connection @slow | | | 7.2.0 connection
    client|pause -3 0 0 0 | admin loading noscript stale | @admin @connection @dangerous @slow | | | 2.9.50 connection
    client|reply 3 0 0 0 | loading noscript stale | @connection @slow | | | 3.2.0 connection
    client|setinfo 4 0 0 0 | loading noscript stale | @connection @slow | | | 7.2.0 connection
    client|setname 3 0 0 0 | loading noscript stale | @connection @slow | | | 2.6.9 connection
    client|tracking -3 0 0 0 | loading noscript stale | @connection @slow | | | 6.0.0 connection
    client|trackinginfo 2 0 0 0 | loading noscript stale | @connection @slow | | | 6.2.0 connection
    client|unblock -3 0 0 0 | admin loading noscript stale | @admin @connection @dangerous @slow | | | 5.0.0 connection
    client|unpause 2 0 0 0 | admin loading noscript stale | @admin @connection @dangerous @slow | | | 6.2.0 connection
    cluster -2 0 0 0 | | @slow | | | 3.0.0 cluster
    cluster|addslots -3 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|addslotsrange -4 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 7.0.0 cluster
    cluster|bumpepoch 2 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | nondeterministic_output | | 3.0.0 cluster
    cluster|count-failure-reports 3 0 0 0 | admin stale | @admin @dangerous @slow | nondeterministic_output | | 3.0.0 cluster
    cluster|countkeysinslot 3 0 0 0 | stale | @slow | | | 3.0.0 cluster
    cluster|delslots -3 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|delslotsrange -4 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 7.0.0 cluster
    cluster|failover -2 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|flushslots 2 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|forget 3 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|getkeysinslot 4 0 0 0 | stale | @slow | nondeterministic_output | | 3.0.0 cluster
    cluster|help 2 0 0 0 | loading stale | @slow | | | 5.0.0 cluster
    cluster|info 2 0 0 0 | stale | @slow | nondeterministic_output | | 3.0.0 cluster
    cluster|keyslot 3 0 0 0 | stale | @slow | | | 3.0.0 cluster
    cluster|links 2 0 0 0 | stale | @slow | nondeterministic_output | | 7.0.0 cluster
    cluster|meet -4 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|myid 2 0 0 0 | stale | @slow | | | 3.0.0 cluster
    cluster|nodes 2 0 0 0 | stale | @slow | nondeterministic_output | | 3.0.0 cluster
    cluster|replicas 3 0 0 0 | admin stale | @admin @dangerous @slow | nondeterministic_output | | 5.0.0 cluster
    cluster|replicate 3 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|reset -2 0 0 0 | admin noscript stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|saveconfig 2 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|set-config-epoch 3 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|setslot -4 0 0 0 | admin no_async_loading stale | @admin @dangerous @slow | | | 3.0.0 cluster
    cluster|shards 2 0 0 0 | stale | @slow | nondeterministic_output | | 7.0.0 cluster
    cluster|slaves 3 0 0 0 | admin stale | @admin @dangerous @slow | nondeterministic_output | | 3.0.0 cluster
    cluster|slots 2 0 0 0 | stale | @slow | nondeterministic_output | | 3.0.0 cluster
    command -1 0 0 0 | loading stale | @connection @slow | nondeterministic_output_order | | 2.8.13 server
    command|count 2 0 0 0 | loading stale | @connection @slow | | | 2.8.13 server
    command|docs -2 0 0 0 | loading stale | @connection @slow | nondeterministic_output_order | | 7.0.0 server
    command|getkeys -3 0 0 0 | loading stale | @connection @slow | | | 2.8.13 server
    command|getkeysandflags -3 0 0 0 | loading stale | @connection @slow | | | 7.0.0 server
    command|help 2 0 0 0 | loading stale | @connection @slow | | | 5.0.0 server
    command|info -2 0 0 0 | loading stale | @connection @slow | nondeterministic_output_order | | 2.8.13 server
    command|list -2 0 0 0 | loading stale | @connection @slow | nondeterministic_output_order | | 7.0.0 server
    config -2 0 0 0 | | @slow | | | 2.0.0 server
    config|get -3 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 2.0.0 server
    config|help 2 0 0 0 | loading stale | @slow | | | 5.0.0 server
    config|resetstat 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | request_policy:all_nodes response_policy:all_succeeded | | 2.0.0 server
    config|set -4 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | request_policy:all_nodes response_policy:all_succeeded | | 2.0.0 server
    copy -3 1 2 1 | denyoom write | @keyspace @slow @write | | RO access 0 1, OW update 0 1 | 6.2.0 generic
    dbsize 1 0 0 0 | fast readonly | @fast @keyspace @read | request_policy:all_shards response_policy:agg_sum | | 1.0.0 server
    decr 2 1 1 1 | denyoom fast write | @fast @string @write | | RW access update 0 1 | 1.0.0 string
    decrby 3 1 1 1 | denyoom fast write | @fast @string @write | | RW access update 0 1 | 1.0.0 string
    del -2 1 -1 1 | write | @keyspace @slow @write | request_policy:multi_shard response_policy:agg_sum | RM delete -1 1 | 1.0.0 generic
    discard 1 0 0 0 | allow_busy fast loading noscript stale | @fast @transaction | | | 2.0.0 transactions
    dump 2 1 1 1 | readonly | @keyspace @read @slow | nondeterministic_output | RO access 0 1 | 2.6.0 generic
    echo 2 0 0 0 | fast loading stale | @connection @fast | | | 1.0.0 connection
    eval -3 0 0 0 | movablekeys no_mandatory_keys noscript skip_monitor stale | @scripting @slow | | RW access update counted | 2.6.0 scripting
    eval_ro -3 0 0 0 | movablekeys no_mandatory_keys noscript readonly skip_monitor stale | @scripting @slow | | RO access counted | 7.0.0 scripting
    evalsha -3 0 0 0 | movablekeys no_mandatory_keys noscript skip_monitor stale | @scripting @slow | | RW access update counted | 2.6.0 scripting
    evalsha_ro -3 0 0 0 | movablekeys no_mandatory_keys noscript readonly skip_monitor stale | @scripting @slow | | RO access counted | 7.0.0 scripting
    exec 1 0 0 0 | loading noscript skip_slowlog stale | @slow @transaction | | | 1.2.0 transactions
    exists -2 1 -1 1 | fast readonly | @fast @keyspace @read | request_policy:multi_shard response_policy:agg_sum | RO -1 1 | 1.0.0 generic
    expire -3 1 1 1 | fast write | @fast @keyspace @write | | RW update 0 1 | 1.0.0 generic
    expireat -3 1 1 1 | fast write | @fast @keyspace @write | | RW update 0 1 | 1.2.0 generic
    expiretime 2 1 1 1 | fast readonly | @fast @keyspace @read | | RO access 0 1 | 7.0.0 generic
    fcall -3 0 0 0 | movablekeys no_mandatory_keys noscript skip_monitor stale | @scripting @slow | | RW access update counted | 7.0.0 scripting
    fcall_ro -3 0 0 0 | movablekeys no_mandatory_keys noscript readonly skip_monitor stale | @scripting @slow | | RO access counted | 7.0.0 scripting
    flushall -1 0 0 0 | write | @dangerous @keyspace @slow @write | request_policy:all_shards response_policy:all_succeeded | | 1.0.0 server
    flushdb -1 0 0 0 | write | @dangerous @keyspace @slow @write | request_policy:all_shards response_policy:all_succeeded | | 1.0.0 server
    function -2 0 0 0 | | @slow | | | 7.0.0 scripting
    function|delete 3 0 0 0 | noscript write | @scripting @slow @write | request_policy:all_shards response_policy:all_succeeded | | 7.0.0 scripting
    function|dump 2 0 0 0 | noscript | @scripting @slow | | | 7.0.0 scripting
    function|flush -2 0 0 0 | noscript write | @scripting @slow @write | request_policy:all_shards response_policy:all_succeeded | | 7.0.0 scripting
    function|help 2 0 0 0 | loading stale | @scripting @slow | | | 7.0.0 scripting
    function|kill 2 0 0 0 | allow_busy noscript | @scripting @slow | request_policy:all_shards response_policy:one_succeeded | | 7.0.0 scripting
    function|list -2 0 0 0 | noscript | @scripting @slow | nondeterministic_output_order | | 7.0.0 scripting
    function|load -3 0 0 0 | denyoom noscript write | @scripting @slow @write | request_policy:all_shards response_policy:all_succeeded | | 7.0.0 scripting
    function|restore -3 0 0 0 | denyoom noscript write | @scripting @slow @write | request_policy:all_shards response_policy:all_succeeded | | 7.0.0 scripting
    function|stats 2 0 0 0 | allow_busy noscript | @scripting @slow | nondeterministic_output request_policy:all_shards response_policy:special | | 7.0.0 scripting
    geoadd -5 1 1 1 | denyoom write | @geo @slow @write | | RW update 0 1 | 3.2.0 geo
    geodist -4 1 1 1 | readonly | @geo @read @slow | | RO access 0 1 | 3.2.0 geo
    geohash -2 1 1 1 | readonly | @geo @read @slow | | RO access 0 1 | 3.2.0 geo
    geopos -2 1 1 1 | readonly | @geo @read @slow | | RO access 0 1 | 3.2.0 geo
    georadius -6 1 1 1 | denyoom movablekeys write | @geo @slow @write | | RO access 0 1 | 3.2.0 geo
    georadius_ro -6 1 1 1 | readonly | @geo @read @slow | | RO access 0 1 | 3.2.10 geo
    georadiusbymember -5 1 1 1 | denyoom movablekeys write | @geo @slow @write | | RO access 0 1 | 3.2.0 geo
    georadiusbymember_ro -5 1 1 1 | readonly | @geo @read @slow | | RO access 0 1 | 3.2.10 geo
    geosearch -7 1 1 1 | readonly | @geo @read @slow | | RO access 0 1 | 6.2.0 geo
    geosearchstore -8 1 2 1 | denyoom write | @geo @slow @write | | OW update 0 1, RO access 0 1 | 6.2.0 geo
    get 2 1 1 1 | fast readonly | @fast @read @string | | RO access 0 1 | 1.0.0 string
    getbit 3 1 1 1 | fast readonly | @bitmap @fast @read | | RO access 0 1 | 2.2.0 bitmap
    getdel 2 1 1 1 | fast write | @fast @string @write | | RW access delete 0 1 | 6.2.0 string
    getex -2 1 1 1 | fast write | @fast @string @write | | RW access update 0 1 | 6.2.0 string
    getrange 4 1 1 1 | readonly | @read @slow @string | | RO access 0 1 | 2.4.0 string
    getset 3 1 1 1 | denyoom fast write | @fast @string @write | | RW access update 0 1 | 1.0.0 string
    hdel -3 1 1 1 | fast write | @fast @hash @write | | RW delete 0 1 | 2.0.0 hash
    hello -1 0 0 0 | allow_busy fast loading no_auth noscript stale | @connection @fast | | | 6.0.0 connection
    hexists 3 1 1 1 | fast readonly | @fast @hash @read | | RO 0 1 | 2.0.0 hash
    hget 3 1 1 1 | fast readonly | @fast @hash @read | | RO access 0 1 | 2.0.0 hash
    hgetall 2 1 1 1 | readonly | @hash @read @slow | nondeterministic_output_order | RO access 0 1 | 2.0.0 hash
    hincrby 4 1 1 1 | denyoom fast write | @fast @hash @write | | RW access update 0 1 | 2.0.0 hash
    hincrbyfloat 4 1 1 1 | denyoom fast write | @fast @hash @write | | RW access update 0 1 | 2.6.0 hash
    hkeys 2 1 1 1 | readonly | @hash @read @slow | nondeterministic_output_order | RO access 0 1 | 2.0.0 hash
    hlen 2 1 1 1 | fast readonly | @fast @hash @read | | RO 0 1 | 2.0.0 hash
    hmget -3 1 1 1 | fast readonly | @fast @hash @read | | RO access 0 1 | 2.0.0 hash
    hmset -4 1 1 1 | denyoom fast write | @fast @hash @write | | RW update 0 1 | 2.0.0 hash
    hrandfield -2 1 1 1 | readonly | @hash @read @slow | nondeterministic_output | RO access 0 1 | 6.2.0 hash
    hscan -3 1 1 1 | readonly | @hash @read @slow | nondeterministic_output | RO access 0 1 | 2.8.0 hash
    hset -4 1 1 1 | denyoom fast write | @fast @hash @write | | RW update 0 1 | 2.0.0 hash
    hsetnx 4 1 1 1 | denyoom fast write | @fast @hash @write | | RW insert 0 1 | 2.0.0 hash
    hstrlen 3 1 1 1 | fast readonly | @fast @hash @read | | RO 0 1 | 3.2.0 hash
    hvals 2 1 1 1 | readonly | @hash @read @slow | nondeterministic_output_order | RO access 0 1 | 2.0.0 hash
    incr 2 1 1 1 | denyoom fast write | @fast @string @write | | RW access update 0 1 | 1.0.0 string
    incrby 3 1 1 1 | denyoom fast write | @fast @string @write | | RW access update 0 1 | 1.0.0 string
    incrbyfloat 3 1 1 1 | denyoom fast write | @fast @string @write | | RW access update 0 1 | 2.6.0 string
    info -1 0 0 0 | loading stale | @dangerous @slow | nondeterministic_output request_policy:all_shards response_policy:special | | 1.0.0 server
    keys 2 0 0 0 | readonly | @dangerous @keyspace @read @slow | nondeterministic_output_order request_policy:all_shards | | 1.0.0 generic
    lastsave 1 0 0 0 | fast loading stale | @admin @dangerous @fast | nondeterministic_output | | 1.0.0 server
    latency -2 0 0 0 | | @slow | | | 2.8.13 server
    latency|help 2 0 0 0 | loading stale | @slow | | | 2.8.13 server
    latency|doctor 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes response_policy:special | | 2.8.13 server
    latency|graph 3 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes response_policy:special | | 2.8.13 server
    latency|histogram -2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes response_policy:special | | 7.0.0 server
    latency|history 3 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes response_policy:special | | 2.8.13 server
    latency|latest 2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes response_policy:special | | 2.8.13 server
    latency|reset -2 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | request_policy:all_nodes response_policy:all_succeeded | | 2.8.13 server
    lcs -3 1 2 1 | readonly | @read @slow @string | | RO access 1 1 | 7.0.0 string
    lindex 3 1 1 1 | readonly | @list @read @slow | | RO access 0 1 | 1.0.0 list
    linsert 5 1 1 1 | denyoom write | @list @slow @write | | RW insert 0 1 | 2.2.0 list
    llen 2 1 1 1 | fast readonly | @fast @list @read | | RO 0 1 | 1.0.0 list
    lmove 5 1 2 1 | denyoom write | @list @slow @write | | RW access delete 0 1, RW insert 0 1 | 6.2.0 list
    lmpop -4 0 0 0 | movablekeys write | @list @slow @write | | RW access delete counted | 7.0.0 list
    lpop -2 1 1 1 | fast write | @fast @list @write | | RW access delete 0 1 | 1.0.0 list
    lpos -3 1 1 1 | readonly | @list @read @slow | | RO access 0 1 | 6.0.6 list
    lpush -3 1 1 1 | denyoom fast write | @fast @list @write | | RW insert 0 1 | 1.0.0 list
    lpushx -3 1 1 1 | denyoom fast write | @fast @list @write | | RW insert 0 1 | 2.2.0 list
    lrange 4 1 1 1 | readonly | @list @read @slow | | RO access 0 1 | 1.0.0 list
    lrem 4 1 1 1 | write | @list @slow @write | | RW delete 0 1 | 1.0.0 list
    lset 4 1 1 1 | denyoom write | @list @slow @write | | RW update 0 1 | 1.0.0 list
    ltrim 4 1 1 1 | write | @list @slow @write | | RW delete 0 1 | 1.0.0 list
    memory -2 0 0 0 | | @slow | | | 4.0.0 server
    memory|help 2 0 0 0 | loading stale | @slow | | | 4.0.0 server
    memory|doctor 2 0 0 0 | | @slow | nondeterministic_output request_policy:all_shards response_policy:special | | 4.0.0 server
    memory|malloc-stats 2 0 0 0 | | @slow | nondeterministic_output request_policy:all_shards response_policy:special | | 4.0.0 server
    memory|purge 2 0 0 0 | | @slow | request_policy:all_shards response_policy:all_succeeded | | 4.0.0 server
    memory|stats 2 0 0 0 | | @slow | nondeterministic_output request_policy:all_shards response_policy:special | | 4.0.0 server
    memory|usage -3 2 2 1 | readonly | @read @slow | | RO 0 1 | 4.0.0 server
    mget -2 1 -1 1 | fast readonly | @fast @read @string | request_policy:multi_shard | RO access -1 1 | 1.0.0 string
    module -2 0 0 0 | | @slow | | | 4.0.0 server
    module|help 2 0 0 0 | loading stale | @slow | | | 5.0.0 server
    module|list 2 0 0 0 | admin noscript | @admin @dangerous @slow | nondeterministic_output_order | | 4.0.0 server
    monitor 1 0 0 0 | admin loading noscript stale | @admin @dangerous @slow | | | 1.0.0 server
    mset -3 1 -1 2 | denyoom write | @slow @string @write | request_policy:multi_shard response_policy:all_succeeded | OW update -1 2 | 1.0.1 string
    msetnx -3 1 -1 2 | denyoom write | @slow @string @write | request_policy:multi_shard response_policy:agg_min | OW insert -1 2 | 1.0.1 string
    multi 1 0 0 0 | allow_busy fast loading noscript stale | @fast @transaction | | | 1.2.0 transactions
    move 3 1 1 1 | fast write | @fast @keyspace @write | | RW access delete 0 1 | 1.0.0 generic
    object -2 0 0 0 | | @slow | | | 2.2.3 generic
    object|encoding 3 2 2 1 | readonly | @keyspace @read @slow | nondeterministic_output | RO 0 1 | 2.2.3 generic
    object|help 2 0 0 0 | loading stale | @keyspace @slow | | | 6.2.0 generic
    object|refcount 3 2 2 1 | readonly | @keyspace @read @slow | nondeterministic_output | RO 0 1 | 2.2.3 generic
    persist 2 1 1 1 | fast write | @fast @keyspace @write | | RW update 0 1 | 2.2.0 generic
    pexpire -3 1 1 1 | fast write | @fast @keyspace @write | | RW update 0 1 | 2.6.0 generic
    pexpireat -3 1 1 1 | fast write | @fast @keyspace @write | | RW update 0 1 | 2.6.0 generic
    pexpiretime 2 1 1 1 | fast readonly | @fast @keyspace @read | | RO access 0 1 | 7.0.0 generic
    pfadd -2 1 1 1 | denyoom fast write | @fast @hyperloglog @write | | RW insert 0 1 | 2.8.9 hyperloglog
    pfcount -2 1 -1 1 | readonly | @hyperloglog @read @slow | | RW access -1 1 | 2.8.9 hyperloglog
    pfmerge -2 1 -1 1 | denyoom write | @hyperloglog @slow @write | | RW access insert 0 1, RO access -1 1 | 2.8.9 hyperloglog
    ping -1 0 0 0 | fast | @connection @fast | request_policy:all_shards response_policy:all_succeeded | | 1.0.0 connection
    psetex 4 1 1 1 | denyoom write | @slow @string @write | | OW update 0 1 | 2.6.0 string
    psubscribe -2 0 0 0 | loading noscript pubsub stale | @pubsub @slow | | | 2.0.0 pubsub
    pttl 2 1 1 1 | fast readonly | @fast @keyspace @read | nondeterministic_output | RO access 0 1 | 2.6.0 generic
    publish 3 0 0 0 | fast loading pubsub stale | @fast @pubsub | | | 2.0.0 pubsub
    pubsub -2 0 0 0 | | @slow | | | 2.8.0 pubsub
    pubsub|channels -2 0 0 0 | loading pubsub stale | @pubsub @slow | | | 2.8.0 pubsub
    pubsub|help 2 0 0 0 | loading stale | @slow | | | 6.2.0 pubsub
    pubsub|numpat 2 0 0 0 | loading pubsub stale | @pubsub @slow | | | 2.8.0 pubsub
    pubsub|numsub -2 0 0 0 | loading pubsub stale | @pubsub @slow | | | 2.8.0 pubsub
    pubsub|shardchannels -2 0 0 0 | loading pubsub stale | @pubsub @slow | | | 7.0.0 pubsub
    pubsub|shardnumsub -2 0 0 0 | loading pubsub stale | @pubsub @slow | | | 7.0.0 pubsub
    punsubscribe -1 0 0 0 | loading noscript pubsub stale | @pubsub @slow | | | 2.0.0 pubsub
    quit -1 0 0 0 | allow_busy fast loading no_auth noscript stale | @connection @fast | | | 1.0.0 connection
    randomkey 1 0 0 0 | readonly | @keyspace @read @slow | nondeterministic_output request_policy:all_shards | | 1.0.0 generic
    readonly 1 0 0 0 | fast loading stale | @connection @fast | | | 3.0.0 cluster
    readwrite 1 0 0 0 | fast loading stale | @connection @fast | | | 3.0.0 cluster
    rename 3 1 2 1 | write | @keyspace @slow @write | | RW access delete 0 1, OW update 0 1 | 1.0.0 generic
    renamenx 3 1 2 1 | fast write | @fast @keyspace @write | | RW access delete 0 1, OW insert 0 1 | 1.0.0 generic
    reset 1 0 0 0 | allow_busy fast loading no_auth noscript stale | @connection @fast | | | 6.2.0 connection
    restore -4 1 1 1 | denyoom write | @dangerous @keyspace @slow @write | | OW update 0 1 | 2.6.0 generic
    role 1 0 0 0 | fast loading noscript stale | @admin @dangerous @fast | | | 2.8.12 server
    rpop -2 1 1 1 | fast write | @fast @list @write | | RW access delete 0 1 | 1.0.0 list
    rpoplpush 3 1 2 1 | denyoom write | @list @slow @write | | RW access delete 0 1, RW insert 0 1 | 1.2.0 list
    rpush -3 1 1 1 | denyoom fast write | @fast @list @write | | RW insert 0 1 | 1.0.0 list
    rpushx -3 1 1 1 | denyoom fast write | @fast @list @write | | RW insert 0 1 | 2.2.0 list
    sadd -3 1 1 1 | denyoom fast write | @fast @set @write | | RW insert 0 1 | 1.0.0 set
    save 1 0 0 0 | admin no_async_loading no_multi noscript | @admin @dangerous @slow | | | 1.0.0 server
    scan -2 0 0 0 | readonly | @keyspace @read @slow | nondeterministic_output request_policy:special | | 2.8.0 generic
    scard 2 1 1 1 | fast readonly | @fast @read @set | | RO 0 1 | 1.0.0 set
    script -2 0 0 0 | | @slow | | | 2.6.0 scripting
    script|exists -3 0 0 0 | noscript | @scripting @slow | request_policy:all_shards response_policy:agg_logical_and | | 2.6.0 scripting
    script|flush -2 0 0 0 | noscript | @scripting @slow | request_policy:all_nodes response_policy:all_succeeded | | 2.6.0 scripting
    script|help 2 0 0 0 | loading stale | @scripting @slow | | | 5.0.0 scripting
    script|kill 2 0 0 0 | allow_busy noscript | @scripting @slow | request_policy:all_shards response_policy:one_succeeded | | 2.6.0 scripting
    script|load 3 0 0 0 | noscript stale | @scripting @slow | request_policy:all_nodes response_policy:all_succeeded | | 2.6.0 scripting
    sdiff -2 1 -1 1 | readonly | @read @set @slow | nondeterministic_output_order | RO access -1 1 | 1.0.0 set
    sdiffstore -3 1 -1 1 | denyoom write | @set @slow @write | | OW update 0 1, RO access -1 1 | 1.0.0 set
    select 2 0 0 0 | fast loading stale | @connection @fast | | | 1.0.0 connection
    set -3 1 1 1 | denyoom write | @slow @string @write | | RW access update variable_flags 0 1 | 1.0.0 string
    setbit 4 1 1 1 | denyoom write | @bitmap @slow @write | | RW access update 0 1 | 2.2.0 bitmap
    setex 4 1 1 1 | denyoom write | @slow @string @write | | OW update 0 1 | 2.0.0 string
    setnx 3 1 1 1 | denyoom fast write | @fast @string @write | | OW insert 0 1 | 1.0.0 string
    setrange 4 1 1 1 | denyoom write | @slow @string @write | | RW update 0 1 | 2.2.0 string
    shutdown -1 0 0 0 | admin allow_busy loading no_multi noscript stale | @admin @dangerous @slow | | | 1.0.0 server
    sinter -2 1 -1 1 | readonly | @read @set @slow | nondeterministic_output_order | RO access -1 1 | 1.0.0 set
    sintercard -3 0 0 0 | movablekeys readonly | @read @set @slow | | RO access counted | 7.0.0 set
    sinterstore -3 1 -1 1 | denyoom write | @set @slow @write | | OW update 0 1, RO access -1 1 | 1.0.0 set
    sismember 3 1 1 1 | fast readonly | @fast @read @set | | RO 0 1 | 1.0.0 set
    slowlog -2 0 0 0 | | @slow | | | 2.2.12 server
    slowlog|get -2 0 0 0 | admin loading stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes | | 2.2.12 server
    slowlog|help 2 0 0 0 | loading stale | @slow | | | 6.2.0 server
    slowlog|len 2 0 0 0 | admin loading stale | @admin @dangerous @slow | nondeterministic_output request_policy:all_nodes response_policy:agg_sum | | 2.2.12 server
    slowlog|reset 2 0 0 0 | admin loading stale | @admin @dangerous @slow | request_policy:all_nodes response_policy:all_succeeded | | 2.2.12 server
    smembers 2 1 1 1 | readonly | @read @set @slow | nondeterministic_output_order | RO access 0 1 | 1.0.0 set
    smismember -3 1 1 1 | fast readonly | @fast @read @set | | RO access 0 1 | 6.2.0 set
    smove 4 1 2 1 | fast write | @fast @set @write | | RW access delete 0 1, RW insert 0 1 | 1.0.0 set
    sort -2 1 1 1 | denyoom movablekeys write | @dangerous @list @set @slow @sortedset @write | | RO access 0 1 | 1.0.0 generic
    sort_ro -2 1 1 1 | movablekeys readonly | @dangerous @list @read @set @slow @sortedset | | RO access 0 1 | 7.0.0 generic
    spop -2 1 1 1 | fast write | @fast @set @write | nondeterministic_output | RW access delete 0 1 | 1.0.0 set
    spublish 3 1 1 1 | fast loading pubsub stale | @fast @pubsub | | not_key 0 1 | 7.0.0 pubsub
    srandmember -2 1 1 1 | readonly | @read @set @slow | nondeterministic_output | RO access 0 1 | 1.0.0 set
    srem -3 1 1 1 | fast write | @fast @set @write | | RW delete 0 1 | 1.0.0 set
    sscan -3 1 1 1 | readonly | @read @set @slow | nondeterministic_output | RO access 0 1 | 2.8.0 set
    ssubscribe -2 1 -1 1 | loading noscript pubsub stale | @pubsub @slow | | not_key -1 1 | 7.0.0 pubsub
    strlen 2 1 1 1 | fast readonly | @fast @read @string | | RO 0 1 | 2.2.0 string
    subscribe -2 0 0 0 | loading noscript pubsub stale | @pubsub @slow | | | 2.0.0 pubsub
    substr 4 1 1 1 | readonly | @read @slow @string | | RO access 0 1 | 1.0.0 string
    sunion -2 1 -1 1 | readonly | @read @set @slow | nondeterministic_output_order | RO access -1 1 | 1.0.0 set
    sunionstore -3 1 -1 1 | denyoom write | @set @slow @write | | OW update 0 1, RO access -1 1 | 1.0.0 set
    sunsubscribe -1 1 -1 1 | loading noscript pubsub stale | @pubsub @slow | | not_key -1 1 | 7.0.0 pubsub
    swapdb 3 0 0 0 | fast write | @dangerous @fast @keyspace @write | | | 4.0.0 server
    time 1 0 0 0 | fast loading stale | @fast | nondeterministic_output | | 2.6.0 server
    touch -2 1 -1 1 | fast readonly | @fast @keyspace @read | request_policy:multi_shard response_policy:agg_sum | RO -1 1 | 3.2.1 generic
    ttl 2 1 1 1 | fast readonly | @fast @keyspace @read | nondeterministic_output | RO access 0 1 | 1.0.0 generic
    type 2 1 1 1 | fast readonly | @fast @keyspace @read | | RO 0 1 | 1.0.0 generic
    unlink -2 1 -1 1 | fast write | @fast @keyspace @write | request_policy:multi_shard response_policy:agg_sum | RM delete -1 1 | 4.0.0 generic
    unsubscribe -1 0 0 0 | loading noscript pubsub stale | @pubsub @slow | | | 2.0.0 pubsub
    unwatch 1 0 0 0 | allow_busy fast loading noscript stale | @fast @transaction | | | 2.2.0 transactions
    wait 3 0 0 0 | | @connection @slow | request_policy:all_shards response_policy:agg_min | | 3.0.0 generic
    watch -2 1 -1 1 | allow_busy fast loading noscript stale | @fast @transaction | | RO -1 1 | 2.2.0 transactions
    xack -4 1 1 1 | fast write | @fast @stream @write | | RW update 0 1 | 5.0.0 stream
    xadd -5 1 1 1 | denyoom fast write | @fast @stream @write | nondeterministic_output | RW update 0 1 | 5.0.0 stream
    xautoclaim -6 1 1 1 | fast write | @fast @stream @write | nondeterministic_output | RW delete 0 1 | 6.2.0 stream
    xclaim -6 1 1 1 | fast write | @fast @stream @write | nondeterministic_output | RW update 0 1 | 5.0.0 stream
    xdel -3 1 1 1 | fast write | @fast @stream @write | | RW delete 0 1 | 5.0.0 stream
    xgroup -2 0 0 0 | | @slow | | | 5.0.0 stream
    xgroup|create -5 2 2 1 | denyoom write | @slow @stream @write | | RW insert 0 1 | 5.0.0 stream
    xgroup|createconsumer 5 2 2 1 | denyoom write | @slow @stream @write | | RW insert 0 1 | 6.2.0 stream
    xgroup|delconsumer 5 2 2 1 | write | @slow @stream @write | | RW delete 0 1 | 5.0.0 stream
    xgroup|destroy 4 2 2 1 | write | @slow @stream @write | | RW delete 0 1 | 5.0.0 stream
    xgroup|help 2 0 0 0 | loading stale | @slow @stream | | | 5.0.0 stream
    xgroup|setid -5 2 2 1 | write | @slow @stream @write | | RW update 0 1 | 5.0.0 stream
    xinfo -2 0 0 0 | | @slow | | | 5.0.0 stream
    xinfo|consumers 4 2 2 1 | readonly | @read @slow @stream | nondeterministic_output | RO access 0 1 | 5.0.0 stream
    xinfo|groups 3 2 2 1 | readonly | @read @slow @stream | | RO access 0 1 | 5.0.0 stream
    xinfo|help 2 0 0 0 | loading stale | @slow @stream | | | 5.0.0 stream
    xinfo|stream -3 2 2 1 | readonly | @read @slow @stream | | RO access 0 1 | 5.0.0 stream
    xlen 2 1 1 1 | fast readonly | @fast @read @stream | | RO 0 1 | 5.0.0 stream
    xpending -3 1 1 1 | readonly | @read @slow @stream | nondeterministic_output | RO access 0 1 | 5.0.0 stream
    xrange -4 1 1 1 | readonly | @read @slow @stream | | RO access 0 1 | 5.0.0 stream
    xread -4 0 0 0 | blocking movablekeys readonly | @blocking @read @slow @stream | | RO access -1 1 | 5.0.0 stream
    xreadgroup -7 0 0 0 | blocking movablekeys write | @blocking @slow @stream @write | | RO access -1 1 | 5.0.0 stream
    xrevrange -4 1 1 1 | readonly | @read @slow @stream | | RO access 0 1 | 5.0.0 stream
    xsetid -3 1 1 1 | denyoom fast write | @fast @stream @write | | RW update 0 1 | 5.0.0 stream
    xtrim -4 1 1 1 | write | @slow @stream @write | nondeterministic_output | RW delete 0 1 | 5.0.0 stream
    zadd -4 1 1 1 | denyoom fast write | @fast @sortedset @write | | RW update 0 1 | 1.2.0 sorted-set
    zcard 2 1 1 1 | fast readonly | @fast @read @sortedset | | RO 0 1 | 1.2.0 sorted-set
    zcount 4 1 1 1 | fast readonly | @fast @read @sortedset | | RO access 0 1 | 2.0.0 sorted-set
    zdiff -3 0 0 0 | movablekeys readonly | @read @slow @sortedset | | RO access counted | 6.2.0 sorted-set
    zdiffstore -4 1 1 1 | denyoom movablekeys write | @slow @sortedset @write | | OW update 0 1, RO access counted | 6.2.0 sorted-set
    zincrby 4 1 1 1 | denyoom fast write | @fast @sortedset @write | | RW access update 0 1 | 1.2.0 sorted-set
    zinter -3 0 0 0 | movablekeys readonly | @read @slow @sortedset | | RO access counted | 6.2.0 sorted-set
    zintercard -3 0 0 0 | movablekeys readonly | @read @slow @sortedset | | RO access counted | 7.0.0 sorted-set
    zinterstore -4 1 1 1 | denyoom movablekeys write | @slow @sortedset @write | | OW update 0 1, RO access counted | 2.0.0 sorted-set
    zlexcount 4 1 1 1 | fast readonly | @fast @read @sortedset | | RO access 0 1 | 2.8.9 sorted-set
    zmpop -4 0 0 0 | movablekeys write | @slow @sortedset @write | | RW access delete counted | 7.0.0 sorted-set
    zmscore -3 1 1 1 | fast readonly | @fast @read @sortedset | | RO access 0 1 | 6.2.0 sorted-set
    zpopmax -2 1 1 1 | fast write | @fast @sortedset @write | | RW access delete 0 1 | 5.0.0 sorted-set
    zpopmin -2 1 1 1 | fast write | @fast @sortedset @write | | RW access delete 0 1 | 5.0.0 sorted-set
    zrandmember -2 1 1 1 | readonly | @read @slow @sortedset | nondeterministic_output | RO access 0 1 | 6.2.0 sorted-set
    zrange -4 1 1 1 | readonly | @read @slow @sortedset | | RO access 0 1 | 1.2.0 sorted-set
    zrangebylex -4 1 1 1 | readonly | @read @slow @sortedset | | RO access 0 1 | 2.8.9 sorted-set
    zrangebyscore -4 1 1 1 | readonly | @read @slow @sortedset | | RO access 0 1 | 1.0.5 sorted-set
    zrangestore -5 1 2 1 | denyoom write | @slow @sortedset @write | | OW update 0 1, RO access 0 1 | 6.2.0 sorted-set
    zrank -3 1 1 1 | fast readonly | @fast @read @sortedset | | RO access 0 1 | 2.0.0 sorted-set
    zrem -3 1 1 1 | fast write | @fast @sortedset @write | | RW delete 0 1 | 1.2.0 sorted-set
    zremrangebylex 4 1 1 1 | write | @slow @sortedset @write | | RW delete 0 1 | 2.8.9 sorted-set
    zremrangebyrank 4 1 1 1 | write | @slow @sortedset @write | | RW delete 0 1 | 2.0.0 sorted-set
    zremrangebyscore 4 1 1 1 | write | @slow @sortedset @write | | RW delete 0 1 | 1.2.0 sorted-set
    zrevrange -4 1 1 1 | readonly | @read @slow @sortedset | | RO access 0 1 | 1.2.0 sorted-set
    zrevrangebylex -4 1 1 1 | readonly | @read @slow @sortedset | | RO access 0 1 | 2.8.9 sorted-set
    zrevrangebyscore -4 1 1 1 | readonly | @read @slow @sortedset | | RO access 0 1 | 2.2.0 sorted-set
    zrevrank -3 1 1 1 | fast readonly | @fast @read @sortedset | | RO access 0 1 | 2.0.0 sorted-set
    zscan -3 1 1 1 | readonly | @read @slow @sortedset | nondeterministic_output | RO access 0 1 | 2.8.0 sorted-set
    zscore 3 1 1 1 | fast readonly | @fast @read @sortedset | | RO access 0 1 | 1.2.0 sorted-set
    zunion -3 0 0 0 | movablekeys readonly | @read @slow @sortedset | | RO access counted | 6.2.0 sorted-set
    zunionstore -4 1 1 1 | denyoom movablekeys write | @slow @sortedset @write | | OW update 0 1, RO access counted | 2.0.0 sorted-set
    """

@Suite struct CommandTableTests {
    private func rows(_ client: TestClient, _ words: String...) throws -> [Value] {
        try client.send(request(words))
        var bytes = try client.receivedBytes()[...]
        let value = try #require(Value(&bytes))
        #expect(bytes.isEmpty)
        return value.items
    }

    @Test func wrongArgumentCountErrorNamesEveryCommand() throws {
        let client = try TestClient()
        var checked = 0
        for row in try rows(client, "COMMAND") {
            for command in [row] + row.items[9].items {
                let name = command.items[0].text
                let words = name.split(separator: "|").map(String.init)
                let arity = command.items[1].integer
                var wrong = [abs(arity) - 1]
                if arity > 0 { wrong.append(arity + 1) }
                for count in wrong where count >= words.count {
                    let arguments = words + Array(repeating: "x", count: count - words.count)
                    try client.send(request(arguments))
                    #expect(try client.received() == "-ERR wrong number of arguments for '\(name)' command\r\n", "\(arguments)")
                    checked += 1
                }
            }
        }
        #expect(checked > 50)
        #expect(client.service.requests.isEmpty, "nothing of it reaches the service")
    }

    @Test func commandCountListInfoAndDocsAgree() throws {
        let client = try TestClient()
        let names = try rows(client, "COMMAND").map { $0.items[0].text }
        #expect(try client.ask("COMMAND", "COUNT") == ":\(names.count)\r\n")
        let listed = try rows(client, "COMMAND", "LIST").map(\.text)
        #expect(listed.filter { !$0.contains("|") } == names && listed.contains("client|list"), "with subcommands, as Redis 7 has it")
        #expect(try rows(client, "COMMAND", "INFO").map { $0.items[0].text } == names)
        let docs = try rows(client, "COMMAND", "DOCS")
        #expect(stride(from: 0, to: docs.count, by: 2).map { docs[$0].text } == names)
        #expect(Set(names).count == names.count)
        #expect(names.contains("get") && names.contains("decree"))
    }

    @Test func commandsAreDescribedAsRedisDescribesThem() throws {
        let client = try TestClient()
        var documents: [String: [String: Value]] = [:]
        func keep(_ items: [Value]) {
            for index in stride(from: 0, to: items.count, by: 2) {
                let fields = Value.fields(items[index + 1])
                documents[items[index].text] = fields
                keep(fields["subcommands"]?.items ?? [])
            }
        }
        keep(try rows(client, "COMMAND", "DOCS"))
        var lines: [String] = []
        for command in try rows(client, "COMMAND") where !beyondRedis.contains(command.items[0].text) {
            for row in [command] + command.items[9].items where !["script|show", "cluster|myshardid"].contains(row.items[0].text) {
                let document = documents[row.items[0].text] ?? [:]
                lines.append(row.description(since: document["since"]?.text ?? "", group: document["group"]?.text ?? ""))
            }
        }
        let expected = described.split(separator: "\n").map(String.init)
        for line in lines where !expected.contains(line) { Issue.record("not as in Redis: \(line)") }
        #expect(lines.count == expected.count)
    }

    @Test func subcommandsAreFoundByTheirFullNames() throws {
        let client = try TestClient()
        #expect(
            try rows(client, "COMMAND", "INFO", "CLIENT|ID", "client|nothing", "nothing|id").map { $0.items.first?.text } == [
                "client|id", nil, nil,
            ])
        #expect(try rows(client, "COMMAND", "DOCS", "client|id").first?.text == "client|id")
        #expect(try client.ask("client|id").hasPrefix("-ERR unknown command 'client|id'"))
    }

    @Test func commandListCanBeFiltered() throws {
        let client = try TestClient()
        #expect(
            try rows(client, "COMMAND", "LIST", "FILTERBY", "PATTERN", "c*GET*").map(\.text) == [
                "cluster|forget", "cluster|getkeysinslot",
                "client|getname", "client|getredir", "command|getkeys", "command|getkeysandflags", "config|get",
            ])
        #expect(try rows(client, "COMMAND", "LIST", "filterby", "aclcat", "Admin").map(\.text).contains("client|list"))
        #expect(try rows(client, "COMMAND", "LIST", "FILTERBY", "MODULE", "json").isEmpty)
        for wrong in [["x"], ["FILTERBY"], ["FILTERBY", "PATTERN"], ["FILTERBY", "NAME", "x"]] {
            try client.send(request(["COMMAND", "LIST"] + wrong))
            #expect(try client.received() == "-ERR syntax error\r\n")
        }
    }

    @Test func containerCommandsHaveHelpSubcommand() throws {
        let client = try TestClient()
        for name in ["CLIENT", "COMMAND", "CONFIG", "DECREE", "OBJECT"] {
            #expect(try rows(client, name, "HELP").count >= 3, "\(name)")
        }
    }
}
