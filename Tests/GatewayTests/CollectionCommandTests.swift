import Testing

/// Commands that run in order on one connection, with the replies that Redis gives.
private let exchanges: [Exchange] = [
    Exchange("HSET h a 1 b 2 c xyz", ":3\r\n"),
    Exchange("HSET h a 5 d 4", ":1\r\n"),
    Exchange("HSETNX h a 9", ":0\r\n"),
    Exchange("HSETNX h e 9", ":1\r\n"),
    Exchange("HMSET h f 6", "+OK\r\n"),
    Exchange("HSET h a", "-ERR wrong number of arguments for 'hset' command\r\n"),
    Exchange("HGET h a", "$1\r\n5\r\n"),
    Exchange("HGET h nope", "$-1\r\n", resp3: "_\r\n"),
    Exchange("HMGET h a nope b", "*3\r\n$1\r\n5\r\n$-1\r\n$1\r\n2\r\n", resp3: "*3\r\n$1\r\n5\r\n_\r\n$1\r\n2\r\n"),
    Exchange("HMGET nokey a b", "*2\r\n$-1\r\n$-1\r\n", resp3: "*2\r\n_\r\n_\r\n"),
    Exchange("HGETALL nokey", "*0\r\n", resp3: "%0\r\n"),
    Exchange("HLEN h", ":6\r\n"),
    Exchange("HLEN nokey", ":0\r\n"),
    Exchange("HEXISTS h a", ":1\r\n"),
    Exchange("HEXISTS h zz", ":0\r\n"),
    Exchange("HSTRLEN h c", ":3\r\n"),
    Exchange("HDEL h a zz b", ":2\r\n"),
    Exchange("HINCRBY h n 5", ":5\r\n"),
    Exchange("HINCRBY h c 5", "-ERR hash value is not an integer\r\n"),
    Exchange("HINCRBY h n 9223372036854775807", "-ERR increment or decrement would overflow\r\n"),
    Exchange("HINCRBYFLOAT h n 1.5", "$3\r\n6.5\r\n"),
    Exchange("HINCRBYFLOAT h c 1.5", "-ERR hash value is not a float\r\n"),
    Exchange("HINCRBYFLOAT h n abc", "-ERR value is not a valid float\r\n"),
    Exchange("TYPE h", "+hash\r\n"),
    Exchange("GET h", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("LPUSH h a", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("GEOPOS nokey a", "*1\r\n*-1\r\n", resp3: "*1\r\n_\r\n"),
    Exchange("SET s str", "+OK\r\n"),
    Exchange("HSET s a 1", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("HGETALL s", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("SADD s a", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("ZADD s 1 a", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("LPUSH s a", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("XADD s * a b", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("STRLEN h", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("APPEND h x", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("INCR h", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("GETRANGE h 0 1", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"),
    Exchange("MGET h s", "*2\r\n$-1\r\n$3\r\nstr\r\n", resp3: "*2\r\n_\r\n$3\r\nstr\r\n"),
    Exchange("HRANDFIELD nokey", "$-1\r\n", resp3: "_\r\n"),
    Exchange("HRANDFIELD nokey 5", "*0\r\n"),
    Exchange("HRANDFIELD h 0", "*0\r\n"),
    Exchange("HRANDFIELD h 2 foo", "-ERR syntax error\r\n"),
    Exchange("EXISTS h s nokey", ":2\r\n"),
    Exchange("EXPIRE h 100", ":1\r\n"),
    Exchange("PERSIST h", ":1\r\n"),
    Exchange("RENAME h h2", "+OK\r\n"),
    Exchange("EXISTS h", ":0\r\n"),
    Exchange("HLEN h2", ":5\r\n"),
    Exchange("COPY h2 h3", ":1\r\n"),
    Exchange("HLEN h3", ":5\r\n"),
    Exchange("DEL h2 h3", ":2\r\n"),
    Exchange("EXISTS h2 h3", ":0\r\n"),
    Exchange("SADD a 1 2 3 4", ":4\r\n"),
    Exchange("SADD a 4 5", ":1\r\n"),
    Exchange("SADD b 3 4 9", ":3\r\n"),
    Exchange("SCARD a", ":5\r\n"),
    Exchange("SISMEMBER a 3", ":1\r\n"),
    Exchange("SISMEMBER a 30", ":0\r\n"),
    Exchange("SMISMEMBER a 3 30 4", "*3\r\n:1\r\n:0\r\n:1\r\n"),
    Exchange("SMISMEMBER nokey 3 30", "*2\r\n:0\r\n:0\r\n"),
    Exchange("SINTER a nokey", "*0\r\n", resp3: "~0\r\n"),
    Exchange("SDIFF nokey a", "*0\r\n", resp3: "~0\r\n"),
    Exchange("SINTERCARD 2 a b", ":2\r\n"),
    Exchange("SINTERCARD 2 a b LIMIT 1", ":1\r\n"),
    Exchange("SINTERCARD 0 a", "-ERR numkeys should be greater than 0\r\n"),
    Exchange("SINTERCARD 5 a b", "-ERR Number of keys can't be greater than number of args\r\n"),
    Exchange("SINTERCARD 2 a b LIMIT -1", "-ERR LIMIT can't be negative\r\n"),
    Exchange("SINTERSTORE d a b", ":2\r\n"),
    Exchange("SUNIONSTORE d a b", ":6\r\n"),
    Exchange("SCARD d", ":6\r\n"),
    Exchange("SDIFFSTORE d nokey a", ":0\r\n"),
    Exchange("EXISTS d", ":0\r\n"),
    Exchange("SMOVE a b 1", ":1\r\n"),
    Exchange("SMOVE a b 100", ":0\r\n"),
    Exchange("SREM a 2 3 77", ":2\r\n"),
    Exchange("SPOP nokey", "$-1\r\n", resp3: "_\r\n"),
    Exchange("SPOP nokey 3", "*0\r\n", resp3: "~0\r\n"),
    Exchange("SPOP a 0", "*0\r\n", resp3: "~0\r\n"),
    Exchange("SPOP a -1", "-ERR value is out of range, must be positive\r\n"),
    Exchange("SRANDMEMBER nokey", "$-1\r\n", resp3: "_\r\n"),
    Exchange("SRANDMEMBER nokey 4", "*0\r\n"),
    Exchange("SSCAN b 0 MATCH 9", "*2\r\n$1\r\n0\r\n*1\r\n$1\r\n9\r\n"),
    Exchange("SADD one x", ":1\r\n"),
    Exchange("SPOP one", "$1\r\nx\r\n"),
    Exchange("SRANDMEMBER one", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZADD z 1 a 2 b 3 c", ":3\r\n"),
    Exchange("ZADD z 1.5 a", ":0\r\n"),
    Exchange("ZADD z CH 2 a 2 b 4 d", ":2\r\n"),
    Exchange("ZADD z NX 9 a 5 e", ":1\r\n"),
    Exchange("ZADD z XX 9 a 5 f", ":0\r\n"),
    Exchange("ZADD z GT 8 a 7 b", ":0\r\n"),
    Exchange("ZADD z LT 1 a", ":0\r\n"),
    Exchange("ZADD z INCR 2.5 a", "$3\r\n3.5\r\n", resp3: ",3.5\r\n"),
    Exchange("ZADD z NX INCR 2.5 a", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZADD z XX NX 1 a", "-ERR XX and NX options at the same time are not compatible\r\n"),
    Exchange("ZADD z GT LT 1 a", "-ERR GT, LT, and/or NX options at the same time are not compatible\r\n"),
    Exchange("ZADD z 1", "-ERR wrong number of arguments for 'zadd' command\r\n"),
    Exchange("ZADD z x a", "-ERR value is not a valid float\r\n"),
    Exchange("ZADD z INCR 1 a 2 b", "-ERR INCR option supports a single increment-element pair\r\n"),
    Exchange("ZADD z nan a", "-ERR value is not a valid float\r\n"),
    Exchange("ZADD z inf i", ":1\r\n"),
    Exchange("ZADD z -inf j", ":1\r\n"),
    Exchange("ZINCRBY z -inf i", "-ERR resulting score is not a number (NaN)\r\n"),
    Exchange("ZINCRBY z 1 a", "$3\r\n4.5\r\n", resp3: ",4.5\r\n"),
    Exchange("ZINCRBY z 1 new", "$1\r\n1\r\n", resp3: ",1\r\n"),
    Exchange("ZSCORE z a", "$3\r\n4.5\r\n", resp3: ",4.5\r\n"),
    Exchange("ZSCORE z i", "$3\r\ninf\r\n", resp3: ",inf\r\n"),
    Exchange("ZSCORE z nope", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZSCORE nokey a", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZMSCORE z a nope b", "*3\r\n$3\r\n4.5\r\n$-1\r\n$1\r\n7\r\n", resp3: "*3\r\n,4.5\r\n_\r\n,7\r\n"),
    Exchange("ZMSCORE nokey a", "*1\r\n$-1\r\n", resp3: "*1\r\n_\r\n"),
    Exchange("ZCARD z", ":8\r\n"),
    Exchange("ZRANGE z 0 -1", "*8\r\n$1\r\nj\r\n$3\r\nnew\r\n$1\r\nc\r\n$1\r\nd\r\n$1\r\na\r\n$1\r\ne\r\n$1\r\nb\r\n$1\r\ni\r\n"),
    Exchange(
        "ZRANGE z 0 -1 WITHSCORES",
        "*16\r\n$1\r\nj\r\n$4\r\n-inf\r\n$3\r\nnew\r\n$1\r\n1\r\n$1\r\nc\r\n$1\r\n3\r\n$1\r\nd\r\n$1\r\n4\r\n$1\r\na\r\n$3\r\n4.5\r\n$1\r\ne\r\n$1\r\n5\r\n$1\r\nb\r\n$1\r\n7\r\n$1\r\ni\r\n$3\r\ninf\r\n",
        resp3:
            "*8\r\n*2\r\n$1\r\nj\r\n,-inf\r\n*2\r\n$3\r\nnew\r\n,1\r\n*2\r\n$1\r\nc\r\n,3\r\n*2\r\n$1\r\nd\r\n,4\r\n*2\r\n$1\r\na\r\n,4.5\r\n*2\r\n$1\r\ne\r\n,5\r\n*2\r\n$1\r\nb\r\n,7\r\n*2\r\n$1\r\ni\r\n,inf\r\n"
    ),
    Exchange(
        "ZRANGE z 1 2 REV WITHSCORES", "*4\r\n$1\r\nb\r\n$1\r\n7\r\n$1\r\ne\r\n$1\r\n5\r\n",
        resp3: "*2\r\n*2\r\n$1\r\nb\r\n,7\r\n*2\r\n$1\r\ne\r\n,5\r\n"),
    Exchange("ZRANGE z (1 5 BYSCORE", "*4\r\n$1\r\nc\r\n$1\r\nd\r\n$1\r\na\r\n$1\r\ne\r\n"),
    Exchange("ZRANGE z 5 (1 BYSCORE REV", "*4\r\n$1\r\ne\r\n$1\r\na\r\n$1\r\nd\r\n$1\r\nc\r\n"),
    Exchange("ZRANGE z -inf +inf BYSCORE LIMIT 1 2", "*2\r\n$3\r\nnew\r\n$1\r\nc\r\n"),
    Exchange("ZRANGE z 0 1 LIMIT 1 2", "-ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX\r\n"),
    Exchange("ZRANGE z - + BYLEX", "*8\r\n$1\r\nj\r\n$3\r\nnew\r\n$1\r\nc\r\n$1\r\nd\r\n$1\r\na\r\n$1\r\ne\r\n$1\r\nb\r\n$1\r\ni\r\n"),
    Exchange("ZRANGE z 0 -1 BYLEX", "-ERR min or max not valid string range item\r\n"),
    Exchange("ZRANGE z a b BYSCORE", "-ERR min or max is not a float\r\n"),
    Exchange("ZREVRANGE z 0 2", "*3\r\n$1\r\ni\r\n$1\r\nb\r\n$1\r\ne\r\n"),
    Exchange(
        "ZREVRANGE z 0 2 WITHSCORES", "*6\r\n$1\r\ni\r\n$3\r\ninf\r\n$1\r\nb\r\n$1\r\n7\r\n$1\r\ne\r\n$1\r\n5\r\n",
        resp3: "*3\r\n*2\r\n$1\r\ni\r\n,inf\r\n*2\r\n$1\r\nb\r\n,7\r\n*2\r\n$1\r\ne\r\n,5\r\n"),
    Exchange(
        "ZRANGEBYSCORE z 2 8 WITHSCORES LIMIT 0 2", "*4\r\n$1\r\nc\r\n$1\r\n3\r\n$1\r\nd\r\n$1\r\n4\r\n",
        resp3: "*2\r\n*2\r\n$1\r\nc\r\n,3\r\n*2\r\n$1\r\nd\r\n,4\r\n"),
    Exchange("ZREVRANGEBYSCORE z 8 2", "*5\r\n$1\r\nb\r\n$1\r\ne\r\n$1\r\na\r\n$1\r\nd\r\n$1\r\nc\r\n"),
    Exchange("ZREVRANGEBYSCORE z +inf -inf LIMIT 2 -1", "*6\r\n$1\r\ne\r\n$1\r\na\r\n$1\r\nd\r\n$1\r\nc\r\n$3\r\nnew\r\n$1\r\nj\r\n"),
    Exchange("ZCOUNT z 2 8", ":5\r\n"),
    Exchange("ZCOUNT z (2 8", ":5\r\n"),
    Exchange("ZCOUNT z -inf inf", ":8\r\n"),
    Exchange("ZCOUNT z x y", "-ERR min or max is not a float\r\n"),
    Exchange("ZRANK z a", ":4\r\n"),
    Exchange("ZRANK z nope", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZREVRANK z a", ":3\r\n"),
    Exchange("ZRANK nokey a", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZADD lex 0 a 0 b 0 c 0 d 0 e", ":5\r\n"),
    Exchange("ZADD rising 1 a 2 b 3 c 4 d", ":4\r\n"),
    Exchange("ZRANGEBYLEX rising (a [c", "*2\r\n$1\r\nb\r\n$1\r\nc\r\n"),
    Exchange("DEL rising", ":1\r\n"),
    Exchange("ZRANGEBYLEX lex [b (d", "*2\r\n$1\r\nb\r\n$1\r\nc\r\n"),
    Exchange("ZRANGEBYLEX lex - [c", "*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n"),
    Exchange("ZRANGEBYLEX lex (c +", "*2\r\n$1\r\nd\r\n$1\r\ne\r\n"),
    Exchange("ZRANGEBYLEX lex + -", "*0\r\n"),
    Exchange("ZREVRANGEBYLEX lex [d (a LIMIT 0 2", "*2\r\n$1\r\nd\r\n$1\r\nc\r\n"),
    Exchange("ZRANGEBYLEX lex b d", "-ERR min or max not valid string range item\r\n"),
    Exchange("ZLEXCOUNT lex - +", ":5\r\n"),
    Exchange("ZLEXCOUNT lex [b [d", ":3\r\n"),
    Exchange("ZREMRANGEBYLEX lex [b [c", ":2\r\n"),
    Exchange("ZRANGE lex 0 -1", "*3\r\n$1\r\na\r\n$1\r\nd\r\n$1\r\ne\r\n"),
    Exchange("ZREM z a nope", ":1\r\n"),
    Exchange("ZREMRANGEBYRANK z 0 0", ":1\r\n"),
    Exchange("ZREMRANGEBYSCORE z 2 4", ":2\r\n"),
    Exchange(
        "ZRANGE z 0 -1 WITHSCORES", "*8\r\n$3\r\nnew\r\n$1\r\n1\r\n$1\r\ne\r\n$1\r\n5\r\n$1\r\nb\r\n$1\r\n7\r\n$1\r\ni\r\n$3\r\ninf\r\n",
        resp3: "*4\r\n*2\r\n$3\r\nnew\r\n,1\r\n*2\r\n$1\r\ne\r\n,5\r\n*2\r\n$1\r\nb\r\n,7\r\n*2\r\n$1\r\ni\r\n,inf\r\n"),
    Exchange("ZADD p 1 a 2 b 3 c 4 d 5 e", ":5\r\n"),
    Exchange("ZPOPMIN p", "*2\r\n$1\r\na\r\n$1\r\n1\r\n", resp3: "*2\r\n$1\r\na\r\n,1\r\n"),
    Exchange("ZPOPMAX p", "*2\r\n$1\r\ne\r\n$1\r\n5\r\n", resp3: "*2\r\n$1\r\ne\r\n,5\r\n"),
    Exchange(
        "ZPOPMIN p 2", "*4\r\n$1\r\nb\r\n$1\r\n2\r\n$1\r\nc\r\n$1\r\n3\r\n", resp3: "*2\r\n*2\r\n$1\r\nb\r\n,2\r\n*2\r\n$1\r\nc\r\n,3\r\n"),
    Exchange("ZPOPMIN nokey", "*0\r\n"),
    Exchange("ZPOPMIN nokey 2", "*0\r\n"),
    Exchange("ZPOPMIN p 0", "*0\r\n"),
    Exchange("ZPOPMIN p -1", "-ERR value is out of range, must be positive\r\n"),
    Exchange(
        "ZMPOP 2 nokey p MAX COUNT 10", "*2\r\n$1\r\np\r\n*1\r\n*2\r\n$1\r\nd\r\n$1\r\n4\r\n",
        resp3: "*2\r\n$1\r\np\r\n*1\r\n*2\r\n$1\r\nd\r\n,4\r\n"),
    Exchange("ZMPOP 1 nokey MIN", "*-1\r\n", resp3: "_\r\n"),
    Exchange("ZMPOP 0 a MIN", "-ERR numkeys should be greater than 0\r\n"),
    Exchange("EXISTS p", ":0\r\n"),
    Exchange("ZADD u1 1 a 2 b", ":2\r\n"),
    Exchange("ZADD u2 10 b 20 c", ":2\r\n"),
    Exchange("SADD u3 b c d", ":3\r\n"),
    Exchange("ZUNION 2 u1 u2", "*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n"),
    Exchange(
        "ZUNION 2 u1 u2 WITHSCORES", "*6\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$2\r\n12\r\n$1\r\nc\r\n$2\r\n20\r\n",
        resp3: "*3\r\n*2\r\n$1\r\na\r\n,1\r\n*2\r\n$1\r\nb\r\n,12\r\n*2\r\n$1\r\nc\r\n,20\r\n"),
    Exchange(
        "ZUNION 3 u1 u2 u3 WITHSCORES", "*8\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nd\r\n$1\r\n1\r\n$1\r\nb\r\n$2\r\n13\r\n$1\r\nc\r\n$2\r\n21\r\n",
        resp3: "*4\r\n*2\r\n$1\r\na\r\n,1\r\n*2\r\n$1\r\nd\r\n,1\r\n*2\r\n$1\r\nb\r\n,13\r\n*2\r\n$1\r\nc\r\n,21\r\n"),
    Exchange(
        "ZUNION 2 u1 u2 WEIGHTS 2 3 AGGREGATE MAX WITHSCORES", "*6\r\n$1\r\na\r\n$1\r\n2\r\n$1\r\nb\r\n$2\r\n30\r\n$1\r\nc\r\n$2\r\n60\r\n",
        resp3: "*3\r\n*2\r\n$1\r\na\r\n,2\r\n*2\r\n$1\r\nb\r\n,30\r\n*2\r\n$1\r\nc\r\n,60\r\n"),
    Exchange("ZINTER 2 u1 u2 WITHSCORES", "*2\r\n$1\r\nb\r\n$2\r\n12\r\n", resp3: "*1\r\n*2\r\n$1\r\nb\r\n,12\r\n"),
    Exchange("ZINTER 2 u1 u3 AGGREGATE MIN WITHSCORES", "*2\r\n$1\r\nb\r\n$1\r\n1\r\n", resp3: "*1\r\n*2\r\n$1\r\nb\r\n,1\r\n"),
    Exchange("ZDIFF 2 u1 u2 WITHSCORES", "*2\r\n$1\r\na\r\n$1\r\n1\r\n", resp3: "*1\r\n*2\r\n$1\r\na\r\n,1\r\n"),
    Exchange("ZDIFF 1 u1", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"),
    Exchange("ZINTERCARD 2 u1 u2", ":1\r\n"),
    Exchange("ZINTERCARD 2 u1 u2 LIMIT 1", ":1\r\n"),
    Exchange("ZUNIONSTORE d 2 u1 u2 WEIGHTS 1 x", "-ERR weight value is not a float\r\n"),
    Exchange("ZUNIONSTORE d 2 u1 u2", ":3\r\n"),
    Exchange(
        "ZRANGE d 0 -1 WITHSCORES", "*6\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$2\r\n12\r\n$1\r\nc\r\n$2\r\n20\r\n",
        resp3: "*3\r\n*2\r\n$1\r\na\r\n,1\r\n*2\r\n$1\r\nb\r\n,12\r\n*2\r\n$1\r\nc\r\n,20\r\n"),
    Exchange("ZINTERSTORE d 2 u1 nokey", ":0\r\n"),
    Exchange("EXISTS d", ":0\r\n"),
    Exchange("ZDIFFSTORE d 2 u2 u1", ":1\r\n"),
    Exchange("ZRANGE d 0 -1 WITHSCORES", "*2\r\n$1\r\nc\r\n$2\r\n20\r\n", resp3: "*1\r\n*2\r\n$1\r\nc\r\n,20\r\n"),
    Exchange("ZUNION 0 u1", "-ERR at least 1 input key is needed for 'zunion' command\r\n"),
    Exchange("ZUNION x u1", "-ERR value is not an integer or out of range\r\n"),
    Exchange("ZUNION 9 u1", "-ERR syntax error\r\n"),
    Exchange("ZRANGESTORE d2 u2 0 0", ":1\r\n"),
    Exchange("ZRANGE d2 0 -1", "*1\r\n$1\r\nb\r\n"),
    Exchange("ZRANDMEMBER nokey", "$-1\r\n", resp3: "_\r\n"),
    Exchange("ZRANDMEMBER nokey 3", "*0\r\n"),
    Exchange("ZSCAN u1 0", "*2\r\n$1\r\n0\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n"),
    Exchange("LPUSH l a b c", ":3\r\n"),
    Exchange("RPUSH l x y z", ":6\r\n"),
    Exchange("LRANGE l 0 -1", "*6\r\n$1\r\nc\r\n$1\r\nb\r\n$1\r\na\r\n$1\r\nx\r\n$1\r\ny\r\n$1\r\nz\r\n"),
    Exchange("LRANGE l -3 -1", "*3\r\n$1\r\nx\r\n$1\r\ny\r\n$1\r\nz\r\n"),
    Exchange("LRANGE l 5 1", "*0\r\n"),
    Exchange("LLEN l", ":6\r\n"),
    Exchange("LINDEX l 0", "$1\r\nc\r\n"),
    Exchange("LINDEX l -1", "$1\r\nz\r\n"),
    Exchange("LINDEX l 99", "$-1\r\n", resp3: "_\r\n"),
    Exchange("LSET l 0 new", "+OK\r\n"),
    Exchange("LSET l 99 new", "-ERR index out of range\r\n"),
    Exchange("LSET nokey 0 new", "-ERR no such key\r\n"),
    Exchange("LINSERT l BEFORE x before", ":7\r\n"),
    Exchange("LINSERT l AFTER z after", ":8\r\n"),
    Exchange("LINSERT l AFTER nope q", ":-1\r\n"),
    Exchange("LINSERT nokey AFTER nope q", ":0\r\n"),
    Exchange("LINSERT l FOO x q", "-ERR syntax error\r\n"),
    Exchange("LRANGE l 0 -1", "*8\r\n$3\r\nnew\r\n$1\r\nb\r\n$1\r\na\r\n$6\r\nbefore\r\n$1\r\nx\r\n$1\r\ny\r\n$1\r\nz\r\n$5\r\nafter\r\n"),
    Exchange("RPUSH l x x", ":10\r\n"),
    Exchange("LPOS l x", ":4\r\n"),
    Exchange("LPOS l x RANK 2", ":8\r\n"),
    Exchange("LPOS l x RANK -1", ":9\r\n"),
    Exchange("LPOS l x COUNT 0", "*3\r\n:4\r\n:8\r\n:9\r\n"),
    Exchange("LPOS l x COUNT 2 MAXLEN 5", "*1\r\n:4\r\n"),
    Exchange("LPOS l nope", "$-1\r\n", resp3: "_\r\n"),
    Exchange("LPOS l nope COUNT 1", "*0\r\n"),
    Exchange(
        "LPOS l x RANK 0",
        "-ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list\r\n"
    ),
    Exchange("LPOS l x COUNT -1", "-ERR COUNT can't be negative\r\n"),
    Exchange("LREM l 1 x", ":1\r\n"),
    Exchange("LREM l -1 x", ":1\r\n"),
    Exchange("LREM l 0 nope", ":0\r\n"),
    Exchange("LRANGE l 0 -1", "*8\r\n$3\r\nnew\r\n$1\r\nb\r\n$1\r\na\r\n$6\r\nbefore\r\n$1\r\ny\r\n$1\r\nz\r\n$5\r\nafter\r\n$1\r\nx\r\n"),
    Exchange("LPOP l", "$3\r\nnew\r\n"),
    Exchange("RPOP l", "$1\r\nx\r\n"),
    Exchange("LPOP l 2", "*2\r\n$1\r\nb\r\n$1\r\na\r\n"),
    Exchange("LPOP l 0", "*0\r\n"),
    Exchange("LPOP l -1", "-ERR value is out of range, must be positive\r\n"),
    Exchange("LPOP nokey", "$-1\r\n", resp3: "_\r\n"),
    Exchange("LPOP nokey 2", "*-1\r\n", resp3: "_\r\n"),
    Exchange("RPOPLPUSH l m", "$5\r\nafter\r\n"),
    Exchange("LMOVE l m LEFT RIGHT", "$6\r\nbefore\r\n"),
    Exchange("LMOVE l l LEFT RIGHT", "$1\r\ny\r\n"),
    Exchange("LMOVE nokey l LEFT RIGHT", "$-1\r\n", resp3: "_\r\n"),
    Exchange("LMOVE l m UP RIGHT", "-ERR syntax error\r\n"),
    Exchange("LRANGE m 0 -1", "*2\r\n$5\r\nafter\r\n$6\r\nbefore\r\n"),
    Exchange("LMPOP 2 nokey m LEFT COUNT 5", "*2\r\n$1\r\nm\r\n*2\r\n$5\r\nafter\r\n$6\r\nbefore\r\n"),
    Exchange("LMPOP 1 nokey LEFT", "*-1\r\n", resp3: "_\r\n"),
    Exchange("LTRIM l 1 -1", "+OK\r\n"),
    Exchange("LRANGE l 0 -1", "*1\r\n$1\r\ny\r\n"),
    Exchange("LTRIM l 5 9", "+OK\r\n"),
    Exchange("EXISTS l", ":0\r\n"),
    Exchange("LPUSHX nokey a", ":0\r\n"),
    Exchange("RPUSHX nokey a", ":0\r\n"),
    Exchange("RPUSH so 3 1 2 10", ":4\r\n"),
    Exchange("SORT so", "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$2\r\n10\r\n"),
    Exchange("SORT so DESC", "*4\r\n$2\r\n10\r\n$1\r\n3\r\n$1\r\n2\r\n$1\r\n1\r\n"),
    Exchange("SORT so ALPHA", "*4\r\n$1\r\n1\r\n$2\r\n10\r\n$1\r\n2\r\n$1\r\n3\r\n"),
    Exchange("SORT so LIMIT 1 2", "*2\r\n$1\r\n2\r\n$1\r\n3\r\n"),
    Exchange("SET w_1 3", "+OK\r\n"),
    Exchange("SET w_2 2", "+OK\r\n"),
    Exchange("SET w_3 1", "+OK\r\n"),
    Exchange("SET w_10 0", "+OK\r\n"),
    Exchange("SORT so BY w_*", "*4\r\n$2\r\n10\r\n$1\r\n3\r\n$1\r\n2\r\n$1\r\n1\r\n"),
    Exchange(
        "SORT so BY w_* GET # GET w_*", "*8\r\n$2\r\n10\r\n$1\r\n0\r\n$1\r\n3\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n2\r\n$1\r\n1\r\n$1\r\n3\r\n"),
    Exchange("SORT so BY nosort", "*4\r\n$1\r\n3\r\n$1\r\n1\r\n$1\r\n2\r\n$2\r\n10\r\n"),
    Exchange("SORT so BY nosort GET h_*->f", "*4\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n", resp3: "*4\r\n_\r\n_\r\n_\r\n_\r\n"),
    Exchange("SORT so STORE sd", ":4\r\n"),
    Exchange("LRANGE sd 0 -1", "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$2\r\n10\r\n"),
    Exchange("RPUSH sx a b", ":2\r\n"),
    Exchange("SORT sx", "-ERR One or more scores can't be converted into double\r\n"),
    Exchange("SORT_RO so", "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$2\r\n10\r\n"),
    Exchange("SORT nokey", "*0\r\n"),
    Exchange("XADD x 1-1 a 1 b 2", "$3\r\n1-1\r\n"),
    Exchange("XADD x 1-1 a 1", "-ERR The ID specified in XADD is equal or smaller than the target stream top item\r\n"),
    Exchange("XADD x 1-* a 1", "$3\r\n1-2\r\n"),
    Exchange("XADD x 5 a 1", "$3\r\n5-0\r\n"),
    Exchange("XADD x 0-0 a 1", "-ERR The ID specified in XADD must be greater than 0-0\r\n"),
    Exchange("XADD x 6-0 a", "-ERR wrong number of arguments for 'xadd' command\r\n"),
    Exchange("XADD x abc a 1", "-ERR Invalid stream ID specified as stream command argument\r\n"),
    Exchange("XADD nokey NOMKSTREAM * a 1", "$-1\r\n", resp3: "_\r\n"),
    Exchange("XLEN x", ":3\r\n"),
    Exchange(
        "XRANGE x - +",
        "*3\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"
    ),
    Exchange("XRANGE x - + COUNT 1", "*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n"),
    Exchange(
        "XRANGE x 1 1",
        "*2\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"),
    Exchange("XRANGE x (1-1 +", "*2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"),
    Exchange(
        "XREVRANGE x + -",
        "*3\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n"
    ),
    Exchange("XREVRANGE x + - COUNT 1", "*1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"),
    Exchange(
        "XREAD STREAMS x 0",
        "*1\r\n*2\r\n$1\r\nx\r\n*3\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n",
        resp3:
            "%1\r\n$1\r\nx\r\n*3\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"
    ),
    Exchange(
        "XREAD COUNT 1 STREAMS x nokey 0 0",
        "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n",
        resp3: "%1\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n"),
    Exchange("XREAD STREAMS x 9", "*-1\r\n", resp3: "_\r\n"),
    Exchange("XREAD STREAMS x $", "*-1\r\n", resp3: "_\r\n"),
    Exchange("XREAD STREAMS x", "-ERR wrong number of arguments for 'xread' command\r\n"),
    Exchange("XGROUP CREATE x g 0", "+OK\r\n"),
    Exchange("XGROUP CREATE x g 0", "-BUSYGROUP Consumer Group name already exists\r\n"),
    Exchange(
        "XGROUP CREATE nokey g 0",
        "-ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.\r\n"
    ),
    Exchange("XGROUP CREATE new g $ MKSTREAM", "+OK\r\n"),
    Exchange(
        "XREADGROUP GROUP g c1 COUNT 1 STREAMS x >",
        "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n",
        resp3: "%1\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n"),
    Exchange(
        "XREADGROUP GROUP g c2 STREAMS x >",
        "*1\r\n*2\r\n$1\r\nx\r\n*2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n",
        resp3: "%1\r\n$1\r\nx\r\n*2\r\n*2\r\n$3\r\n1-2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"),
    Exchange("XREADGROUP GROUP g c2 STREAMS x >", "*-1\r\n", resp3: "_\r\n"),
    Exchange(
        "XREADGROUP GROUP g c1 STREAMS x 0",
        "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n",
        resp3: "%1\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n"),
    Exchange("XACK x g 1-1", ":1\r\n"),
    Exchange("XACK x g 1-1", ":0\r\n"),
    Exchange("XDEL x 1-2 9-9", ":1\r\n"),
    Exchange(
        "XREADGROUP GROUP g c2 STREAMS x 0",
        "*1\r\n*2\r\n$1\r\nx\r\n*2\r\n*2\r\n$3\r\n1-2\r\n*-1\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n",
        resp3: "%1\r\n$1\r\nx\r\n*2\r\n*2\r\n$3\r\n1-2\r\n_\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"),
    Exchange("XGROUP CREATECONSUMER x g cc", ":1\r\n"),
    Exchange("XGROUP CREATECONSUMER x g cc", ":0\r\n"),
    Exchange("XGROUP SETID x g 0", "+OK\r\n"),
    Exchange("XGROUP DESTROY x g", ":1\r\n"),
    Exchange("XGROUP DESTROY x g", ":0\r\n"),
    Exchange("XTRIM x MAXLEN 1", ":1\r\n"),
    Exchange("XTRIM x MINID 6", ":1\r\n"),
    Exchange("XLEN x", ":0\r\n"),
    Exchange("EXISTS x", ":1\r\n"),
    Exchange("XADD x MAXLEN 2 7-1 a 1", "$3\r\n7-1\r\n"),
    Exchange("XADD x MAXLEN = 2 7-2 a 1", "$3\r\n7-2\r\n"),
    Exchange("XADD x MAXLEN ~ 2 7-3 a 1", "$3\r\n7-3\r\n"),
    Exchange("XADD x MAXLEN 2 LIMIT 1 7-4 a 1", "-ERR syntax error, LIMIT cannot be used without the special ~ option\r\n"),
    Exchange("XSETID x 100-1 MAXDELETEDID 50-0", "+OK\r\n"),
    Exchange("XSETID x 40-0", "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n"),
    Exchange("XSETID x 100-1", "+OK\r\n"),
    Exchange(
        "XSETID x 200-1 ENTRIESADDED 0", "-ERR The entries_added specified in XSETID is smaller than the target stream length\r\n"),
    Exchange("XSETID x 1-1", "-ERR The ID specified in XSETID is smaller than the target stream top item\r\n"),
    Exchange(
        "XREAD STREAMS x +", "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n7-3\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n",
        resp3: "%1\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n7-3\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"),
    Exchange("XREAD STREAMS nokey +", "*-1\r\n", resp3: "_\r\n"),
    Exchange("XGROUP CREATE x old -", "+OK\r\n"),
    Exchange("TYPE x", "+stream\r\n"),
    Exchange("TYPE z", "+zset\r\n"),
    Exchange("TYPE u3", "+set\r\n"),
    Exchange("TYPE sd", "+list\r\n"),
]

@Suite struct CollectionCommandTests {
    @Test func approximateStreamTrimRemovesWholeBlocksOfHundred() throws {
        let client = try TestClient()
        for id in 1...250 { _ = try client.ask("XADD", "x", "\(id)", "a", "b") }
        for (trimming, length) in [
            ("MAXLEN ~ 160", 250), ("MAXLEN ~ 149", 150), ("MINID ~ 151 LIMIT 99", 150), ("MINID ~ 251", 50), ("MINID 241", 10),
            ("MAXLEN ~ 3", 10),
        ] {
            try client.send(request("XTRIM x \(trimming)".split(separator: " ").map { Array($0.utf8) }))
            _ = try client.received()
            #expect(try client.ask("XLEN", "x") == ":\(length)\r\n", "\(trimming)")
        }
    }

    /// A client that shards keys across servers uses `COMMAND GETKEYS` for commands that it does not know.
    @Test(arguments: [
        ("SET a b", "*1\r\n$1\r\na\r\n"), ("SORT a STORE b", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"),
        ("XREAD COUNT 1 STREAMS a b 0 0", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"), ("EVAL x 1 a b", "*1\r\n$1\r\na\r\n"),
        ("XINFO STREAM a", "*1\r\n$1\r\na\r\n"), ("PING", "-ERR The command has no key arguments\r\n"),
        ("GET", "-ERR Invalid number of arguments specified for command\r\n"), ("NONE a", "-ERR Invalid command specified\r\n"),
    ]) func commandGetKeysReturnsKeysOrError(command: String, reply: String) throws {
        let client = try TestClient()
        try client.send(request("COMMAND GETKEYS \(command)".split(separator: " ").map { Array($0.utf8) }))
        #expect(try client.received() == reply)
    }

    @Test func xinfoStreamFullListsEntriesGroupsAndConsumers() throws {
        let client = try TestClient()
        for id in 1...3 { _ = try client.ask("XADD", "x", "\(id)-0", "a", "b") }
        _ = try client.ask("XGROUP", "CREATE", "x", "g", "0")
        _ = try client.ask("XREADGROUP", "GROUP", "g", "ada", "COUNT", "2", "STREAMS", "x", ">")
        _ = try client.ask("XREADGROUP", "GROUP", "g", "bob", "STREAMS", "x", ">")
        // The reply without its RESP length and count lines. The times are 0, since the log has no clock time yet.
        func described(_ options: String...) throws -> String {
            try client.send(request((["XINFO", "STREAM", "x", "FULL"] + options).map { Array($0.utf8) }))
            let lines = try client.received().split(separator: "\r\n").filter { !"*$".contains($0.first ?? "*") }
            return lines.joined(separator: " ")
        }
        #expect(
            try described().hasSuffix(
                "entries 1-0 a b 2-0 a b 3-0 a b groups name g last-delivered-id 3-0 entries-read :3 lag :0 pel-count :3 "
                    + "pending 1-0 ada :0 :1 2-0 ada :0 :1 3-0 bob :0 :1 consumers "
                    + "name ada seen-time :0 active-time :-1 pel-count :2 pending 1-0 :0 :1 2-0 :0 :1 "
                    + "name bob seen-time :0 active-time :-1 pel-count :1 pending 3-0 :0 :1"))
        #expect(try described("COUNT", "1").contains("entries 1-0 a b groups name g"))
        #expect(try described("COUNT", "1").contains("pel-count :3 pending 1-0 ada :0 :1 consumers"))
        #expect(try client.ask("XINFO", "STREAM", "x", "FULL", "1") == "-ERR syntax error\r\n")
    }

    @Test(arguments: [2, 3]) func collectionCommandRepliesMatchRedis(version: Int) throws {
        let client = try TestClient()
        _ = try client.ask("HELLO", String(version))
        for exchange in exchanges {
            try client.send(request(exchange.command.split(separator: " ").map(String.init)))
            #expect(try client.received() == (version == 3 ? exchange.reply3 : exchange.reply), "\(exchange.command)")
        }
    }
}
