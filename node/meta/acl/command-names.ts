/** The names of all commands, for the parser of ACL rules. `make docs` generates this file. */

export const COMMAND_NAMES = `
acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|help acl|list acl|load acl|log acl|save acl|setuser acl|users
acl|whoami append asking auth bf.add bf.card bf.debug bf.exists bf.info bf.insert bf.loadchunk bf.madd bf.mexists
bf.reserve bf.scandump bgrewriteaof bgsave bitcount bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop
brpoplpush bzmpop bzpopmax bzpopmin client|caching client|getname client|getredir client|help client|id client|info
client|kill client|list client|no-evict client|no-touch client|pause client|reply client|setinfo client|setname
client|tracking client|trackinginfo client|unblock client|unpause cluster|addslots cluster|addslotsrange
cluster|bumpepoch cluster|count-failure-reports cluster|countkeysinslot cluster|delslots cluster|delslotsrange
cluster|failover cluster|flushslots cluster|forget cluster|getkeysinslot cluster|help cluster|info cluster|keyslot
cluster|links cluster|meet cluster|myid cluster|myshardid cluster|nodes cluster|replicas cluster|replicate cluster|reset
cluster|saveconfig cluster|set-config-epoch cluster|setslot cluster|shards cluster|slaves cluster|slots command
command|count command|docs command|getkeys command|getkeysandflags command|help command|info command|list compact
config|get config|help config|resetstat config|rewrite config|set copy dbsize debug|help debug|loadaof debug|object
debug|protocol debug|quicklist-packed-threshold debug|reload debug|set-active-expire debug|sleep decr decrby del delex
delifeq delvx digest discard dump echo eval eval_ro evalsha evalsha_ro exec exists expire expireat expiretime fcall
fcall_ro flushall flushdb function|delete function|dump function|flush function|help function|kill function|list
function|load function|restore function|stats geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
georadiusbymember_ro geosearch geosearchstore get getbit getdel getex getrange getset hdel hello hexists hexpire
hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen hmget hmset hpersist hpexpire
hpexpireat hpexpiretime hpttl hrandfield hscan hscanx hset hsetex hsetnx hstrlen httl hvals incr incrby incrbyfloat info
json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim json.clear json.debug|help
json.debug|memory json.del json.forget json.get json.merge json.mget json.mset json.numincrby json.nummultby
json.numpowby json.objkeys json.objlen json.resp json.set json.strappend json.strlen json.toggle json.type keys lastsave
latency|doctor latency|graph latency|help latency|histogram latency|history latency|latest latency|reset lcs lindex
linsert llen lmove lmpop lolwut lpop lpos lpush lpushx lrange lrem lset ltrim memory|doctor memory|help
memory|malloc-stats memory|purge memory|stats memory|usage mget module|help module|list module|load module|loadex
module|unload monitor move mset msetex msetnx multi object|encoding object|freq object|help object|idletime
object|refcount persist pexpire pexpireat pexpiretime pfadd pfcount pfmerge pika|expiring pika|freq pika|history
pika|keyspace pika|logs ping pkcluster|help pkcluster|info pkcluster|keyrange pkcluster|myid pkcluster|nodes
pkcluster|ranges pkcluster|slots pkhrscanrange pkhscanrange pkpatternmatchdel pkrestore|abort pkrestore|begin
pkrestore|end pkrestore|help pkrestore|report pkrestore|state pkrscanrange pkscanrange pksetexat psetex psubscribe pttl
publish pubsub|channels pubsub|help pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub punsubscribe
quit randomkey readonly readwrite rename renamenx replicaof reset restore role rpop rpoplpush rpush rpushx sadd save
scan scanx scard script|debug script|exists script|flush script|help script|kill script|load sdiff sdiffstore select
sentinel|ckquorum sentinel|failover sentinel|get-master-addr-by-name sentinel|help sentinel|master sentinel|masters
sentinel|monitor sentinel|myid sentinel|remove sentinel|replicas sentinel|reset sentinel|sentinels sentinel|set
sentinel|slaves set setbit setex setnx setrange shutdown sinter sintercard sinterstore sismember slaveof slowlog|get
slowlog|help slowlog|len slowlog|reset smembers smismember smove sort sort_ro spop spublish srandmember srem sscan
ssubscribe strlen subscribe substr sunion sunionstore sunsubscribe swapdb time touch ttl type unlink unsubscribe unwatch
wait waitaof watch xack xackdel xadd xautoclaim xclaim xdel xdelex xgroup|create xgroup|createconsumer
xgroup|delconsumer xgroup|destroy xgroup|help xgroup|setid xinfo|consumers xinfo|groups xinfo|help xinfo|stream xlen
xpending xrange xread xreadgroup xrevrange xsetid xtrim zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard
zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem
zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion
zunionstore
`;
