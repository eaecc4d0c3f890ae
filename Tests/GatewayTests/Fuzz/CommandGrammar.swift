import DecreeFuzzing

/// Generates requests from patterns. Most are valid, with boundary values as arguments. The others have a mutated argument list.
///
/// A word in lower case is a placeholder, `A|B` is a choice, and `[…]` is optional. A comma joins the words of one choice or option.
enum CommandGrammar {
    private static let strings: String = """
        SET str text [NX|XX|IFEQ,text|IFNE,text] [GET] [EX,int|PX,int|EXAT,int|PXAT,int|KEEPTTL]; SETEX|PSETEX str int text; GET|GETDEL|STRLEN str
        GETEX str [EX,int|PXAT,int|PERSIST]; MSET|MSETNX str text str text; MGET|EXISTS|DEL str any any; APPEND|GETSET|DELIFEQ str text
        INCR|DECR str; INCRBY|DECRBY str int; INCRBYFLOAT str real; GETRANGE str int int; SETRANGE str int text
        LCS str str [LEN|IDX] [MINMATCHLEN,int] [WITHMATCHLEN]; SETBIT str int 0|1; GETBIT str int; BITCOUNT str [int,int] [BIT|BYTE]
        BITPOS str 0|1 [int] [int] [BIT]; BITOP AND|OR|XOR|NOT str str [str]
        BITFIELD str [OVERFLOW,SAT|OVERFLOW,FAIL] SET|INCRBY i64|u63|i1|u8 int|#1 int [GET,i64,int]
        EXPIRE|PEXPIRE|EXPIREAT|PEXPIREAT any int [NX|XX|GT|LT]; TTL|PTTL|EXPIRETIME|PERSIST|TYPE|DUMP any; RENAME|RENAMENX any any
        COPY any any [DB,int] [REPLACE]; MOVE any int; SCAN int [MATCH,glob] [COUNT,int] [TYPE,hash]; KEYS glob; RANDOMKEY|DBSIZE
        OBJECT ENCODING any; MEMORY USAGE any [SAMPLES,int]; SORT|SORT_RO lst|set|zset [BY,glob] [LIMIT,int,int] [GET,glob] [DESC] [ALPHA] [STORE,any]
        """

    private static let collections: String = """
        HSET hsh text text [text,text]; HGET|HDEL|HEXISTS|HSTRLEN|HMGET hsh text; HGETALL|HLEN|HVALS hsh; HINCRBY hsh text int
        DELEX str [IFEQ,text|IFNE,text|IFDEQ,text|IFDNE,0123456789ABCDEF]; DIGEST str
        MSETEX 2 str text any text [NX|XX] [PX,int|PXAT,int|KEEPTTL]
        HINCRBYFLOAT hsh text real; HRANDFIELD hsh [int] [WITHVALUES]; HSCAN hsh int [MATCH,glob] [COUNT,int] [NOVALUES]
        HEXPIRE|HPEXPIRE|HEXPIREAT|HPEXPIREAT hsh int [NX|XX|GT|LT] FIELDS 2 text text; HTTL|HPEXPIRETIME|HPERSIST|HGETDEL hsh FIELDS 2 text text
        HGETEX hsh [PX,int|PXAT,int|PERSIST] FIELDS 2 text text; HSETEX hsh [NX|XX] [FNX|FXX] [PX,int|PXAT,int|KEEPTTL] FIELDS 2 text text text text
        SADD|SREM|SMISMEMBER set text text; SPOP|SRANDMEMBER set [int]; SMOVE set set text; SSCAN set int [COUNT,int]
        SUNION|SINTER|SDIFF|SUNIONSTORE|SINTERSTORE|SDIFFSTORE set set [set]; SINTERCARD 2 set set [LIMIT,int]
        ZADD zset [NX|XX|GT|LT] [CH] [INCR] real text [real,text]; ZINCRBY zset real text; ZREM|ZSCORE|ZMSCORE zset text
        ZRANK|ZREVRANK zset text [WITHSCORE]; ZCOUNT|ZREMRANGEBYSCORE zset bound bound; ZLEXCOUNT|ZREMRANGEBYLEX zset lex lex
        ZRANGE zset int,int|bound,bound,BYSCORE|lex,lex,BYLEX [REV] [LIMIT,int,int] [WITHSCORES]; ZREMRANGEBYRANK|ZREVRANGE zset int int
        ZRANGESTORE zset zset int,int|bound,bound,BYSCORE [REV] [LIMIT,int,int]; ZPOPMIN|ZPOPMAX|ZRANDMEMBER zset [int]; ZSCAN zset int
        ZMPOP|BZMPOP,real 2 zset zset MIN|MAX [COUNT,int]; BZPOPMIN zset real; ZINTERCARD 2 zset set [LIMIT,int]
        ZUNION|ZINTER|ZDIFF|ZUNIONSTORE,zset|ZINTERSTORE,zset 2 zset zset|set [WEIGHTS,real,real] [AGGREGATE,MIN|AGGREGATE,MAX]
        LPUSH|RPUSH|RPUSHX lst text [text,text]; LPOP|RPOP lst [int]; LRANGE|LTRIM lst int int; LINDEX lst int; LSET|LREM lst int text
        LINSERT lst BEFORE|AFTER text text; LPOS lst text [RANK,int] [COUNT,int] [MAXLEN,int]; LMOVE lst lst LEFT|RIGHT LEFT|RIGHT
        LMPOP|BLMPOP,real 2 lst lst LEFT|RIGHT [COUNT,int]; BLPOP lst lst real; BLMOVE lst lst LEFT RIGHT real
        GEOADD zset real real text; GEODIST zset text text [KM]; GEOHASH|GEOPOS zset text
        """

