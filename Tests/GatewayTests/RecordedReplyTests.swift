import Testing

/// The expected replies are Redis 8.8's, with spaces in place of CRLF.
@Suite struct RecordedReplyTests {
    private func expect(_ transcript: String) throws {
        let client = try TestClient()
        for line in transcript.split(separator: "\n") {
            let parts = line.split(separator: " => ")
            try client.send(request(parts[0].split(separator: " ").map(String.init)))
            #expect(try client.received().split(separator: "\r\n").joined(separator: " ") == parts[1], "\(parts[0])")
        }
    }

    @Test func conditionalSetAndDelexCompareByValueOrDigest() throws {
        try expect(
            """
            SET a hello IFNE x => +OK
            DIGEST a => $16 9555e8555c62dcfd
            DIGEST b => $-1
            SET a x IFNE hello GET => $5 hello
            SET b x IFDEQ 9555e8555c62dcfd => $-1
            DELEX a IFDNE 9555e8555c62dcfd => :0
            SET a x IFDEQ 9555E8555C62DCFD PXAT 9000000000000 => +OK
            SET a y IFNE y KEEPTTL => +OK
            PEXPIRETIME a => :9000000000000
            SET a x IFNE 1 IFEQ 2 => -ERR syntax error
            DELEX a IFDEQ 12 => -ERR must be exactly 16 hexadecimal characters
            DELEX a IF x => -ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE
            DELEX a IFEQ => -ERR wrong number of arguments for 'delex' command
            DELEX a IFEQ x => :0
            DELEX a IFNE x => :1
            DELEX a IFNE x => :0
            RPUSH l 1 => :1
            DELEX l IFEQ 1 => -ERR Key should be of string type if conditions are specified
            LCS l a => -ERR The specified keys must contain string values
            DELEX l => :1
            """)
    }

    @Test func streamTrimAcceptsLimitAfterDeletionPolicy() throws {
        try expect("XADD s MAXLEN ~ 5 ACKED LIMIT 10 1 a b => $3 1-0\nXTRIM s MAXLEN ~ 5 DELREF LIMIT 10 => :0")
    }

    @Test func xdelexAndXackdelRespectConsumerGroups() throws {
        try expect(
            """
            XDELEX s IDS 1 1 => *1 :-1
            XGROUP CREATE s g 0 MKSTREAM => +OK
            XGROUP CREATE s h 0 => +OK
            XADD s 1 a b => $3 1-0
            XADD s 2 a b => $3 2-0
            XADD s 3 a b => $3 3-0
            XADD s 4 a b => $3 4-0
            XADD s 5 a b => $3 5-0
            XGROUP SETID s g 4 => +OK
            XGROUP SETID s h 4 => +OK
            XCLAIM s g c 0 1 2 FORCE JUSTID => *2 $3 1-0 $3 2-0
            XCLAIM s h c 0 1 FORCE JUSTID => *1 $3 1-0
            XDELEX s ACKED IDS 4 1 3 3 5 => *4 :2 :1 :-1 :2
            XACKDEL s g ACKED IDS 3 1 2 4 => *3 :2 :1 :-1
            XDELEX s IDS 1 1 => *1 :1
            XPENDING s h => *4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1
            XDELEX s IDS 1 1 DELREF => *1 :-1
            XPENDING s h => *4 :0 $-1 $-1 *-1
            XACKDEL s none IDS 1 4 => *1 :-1
            XDELEX s IDS 2 4 => -ERR The `numids` parameter must match the number of arguments
            XDELEX s ACKED DELREF IDS 1 4 => -ERR syntax error
            XLEN s => :2
            """)
    }

    @Test func streamTrimRespectsConsumerGroups() throws {
        try expect(
            """
            XGROUP CREATE s g 0 MKSTREAM => +OK
            XGROUP CREATE s h 0 => +OK
            XADD s 1 a b => $3 1-0
            XADD s 2 a b => $3 2-0
            XADD s 3 a b => $3 3-0
            XADD s 4 a b => $3 4-0
            XADD s 5 a b => $3 5-0
            XGROUP SETID s g 4 => +OK
            XGROUP SETID s h 4 => +OK
            XCLAIM s g c 0 1 2 FORCE JUSTID => *2 $3 1-0 $3 2-0
            XCLAIM s h c 0 1 FORCE JUSTID => *1 $3 1-0
            XTRIM s MAXLEN 4 ACKED => :1
            XRANGE s 3 3 => *0
            XTRIM s ACKED MINID 9 => :1
            XADD s KEEPREF MAXLEN 3 6 a b => $3 6-0
            XADD s MAXLEN ~ 2 DELREF 7 a b => $3 7-0
            XPENDING s g => *4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1
            XLEN s => :2
            """)
    }

    @Test func missingConsumerGroupGivesNoGroupError() throws {
        try expect(
            """
            SELECT 1 => +OK
            XADD s 1 a b => $3 1-0
            XPENDING s g => -NOGROUP No such key 's' or consumer group 'g'
            XCLAIM s g c 0 1 => -NOGROUP No such key 's' or consumer group 'g'
            XAUTOCLAIM s g c 0 0 => -NOGROUP No such key 's' or consumer group 'g'
            XREADGROUP GROUP g c STREAMS s > => -NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option
            XINFO CONSUMERS s g => -NOGROUP No such consumer group 'g' for key name 's'
            XGROUP SETID s g 0 => -NOGROUP No such consumer group 'g' for key name 's'
            XGROUP DELCONSUMER s g c => -NOGROUP No such consumer group 'g' for key name 's'
            """)
    }

    @Test func badArgumentsInTransactionFailOnlyThatCommand() throws {
        try expect(
            """
            MULTI => +OK
            SET a 1 WRONG => +QUEUED
            INCR a => +QUEUED
            SELECT x => +QUEUED
            EXEC => *3 -ERR syntax error :1 -ERR value is not an integer or out of range
            """)
    }

    @Test func unsortedGeoSearchOrderMatchesRedis() throws {
        try expect(
            """
            GEOADD g 45 65 a -135 85.05 b => :2
            GEORADIUSBYMEMBER g a 5009431 m => *2 $1 a $1 b
            GEOADD p 10 50 a 11.4 50.7 b 9 49 c 12 49.5 d 8.5 51 e => :5
            GEORADIUS p 10.3 50 190 km => *5 $1 c $1 a $1 e $1 d $1 b
            """)
    }

    @Test func zunionWithNegativeWeightGivesNegativeZero() throws {
        try expect(
            """
            ZADD z 0 a => :1
            ZUNION 1 z WEIGHTS -1 WITHSCORES => *2 $1 a $2 -0
            """)
    }
}
