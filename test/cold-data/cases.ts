/** The test cases: the most expensive uses of each command on the data set of data.ts. `expand` there explains the notation. */

function lines(text: string): readonly string[] {
  return text.trim().split(/\s*[\n;]\s*/);
}

/** Commands that read many records or pages. */
export const HEAVY_CASES = lines(`
  MGET [ string:# ]; MGET [ long:# ]; MGET string medium; MSET [ string:# v ]; MSETNX [ new:# v ]; MSETEX 200 [ string:# v ] EX 100
  DEL [ string:# ]; DEL [ long:# ]; UNLINK [ string:# ]; EXISTS [ string:# ]; EXISTS [ long:# ]; TOUCH [ string:# ]
  EXISTS 5000[ string:# ]; DEL 5000[ string:# ]; MGET 5000[ string:# ]; MSET 5000[ string:# v ]
  GET string; GET medium; GETSET string v; GETEX string EX 100; GETDEL string; SET string v GET; SET string v IFEQ <large>
  DELVX string <large>; DELEX string IFEQ <large>; DELIFEQ string <large>; DIGEST string
  GETRANGE string 1 -2; SUBSTR string 1 -2; SETRANGE string 1 <medium>
  BITCOUNT string; BITPOS ones 0; BITOP XOR new string medium; BITOP OR new [ string:# ]
  BITFIELD string [ INCRBY u8 %000 1 ]; BITFIELD_RO string [ GET u8 %000 ]; LCS medium string:1 LEN
  PFCOUNT [ hll:# ]; PFMERGE new [ hll:# ]

  COPY hash new; COPY string new; COPY stream new; DUMP string; DUMP list; DUMP hash; DUMP zset; DUMP stream
  SORT list ALPHA STORE new; SORT numbers BY string:* GET volatile-hash:*->kept STORE new; SORT_RO set ALPHA LIMIT 0 10
  PKSCANRANGE string_with_value string: string:a LIMIT 200; PKRSCANRANGE string_with_value string:a string: LIMIT 200
  PKPATTERNMATCHDEL string:*

  LPOP list 4000; RPOP list 4000; LRANGE list 0 -1; LINSERT list BEFORE @4400 v; LREM list 0 @4400; LPOS list @4400
  LMPOP 1 list LEFT COUNT 4000; BLMPOP 0 1 list RIGHT COUNT 4000; LMPOP 201 [ new:# ] list LEFT
  BLPOP [ new:# ] list 0; BRPOP [ new:# ] list 0

  HSET hash [ @% v ]; HMSET hash [ @% <long> ]; HMGET hash [ @% ]; HDEL hash [ @% ]
  HGETALL hash; HGETALL medium-hash; HKEYS fields; HVALS hash; HRANDFIELD hash -200; HSCAN hash 0 COUNT 4000
  HEXPIRE hash 100 FIELDS 200 [ @% ]; HPEXPIRE fields 100000 FIELDS 200 [ @% ]
  HEXPIREAT hash 2000000000 FIELDS 200 [ @% ]; HPEXPIREAT fields 1 FIELDS 200 [ @% ]
  HTTL fields FIELDS 200 [ @% ]; HPTTL fields FIELDS 200 [ @% ]; HPERSIST fields FIELDS 200 [ @% ]
  HEXPIRETIME fields FIELDS 200 [ @% ]; HPEXPIRETIME fields FIELDS 200 [ @% ]
  HGETDEL fields FIELDS 200 [ @% ]; HGETEX fields EX 100 FIELDS 200 [ @% ]; HSETEX fields EX 100 FIELDS 200 [ @% v ]
  HSCANX hash <empty>; PKHSCANRANGE hash <empty> <empty>; PKHRSCANRANGE hash <empty> <empty>

  SADD set [ # ]; SREM set [ @% ]; SMISMEMBER set [ @% ]; SMEMBERS set; SPOP set 200; SRANDMEMBER set 200; SSCAN set 0 COUNT 4000
  SINTER [ set:# ]; SUNION [ set:# ]; SDIFF set [ set:# ]; SINTERCARD 2 set set; SINTERCARD 200 [ set:# ]
  SINTERSTORE new [ set:# ]; SUNIONSTORE new set [ set:# ]; SDIFFSTORE new set set:1

  ZADD zset [ 1% @% ]; ZREM zset [ @% ]; ZMSCORE zset [ @% ]; ZRANDMEMBER zset 200; ZSCAN zset 0 COUNT 4000
  ZRANGE zset 0 -1; ZREVRANGE zset 0 -1; ZRANGEBYSCORE zset 0 4000; ZREVRANGEBYSCORE zset 4000 0
  ZRANGEBYLEX lex - +; ZREVRANGEBYLEX lex + -; ZRANGESTORE new zset 0 -1
  ZREMRANGEBYRANK zset 1 4200; ZREMRANGEBYSCORE zset 1 200; ZREMRANGEBYLEX lex - (002
  ZPOPMIN zset 200; ZPOPMAX zset 200; ZMPOP 1 zset MIN COUNT 200; BZMPOP 0 1 zset MAX COUNT 200
  BZPOPMIN [ new:# ] zset 0; BZPOPMAX [ new:# ] zset 0
  ZUNION 200 [ zset:# ]; ZINTER 200 [ zset:# ]; ZDIFF 2 zset set; ZINTERCARD 2 zset lex
  ZUNIONSTORE new 2 zset lex; ZUNIONSTORE new 200 [ zset:# ]; ZINTERSTORE new 2 zset set; ZDIFFSTORE new 200 [ zset:# ]

  GEOADD geo [ 10.# 50.# @% ]; GEOPOS geo [ @% ]; GEOHASH geo [ @% ]
  GEOSEARCH geo FROMMEMBER @1 BYRADIUS 500 km COUNT 10; GEOSEARCHSTORE new geo FROMMEMBER @1 BYRADIUS 500 km COUNT 10
  GEORADIUS geo 10 50 500 km COUNT 10 STORE new; GEORADIUS_RO geo 10 50 500 km COUNT 10
  GEORADIUSBYMEMBER geo @1 500 km COUNT 10; GEORADIUSBYMEMBER_RO geo @1 500 km COUNT 10

  XRANGE stream - +; XREVRANGE stream + -; XREAD STREAMS stream 0; XREAD STREAMS [ stream:# ] [ 0 ]
  XREADGROUP GROUP fresh reader STREAMS stream >; XREADGROUP GROUP group @1 STREAMS stream 0
  XREADGROUP GROUP group reader STREAMS [ stream:# ] [ > ]
  XDEL stream [ % ]; XDELEX stream DELREF IDS 200 [ % ]; XACKDEL stream group IDS 200 [ % ]; XACK stream group [ % ]
  XADD stream DELREF MAXLEN 10 * field v
  XTRIM stream MAXLEN 10 DELREF; XPENDING stream group - + 4400; XINFO STREAM stream FULL COUNT 0
  XCLAIM stream group reader 0 [ % ]; XAUTOCLAIM stream group reader 0 0 COUNT 2000
  XGROUP DELCONSUMER stream group @1

  EVAL <chain> 0; EVAL_RO <read> 200 [ string:# ]; EVALSHA <sha> 0; EVALSHA_RO <sha> 0; FCALL read 0; FCALL_RO read 0

  JSON.SET json $.number 3; JSON.MSET [ json:# $ 0 ]; JSON.GET json; JSON.MGET json [ json:# ] $; JSON.RESP json
  JSON.DEL json $.items[0]; JSON.FORGET json $.text; JSON.CLEAR json $.number; JSON.TOGGLE json $.flag
  JSON.NUMINCRBY json $.number 2; JSON.NUMMULTBY json $.number 2; JSON.NUMPOWBY json $.number 2
  JSON.STRAPPEND json $.text "b"; JSON.ARRAPPEND json $.items 1; JSON.ARRINSERT json $.items 0 1
  JSON.ARRPOP json $.items; JSON.ARRTRIM json $.items 1 2; JSON.MERGE json $.object {"a":1}
  JSON.TYPE json $.text; JSON.STRLEN json $.text; JSON.ARRLEN json $.items; JSON.ARRINDEX json $.items 1
  JSON.OBJLEN json; JSON.OBJKEYS json; JSON.DEBUG MEMORY json $.text

  BF.MADD bloom [ new# ]; BF.INSERT bloom ITEMS [ new# ]; BF.MEXISTS bloom [ # ]; BF.SCANDUMP bloom <iterator>
`);