    private static let streams: String = """
        XADD stream [NOMKSTREAM] [MAXLEN,int|MAXLEN,~,int,LIMIT,int|MINID,id] *|id text text; XDEL stream id id; XLEN stream
        XTRIM stream MAXLEN,int|MINID,id|MAXLEN,~,int|MINID,~,id,LIMIT,int; XRANGE|XREVRANGE stream id|- id|+ [COUNT,int]
        XREAD [COUNT,int] [BLOCK,int] STREAMS stream stream id|$ id|+; XSETID stream id [ENTRIESADDED,int] [MAXDELETEDID,id]
        XGROUP CREATE|SETID stream name id|$ [ENTRIESREAD,int]; XGROUP DESTROY stream name; XGROUP CREATECONSUMER|DELCONSUMER stream name name
        XREADGROUP GROUP name name [COUNT,int] [BLOCK,int] [NOACK] STREAMS stream id|>; XACK stream name id id
        XPENDING stream name [IDLE,int] [id,id,int|-,+,int] [name]; XAUTOCLAIM stream name name int id [COUNT,int] [JUSTID]
        XCLAIM stream name name int id id [IDLE,int|TIME,int] [RETRYCOUNT,int] [FORCE] [JUSTID]
        XDELEX stream [KEEPREF|DELREF|ACKED] IDS 2 id id; XACKDEL stream name [KEEPREF|DELREF|ACKED] IDS 2 id id
        XTRIM stream MAXLEN,int|MINID,id DELREF|ACKED; XADD stream DELREF|ACKED MAXLEN,int|MINID,~,id * text text
        XINFO STREAM stream [FULL] [COUNT,int]; XINFO GROUPS stream; XINFO CONSUMERS stream name
        """

    /// Commands that the leader runs as procedures, as it does scripts.
    private static let computedText: String = """
        GEOSEARCH|GEOSEARCHSTORE,zset zset FROMMEMBER,text|FROMLONLAT,real,real BYRADIUS,real,KM|BYBOX,real,real,M [DESC] [COUNT,int] [WITHHASH|WITHDIST|WITHCOORD]
        GEORADIUS,zset,real,real|GEORADIUSBYMEMBER,zset,text real MI [COUNT,int,ANY] [STORE,zset|STOREDIST,zset]; GEOADD zset real real text
        PFADD hll text text; PFCOUNT|PFMERGE hll hll|str; SETRANGE hll int text; APPEND hll text
        """

    private static let connectionText: String = """
        MULTI|EXEC|EXEC|DISCARD|UNWATCH|RESET|READONLY; WATCH any; SELECT int; HELLO 2|3|int [SETNAME,text]; WAIT int int; SWAPDB int int
        CLIENT PAUSE int [WRITE]; CLIENT UNPAUSE; CLIENT KILL MAXAGE|ID int; CLIENT UNBLOCK int; CLIENT LIST [ID,int]; SLOWLOG GET int
        CLIENT TRACKING ON|OFF [REDIRECT,int] [BCAST] [PREFIX,text]; ACL GENPASS|LOG int; CONFIG GET glob; PUBSUB CHANNELS glob; PUBLISH text text
        CONFIG SET maxclients|slowlog-max-len|slowlog-log-slower-than|tracking-table-max-keys|list-max-listpack-size|set-max-intset-entries int
        DECREE SNAPSHOT READ text int int; DECREE LOG READ text int; EVAL|FCALL|EVALSHA text int any text; FUNCTION RESTORE text
        """