/** Commands that need few reads in a table of one slot, however large their value is. */
export const LIGHT_CASES = lines(`
  SET string <large>; SETNX string v; SETEX string 100 v; PSETEX string 100000 v; PKSETEXAT string 2000000000 v
  STRLEN string; APPEND string <medium>; SETBIT string 4000000 1; GETBIT string 4000000; PFADD hll:1 [ # ]
  INCR string:1; DECR string:1; INCRBY string:1 2; DECRBY string:1 2; INCRBYFLOAT string:1 0.5

  DEL string list hash fields set zset stream; TYPE hash; MOVE hash 1; RENAME hash new; RENAME string new; RENAMENX zset new
  EXPIRE hash 100; PEXPIRE hash 100000; EXPIREAT hash 2000000000; PEXPIREAT hash 1; PERSIST volatile:1
  TTL hash; PTTL hash; EXPIRETIME hash; PEXPIRETIME hash; RESTORE hash 0 <dump> REPLACE
  OBJECT ENCODING hash; OBJECT REFCOUNT hash; OBJECT IDLETIME hash; OBJECT FREQ new; PIKA FREQ hash; DEBUG OBJECT hash
  MEMORY USAGE hash SAMPLES 0; RANDOMKEY; KEYS *; SCAN 0 COUNT 5000 TYPE hash; SCANX string <empty> COUNT 200
  CLUSTER COUNTKEYSINSLOT 1; CLUSTER GETKEYSINSLOT 1 200

  LPUSH list [ @# ]; RPUSH list [ <long> ]; LPUSHX list v; RPUSHX list v; LLEN list; LINDEX list 2000; LSET list 2000 v
  LTRIM list 2000 2010
  LMOVE list numbers LEFT RIGHT; BLMOVE list numbers LEFT RIGHT 0; RPOPLPUSH list numbers; BRPOPLPUSH list numbers 0
  HSETNX hash new v; HGET hash @1; HLEN fields; HEXISTS hash @1; HSTRLEN hash @1; HINCRBY hash @1 1; HINCRBYFLOAT hash @1 0.5
  SISMEMBER set @1; SCARD set; SMOVE set set:1 @1; GEODIST geo @1 @2
  ZINCRBY zset 2000 @1; ZCARD zset; ZSCORE zset @1; ZRANK zset @2000; ZREVRANK zset @2000; ZCOUNT zset 2 4000; ZLEXCOUNT lex (001 (04
  XGROUP DESTROY stream group; XTRIM stream MAXLEN 10; XADD stream MINID 4000 * field v
  XLEN stream; XSETID stream 5000; XINFO GROUPS stream; XINFO CONSUMERS stream group
  XGROUP CREATE stream new 2000; XGROUP SETID stream group 2000; XGROUP CREATECONSUMER stream group new

  FUNCTION LOAD REPLACE <library>; FUNCTION DELETE cold; FUNCTION FLUSH; FUNCTION LIST WITHCODE; FUNCTION DUMP
  FUNCTION RESTORE <functions> REPLACE; FUNCTION STATS
  BF.RESERVE new 0.001 300000; BF.ADD bloom new; BF.EXISTS bloom 1; BF.INFO bloom; BF.CARD bloom; BF.DEBUG bloom
  BF.LOADCHUNK new <chunk>
`);

/** Commands that may have to skip over the expired fields of a hash. */
export const EXPIRED_FIELD_CASES = lines(`
  HLEN fields; HRANDFIELD fields; HSCAN fields 0; HGETALL fields; HSET fields new v; HDEL fields kept; DUMP fields; WATCH fields
`);

/** Commands that concern the whole data set, but need not read any of it from disk. */
export const READLESS_CASES = lines(`
  DBSIZE; FLUSHDB; FLUSHALL; SWAPDB 0 1; PIKA EXPIRING; PIKA KEYSPACE; PIKA LOGS; PIKA HISTORY
  INFO everything; MEMORY STATS; SAVE; BGSAVE; DEBUG RELOAD
`);

/**
 * Placeholders for arguments that only a node can produce, such as a DUMP payload.
 * Each placeholder is replaced by the first `count` elements of the reply to `command`.
 */
export const PAYLOADS = [
  { name: "<dump>", command: "DUMP hash", count: 1 },
  { name: "<functions>", command: "FUNCTION DUMP", count: 1 },
  { name: "<iterator>", command: "BF.SCANDUMP bloom 0", count: 1 },
  { name: "<chunk>", command: "BF.SCANDUMP bloom 0", count: 2 },
] as const;

/** Session commands that need no case in this file. MULTI, EXEC and WATCH have their own tests, and the others read no key. */
export const OTHER_SESSION_COMMANDS = lines(`
  multi; exec; watch
  discard; unwatch; ping; echo; auth; hello; select; quit; reset; client; acl; time; shutdown; config; slowlog; debug
  pubsub; subscribe; psubscribe; ssubscribe; unsubscribe; punsubscribe; sunsubscribe; publish; spublish
  lastsave; bgrewriteaof; role; replicaof; slaveof; compact; wait; waitaof; command; cluster; pkcluster; sentinel
  readonly; readwrite; asking; latency; monitor; memory; module; lolwut; script; pkrestore
  function|kill; function|help; object|help; json.debug|help; xgroup|help; xinfo|help
`);