    static let data: [String] = patterns(strings) + patterns(collections) + patterns(streams)
    static let computed: [String] = patterns(computedText)
    static let connection: [String] = patterns(connectionText)

    /// Fills a key of each kind, so that commands find something.
    static let setup: [[[UInt8]]] = patterns(
        """
        SET c0 10; HSET h0 a 1 b 2 1 x; HPEXPIRE h0 50 FIELDS 1 b; SADD s0 a b 1; ZADD g0 1 a 2 b inf 1; RPUSH l0 1 2 a 1
        XADD x0 1-1 a 1; XADD x0 2-0 b 2 a 1; XGROUP CREATE x0 g 0; XREADGROUP GROUP g g COUNT 1 STREAMS x0 >
        """
    ).map { $0.split(separator: " ").map { Array($0.utf8) } }

    private static func patterns(_ text: String) -> [String] { text.split { $0 == ";" || $0 == "\n" }.map(String.init) }

    static func request(from patterns: [String], _ fuzzer: inout Fuzzer) -> [[UInt8]] {
        var words: [[UInt8]] = []
        for part in fuzzer.pick(patterns).split(separator: " ") {
            let isOptional = part.hasPrefix("[")
            if isOptional, fuzzer.isTrue(oneIn: 2) { continue }
            let choice = fuzzer.pick((isOptional ? part.dropFirst().dropLast() : part).split(separator: "|"))
            words += choice.split(separator: ",").map { word(String($0), &fuzzer) }
        }
        guard fuzzer.isTrue(oneIn: 6), words.count > 1 else { return words }
        let index = fuzzer.number(1...words.count - 1)
        switch fuzzer.number(0...3) {
        case 0: words.removeSubrange(index...)
        case 1: words.remove(at: index)
        case 2: words.insert(fuzzer.pick(words), at: index)
        default: words[index] = anyWord(&fuzzer)
        }
        return words
    }

    static func anyWord(_ fuzzer: inout Fuzzer) -> [UInt8] {
        word(fuzzer.pick(["int", "int", "real", "any", "text", "id", "glob", "STREAMS", "STORE", "COUNT", "FIELDS"]), &fuzzer)
    }

    private static let keyLetters: [String: String] = [
        "str": "c", "hsh": "h", "set": "s", "zset": "g", "lst": "l", "stream": "x", "hll": "p",
    ]

    private static func word(_ placeholder: String, _ fuzzer: inout Fuzzer) -> [UInt8] {
        if placeholder == "text", fuzzer.isTrue(oneIn: 5) { return fuzzer.bytes(0...70) }
        return Array(text(placeholder, &fuzzer).utf8)
    }

    private static func text(_ placeholder: String, _ fuzzer: inout Fuzzer) -> String {
        if let letter = keyLetters[placeholder], !fuzzer.isTrue(oneIn: 20) { return letter + fuzzer.pick(["0", "0", "0", "1"]) }
        switch placeholder {
        case "any", "str", "hsh", "set", "zset", "lst", "stream", "hll":
            return fuzzer.pick(["c", "h", "s", "g", "l", "x"]) + fuzzer.pick(["0", "1"])
        case "int": return fuzzer.isTrue(oneIn: 2) ? String(fuzzer.number(-2...4)) : String(fuzzer.boundary())
        case "real":
            let extremes = ["inf", "-inf", "nan", "-0", "1e308", "-1e308", "5e-324", "1e4931", "0.5", "85.05112878", "180", "-180", "1e14"]
            return fuzzer.isTrue(oneIn: 2) ? fuzzer.pick(extremes) : text("int", &fuzzer)
        case "bound": return fuzzer.pick(["", "("]) + text("real", &fuzzer)
        case "lex": return fuzzer.pick(["-", "+", "[a", "(a", "[", "(b"])
        case "id":
            let parts = (0..<2).map { _ in fuzzer.isTrue(oneIn: 3) ? UInt64(bitPattern: fuzzer.boundary()) : UInt64(fuzzer.number(0...2)) }
            return fuzzer.pick(["\(parts[0])-\(parts[1])", "\(parts[0])-\(parts[1])", "\(parts[0])", "(\(parts[0])", "\(parts[0])-*"])
        case "glob":
            return (0..<fuzzer.number(0...4)).map { _ in fuzzer.pick(["*", "*", "?", "[", "]", "^", "-", "\\", "h", "->a", "#"]) }.joined()
        case "name": return fuzzer.pick(["g", "g", "g", "", "other one"])
        case "text": return fuzzer.isTrue(oneIn: 6) ? text("real", &fuzzer) : fuzzer.pick(["a", "b", "1", ""])
        default: return placeholder
        }
    }
}
