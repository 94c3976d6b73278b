/**
 * What COMMAND DOCS and the generated reference say about each data command.
 * A command without a line here does not compile.
 */

import type { CommandDocs } from "./command.ts";

export const DATA_COMMAND_DOCS = {
  get: "1.0.0 | O(1) | Returns the string value of a key.",
  set: "1.0.0 | O(1) | Sets the string value of a key, whatever it held, with an expiry and conditions if wanted.",
  setnx: "1.0.0 | O(1) | Sets the string value of a key that does not exist.",
  setex: "2.0.0 | O(1) | Sets the string value and the time to live in seconds of a key.",
  psetex: "2.6.0 | O(1) | Sets the string value and the time to live in milliseconds of a key.",
  getset: "1.0.0 | O(1) | Sets the string value of a key and returns the one before.",
  getex: "6.2.0 | O(1) | Returns the string value of a key and sets or removes its expiry.",
  getdel: "6.2.0 | O(1) | Returns the string value of a key and deletes the key.",
  strlen: "2.2.0 | O(1) | Returns the length in bytes of the string value of a key.",
  append:
    "2.0.0 | O(1) and the length of what is appended | Appends to the string value of a key; creates the key if it does not exist.",
  getrange: "2.4.0 | O(N) where N is the length of the part | Returns a part of the string value of a key.",
  substr:
    "1.0.0 | O(N) where N is the length of the part | Returns a part of the string value of a key; the old name of GETRANGE.",
  setrange:
    "2.2.0 | O(M) where M is the length of the part | Overwrites a part of the string value of a key; fills a gap with zero bytes.",
  incr: "1.0.0 | O(1) | Adds one to the integer at a key; 0 where it does not exist.",
  decr: "1.0.0 | O(1) | Subtracts one from the integer at a key; 0 where it does not exist.",
  incrby: "1.0.0 | O(1) | Adds a number to the integer at a key; 0 where it does not exist.",
  decrby: "1.0.0 | O(1) | Subtracts a number from the integer at a key; 0 where it does not exist.",
  incrbyfloat: "2.6.0 | O(1) | Adds a floating point number to the number at a key; 0 where it does not exist.",
  mget: "1.0.0 | O(N) where N is the number of keys | Returns the string values of several keys.",
  mset: "1.0.1 | O(N) where N is the number of keys | Sets the string values of several keys.",
  msetnx: "1.0.1 | O(N) where N is the number of keys | Sets the string values of several keys if none of them exists.",
  lcs: "7.0.0 | O(N*M) where N and M are the lengths of the strings | Finds the longest common subsequence of two strings.",

  setbit: "2.2.0 | O(1) | Sets or clears one bit of a string and returns the bit before; fills a gap with zero bytes.",
  getbit: "2.2.0 | O(1) | Returns one bit of a string; 0 behind its end.",
  bitcount:
    "2.6.0 | O(N) where N is the length of the range without its holes | Counts the set bits of a string or of a range of it.",
  bitpos:
    "2.8.7 | O(N) where N is the length of the range without its holes | Finds the first set or clear bit of a string or of a range of it.",
  bitop:
    "2.6.0 | O(N) where N is the length of the strings without their holes; with them for NOT | Stores the bitwise AND, OR or XOR of strings, or the NOT of one.",
  bitfield:
    "3.2.0 | O(1) for each field | Reads, sets and increments integers of any width at any bit offset of a string.",
  bitfield_ro: "6.0.0 | O(1) for each field | Reads integers of any width at any bit offset of a string.",

  pfadd: "2.8.9 | O(1) for each element | Adds elements to a HyperLogLog; creates the key if it does not exist.",
  pfcount:
    "2.8.9 | O(N) for N keys | Estimates the number of distinct elements in the union of HyperLogLogs; never changes a value.",
  pfmerge: "2.8.9 | O(N) for N keys | Adds all that other HyperLogLogs have counted to one.",

  del: "1.0.0 | O(N) for N keys | Deletes keys; what a large value took is given back in the background.",
  unlink: "4.0.0 | O(N) for N keys | Deletes keys; the same as DEL, which never waits for the space either.",
  exists: "1.0.0 | O(N) for N keys | Counts the keys that exist; one named twice counts twice.",
  touch: "3.2.1 | O(N) for N keys | Counts the keys that exist and marks them as used.",
  type: "1.0.0 | O(1) | Returns the type of the value at a key.",
  randomkey: "1.0.0 | O(1) | Returns some key.",
  expire: "1.0.0 | O(1) | Sets the time to live of a key in seconds.",
  pexpire: "2.6.0 | O(1) | Sets the time to live of a key in milliseconds.",
  expireat: "1.2.0 | O(1) | Sets the time at which a key expires, in seconds since 1970.",
  pexpireat: "2.6.0 | O(1) | Sets the time at which a key expires, in milliseconds since 1970.",
  ttl: "1.0.0 | O(1) | Returns the time to live of a key in seconds.",
  pttl: "2.6.0 | O(1) | Returns the time to live of a key in milliseconds.",
  expiretime: "7.0.0 | O(1) | Returns the time at which a key expires, in seconds since 1970.",
  pexpiretime: "7.0.0 | O(1) | Returns the time at which a key expires, in milliseconds since 1970.",
  persist: "2.2.0 | O(1) | Removes the expiry of a key.",
  rename: "1.0.0 | O(1) | Gives a key another name; what had that name is deleted.",
  renamenx: "1.0.0 | O(1) | Gives a key another name that no key has.",
  copy: "6.2.0 | O(N) where N is the size of the value | Copies the value of a key to another key.",
  keys: "1.0.0 | O(N) where N is the number of keys of the table | Returns all keys that match a pattern.",
  scan: "2.8.0 | O(1) for a call, O(N) for the whole walk | Walks over the keys of the table, some at each call.",
  "object|encoding": "2.2.3 | O(1) | Returns the encoding that Redis would give a value.",
  "object|refcount": "2.2.3 | O(1) | Returns 1, the number of references to a value.",
  "object|idletime": "2.2.3 | O(1) | Returns 0: how long a value was not used is not tracked.",
  "object|freq": "4.0.0 | O(1) | Answers that access frequencies are not tracked.",
  dump: "2.6.0 | O(N) where N is the size of the value | Returns the value of a key as a payload for RESTORE, in Redis's format.",
  restore: "2.6.0 | O(N) where N is the size of the value | Makes a key of a payload that DUMP gave, here or in Redis.",

  dbsize:
    "1.0.0 | O(1) for each slot | Counts the keys of the selected database, expired ones that are not collected yet included.",
  "pika|expiring":
    "1.0.0 | O(1) for each slot | Counts the keys of the selected database that have an expiry, expired ones that are not collected yet included.",
  "pika|keyspace":
    "7.0.0 | O(1) for each slot | Returns the number of keys, and of keys with an expiry, for each of the 16 databases.",
  flushdb:
    "1.0.0 | O(1) for each slot | Deletes all keys of the selected database; their space is freed in the background.",
  flushall: "1.0.0 | O(1) for each slot | Deletes all keys of all databases of the table.",
  swapdb: "4.0.0 | O(1) for each slot | Exchanges the keys of two databases of the table.",
  move: "1.0.0 | O(1) | Moves a key to another database of the table.",
  "debug|object": "1.0.0 | O(1) | Describes how a value is kept.",
  "memory|usage": "4.0.0 | O(1) | Estimates the bytes that a key and its value take.",

  lpush:
    "1.0.0 | O(log N) for each element | Puts elements at the head of a list; creates the key if it does not exist.",
  rpush:
    "1.0.0 | O(log N) for each element | Puts elements at the tail of a list; creates the key if it does not exist.",
  lpushx: "2.2.0 | O(log N) for each element | Puts elements at the head of a list only where the list exists.",
  rpushx: "2.2.0 | O(log N) for each element | Puts elements at the tail of a list only where the list exists.",
  lpop: "1.0.0 | O(M + log N) where M is the number of elements returned | Removes and returns elements from the head of a list.",
  rpop: "1.0.0 | O(M + log N) where M is the number of elements returned | Removes and returns elements from the tail of a list.",
  llen: "1.0.0 | O(1) | Returns the length of a list.",
  lrange: "1.0.0 | O(log N + M) where M is the number of elements returned | Returns a range of elements of a list.",
  ltrim: "1.0.0 | O(log N) and the number of pages removed | Removes all elements but those of a range.",
  lindex: "1.0.0 | O(log N) | Returns the element at an index of a list.",
  lset: "1.0.0 | O(log N) | Sets the element at an index of a list.",
  linsert:
    "2.2.0 | O(N) where N is the number of elements up to the other one | Puts an element before or after another element of a list.",
  lrem: "1.0.0 | O(N + M log N) where M is the number of elements removed | Removes elements of a list that are equal to a value.",
  lpos: "6.0.6 | O(N) where N is the number of elements compared | Returns the index of elements of a list that are equal to a value.",
  lmove:
    "6.2.0 | O(log N) | Takes an element from an end of a list, puts it at an end of another list, and returns it.",
  rpoplpush:
    "1.2.0 | O(log N) | Takes an element from the tail of a list, puts it at the head of another list, and returns it.",
  blmove: "6.2.0 | O(log N) | LMOVE that waits for an element of the source list.",
  brpoplpush: "2.2.0 | O(log N) | RPOPLPUSH that waits for an element of the source list.",
  lmpop:
    "7.0.0 | O(M + log N) where M is the number of elements returned | Removes and returns elements from an end of the first list that has any.",
  blpop:
    "2.0.0 | O(K + log N) where K is the number of keys | Removes and returns the first element of the first list that has one, or waits for one.",
  brpop:
    "2.0.0 | O(K + log N) where K is the number of keys | Removes and returns the last element of the first list that has one, or waits for one.",
  blmpop:
    "7.0.0 | O(M + log N) where M is the number of elements returned | LMPOP that waits for an element of one of the lists.",

  hset: "2.0.0 | O(N) where N is the number of pairs | Gives fields of a hash their values; answers how many are new.",
  hmset: "2.0.0 | O(N) where N is the number of pairs | Gives fields of a hash their values.",
  hsetnx: "2.0.0 | O(1) | Gives a field a value unless it has one.",
  hget: "2.0.0 | O(1) | Reads a field's value.",
  hmget: "2.0.0 | O(N) where N is the number of fields | Reads the values of several fields.",
  hdel: "2.0.0 | O(N) where N is the number of fields | Removes fields; answers how many there were.",
  hlen: "2.0.0 | O(1) | Counts the fields of a hash.",
  hexists: "2.0.0 | O(1) | Tells whether a field is there.",
  hstrlen: "3.2.0 | O(1) | The length of a field's value in bytes.",
  hincrby: "2.0.0 | O(1) | Adds to the integer in a field; 0 where it does not exist.",
  hincrbyfloat: "2.6.0 | O(1) | Adds to the decimal number in a field; 0 where it does not exist.",
  hgetall: "2.0.0 | O(N) where N is the size of the hash | Reads all fields and values of a hash.",
  hkeys: "2.0.0 | O(N) where N is the size of the hash | Reads all fields of a hash.",
  hvals: "2.0.0 | O(N) where N is the size of the hash | Reads all values of a hash.",
  hrandfield: "6.2.0 | O(N) where N is the number of fields picked | Picks fields at random.",
  hscan: "2.8.0 | O(1) a step, O(N) for the whole hash | Walks over a hash in steps, from cursor to cursor.",

  sadd: "1.0.0 | O(N) where N is the number of members given | Adds members to a set; answers how many are new.",
  srem: "1.0.0 | O(N) where N is the number of members given | Removes members from a set; answers how many there were.",
  sismember: "1.0.0 | O(1) | Tells whether a member is in a set.",
  smismember:
    "6.2.0 | O(N) where N is the number of members given | Tells for each of several members whether it is in a set.",
  scard: "1.0.0 | O(1) | Counts the members of a set.",
  smembers: "1.0.0 | O(N) where N is the size of the set | Reads all members of a set.",
  smove: "1.0.0 | O(1) | Moves a member from one set to another.",
  spop: "1.0.0 | O(N) where N is the number of members taken | Takes members out of a set at random.",
  srandmember: "1.0.0 | O(N) where N is the number of members picked | Picks members of a set at random.",
  sscan: "2.8.0 | O(1) a step, O(N) for the whole set | Walks over a set in steps, from cursor to cursor.",
  sinter:
    "1.0.0 | O(N*M) where N is the size of the smallest set and M the number of sets | Reads what several sets have in common.",
  sunion: "1.0.0 | O(N) where N is the number of members of all sets | Reads all that several sets have.",
  sdiff:
    "1.0.0 | O(N*M) where N is the size of the first set and M the number of sets | Reads what the first set has and the others do not.",
  sinterstore:
    "1.0.0 | O(N*M) where N is the size of the smallest set and M the number of sets | Stores what several sets have in common.",
  sunionstore: "1.0.0 | O(N) where N is the number of members of all sets | Stores all that several sets have.",
  sdiffstore:
    "1.0.0 | O(N*M) where N is the size of the first set and M the number of sets | Stores what the first set has and the others do not.",
  sintercard:
    "7.0.0 | O(N*M) where N is the size of the smallest set and M the number of sets | Counts what several sets have in common, up to a limit.",

  zadd: "1.2.0 | O(log(N)) for each member, where N is the size of the set | Adds members with scores to a sorted set, or changes their scores.",
  zincrby: "1.2.0 | O(log(N)) where N is the size of the set | Adds to the score of a member.",
  zrem: "1.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Removes members; answers how many there were.",
  zcard: "1.2.0 | O(1) | Counts the members of a sorted set.",
  zscore: "1.2.0 | O(log(N)) where N is the size of the set | Reads the score of a member.",
  zmscore:
    "6.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Reads the scores of several members.",
  zrank: "2.0.0 | O(log(N)) where N is the size of the set | The position of a member, counted from the lowest score.",
  zrevrank:
    "2.0.0 | O(log(N)) where N is the size of the set | The position of a member, counted from the highest score.",
  zrandmember:
    "6.2.0 | O(M*log(N)) where N is the size of the set and M the number of members picked | Picks members of a sorted set at random.",
  zscan: "2.8.0 | O(1) a step, O(N) for the whole set | Walks over a sorted set in steps, from cursor to cursor.",
  zrange:
    "1.2.0 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by position, score or name.",
  zrangestore:
    "6.2.0 | O(log(N)+M*log(M)) where N is the size of the set and M the number of members stored | Stores the members of a range by position, score or name.",
  zrevrange:
    "1.2.0 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by position, from the highest score.",
  zrangebyscore:
    "1.0.5 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by score.",
  zrevrangebyscore:
    "2.2.0 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by score, from the highest.",
  zrangebylex:
    "2.8.9 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by name.",
  zrevrangebylex:
    "2.8.9 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by name, from the highest.",
  zcount: "2.0.0 | O(log(N)) where N is the size of the set | Counts the members of a range by score.",
  zlexcount: "2.8.9 | O(log(N)) where N is the size of the set | Counts the members of a range by name.",
  zremrangebyrank:
    "2.0.0 | O(log(N)*M) where N is the size of the set and M the number of members removed | Removes the members of a range by position.",
  zremrangebyscore:
    "1.2.0 | O(log(N)*M) where N is the size of the set and M the number of members removed | Removes the members of a range by score.",
  zremrangebylex:
    "2.8.9 | O(log(N)*M) where N is the size of the set and M the number of members removed | Removes the members of a range by name.",
  zpopmin:
    "5.0.0 | O(log(N)*M) where N is the size of the set and M the number of members taken | Takes the members with the lowest scores.",
  zpopmax:
    "5.0.0 | O(log(N)*M) where N is the size of the set and M the number of members taken | Takes the members with the highest scores.",
  bzpopmin:
    "5.0.0 | O(log(N)) where N is the size of the set | Takes the member with the lowest score of the first sorted set that has one; waits for one.",
  bzpopmax:
    "5.0.0 | O(log(N)) where N is the size of the set | Takes the member with the highest score of the first sorted set that has one; waits for one.",
  zmpop:
    "7.0.0 | O(K)+O(M*log(N)) where K is the number of keys, N the size of the set and M of members taken | Takes members from an end of the first sorted set that has any.",
  bzmpop:
    "7.0.0 | O(K)+O(M*log(N)) where K is the number of keys, N the size of the set and M of members taken | Takes members from an end of the first sorted set that has any; waits for one.",
  zunion:
    "6.2.0 | O(N*log(N)) where N is the number of members of all sets | Reads all that several sorted sets have, with combined scores.",
  zinter:
    "6.2.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Reads what several sorted sets have in common, with combined scores.",
  zdiff:
    "6.2.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Reads what the first sorted set has and the others do not.",
  zunionstore:
    "2.0.0 | O(N*log(N)) where N is the number of members of all sets | Stores all that several sorted sets have, with combined scores.",
  zinterstore:
    "2.0.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Stores what several sorted sets have in common, with combined scores.",
  zdiffstore:
    "6.2.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Stores what the first sorted set has and the others do not.",
  zintercard:
    "7.0.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Counts what several sorted sets have in common, up to a limit.",
  geoadd:
    "3.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Adds members at a longitude and latitude to a sorted set, or moves them.",
  geopos:
    "3.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Reads the longitudes and latitudes of members.",
  geohash:
    "3.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Reads the places of members as geohash strings.",
  geodist: "3.2.0 | O(log(N)) where N is the size of the set | The distance between two members.",
  geosearch:
    "6.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds the members within a circle or a box.",
  geosearchstore:
    "6.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Stores the members within a circle or a box, with their places or their distances.",
  georadius:
    "3.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds or stores the members within a distance of a point.",
  georadius_ro:
    "3.2.10 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds the members within a distance of a point.",
  georadiusbymember:
    "3.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds or stores the members within a distance of a member.",
  georadiusbymember_ro:
    "3.2.10 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds the members within a distance of a member.",
  sort: "1.0.0 | O(N*log(M)) where N is the number of elements and M of those up to the end of LIMIT | Returns or stores the elements of a list, set or sorted set, sorted by themselves or by other keys.",
  sort_ro:
    "7.0.0 | O(N*log(M)) where N is the number of elements and M of those up to the end of LIMIT | Returns the elements of a list, set or sorted set, sorted by themselves or by other keys.",
  pksetexat: "1.0.0 | O(1) | Pika's: sets the string value of a key and the Unix time in seconds at which it expires.",
  delvx: "1.0.0 | O(N) where N is the length of the value | Pika's: deletes a key if it holds a given string.",
  scanx:
    "1.0.0 | O(N) for each call, where N is the number of all keys of the table | Pika's: reads the keys of a type in byte order, from a key on.",
  pkscanrange:
    "1.0.0 | O(N) for each call, where N is the number of all keys of the table | Pika's: reads the keys of a type between two keys, in byte order.",
  pkrscanrange:
    "1.0.0 | O(N) for each call, where N is the number of all keys of the table | Pika's: reads the keys of a type between two keys, in reverse byte order.",
  hscanx:
    "1.0.0 | O(N) for each call, where N is the number of fields of the hash | Pika's: reads fields and values in byte order, from a field on.",
  pkhscanrange:
    "1.0.0 | O(N) for each call, where N is the number of fields of the hash | Pika's: reads the fields and values between two fields, in byte order.",
  pkhrscanrange:
    "1.0.0 | O(N) for each call, where N is the number of fields of the hash | Pika's: reads the fields and values between two fields, in reverse byte order.",
  xadd: "5.0.0 | O(log(N)) where N is the length of the stream, and the pages that are trimmed | Adds an entry to the end of a stream, and trims the stream if wanted; creates the key if it does not exist.",
  xlen: "5.0.0 | O(1) | Returns the number of entries of a stream.",
  xrange:
    "5.0.0 | O(log(N)+M) where N is the length of the stream and M of the reply | Returns the entries of a stream between two ids.",
  xrevrange:
    "5.0.0 | O(log(N)+M) where N is the length of the stream and M of the reply | Returns the entries of a stream between two ids, the newest first.",
  xdel: "5.0.0 | O(log(N)) for each id, where N is the length of the stream | Removes entries from a stream.",
  xtrim:
    "5.0.0 | O(log(N)+P) where N is the length of the stream and P the number of pages that go | Removes the oldest entries of a stream, down to a length or an id.",
  xsetid: "5.0.0 | O(log(N)) where N is the length of the stream | Sets the last id and the counters of a stream.",
  xread:
    "5.0.0 | O(log(N)+M) for each stream, where N is its length and M that of the reply | Returns the entries behind an id of each of several streams; waits for one if wanted.",
  xreadgroup:
    "5.0.0 | O(M*log(N)) where M is the number of entries returned and N of entries and pending entries | Gives a consumer entries that are new to its group, or its pending ones again; waits for one if wanted.",
  xack: "5.0.0 | O(log(N)) for each id, where N is the number of pending entries | Acknowledges pending entries of a group.",
  xpending:
    "5.0.0 | O(M*log(N)) where N is the number of pending entries and M of those looked at, or of consumers | Lists or sums up the pending entries of a group.",
  xclaim:
    "5.0.0 | O(log(N)) for each id, where N is the number of entries and pending entries | Gives pending entries to another consumer.",
  xautoclaim:
    "6.2.0 | O(C*log(N)) where C is the count and N the number of entries and pending entries | Gives a consumer the next pending entries that have been idle for long enough.",
  "xgroup|create":
    "5.0.0 | O(log(N)) where N is the number of groups, consumers and pending entries | Makes a consumer group.",
  "xgroup|setid":
    "5.0.0 | O(log(N)) where N is the number of groups, consumers and pending entries | Sets the id behind which a group reads on.",
  "xgroup|destroy":
    "5.0.0 | O(P) where P is the number of the group's pages; O(1) for the only group | Removes a group with its consumers and pending entries.",
  "xgroup|createconsumer":
    "6.2.0 | O(log(N)) where N is the number of groups, consumers and pending entries | Adds a consumer to a group.",
  "xgroup|delconsumer":
    "5.0.0 | O(M*log(N)) where N is the number of pending entries and M of the consumer's | Removes a consumer with its pending entries.",
  "xinfo|stream":
    "5.0.0 | O(log(N)) where N is the length of the stream; with FULL for each element of the reply | Describes a stream.",
  "xinfo|groups":
    "5.0.0 | O(log(N)) for each group, where N is the number of pending entries | Lists the groups of a stream.",
  "xinfo|consumers":
    "5.0.0 | O(log(N)) for each consumer, where N is the number of pending entries | Lists the consumers of a group.",
  eval: "2.6.0 | That of the script | Runs a Lua script as one transaction.",
  evalsha: "2.6.0 | That of the script | Runs a script by its SHA-1.",
  eval_ro: "7.0.0 | That of the script | Runs a Lua script that may not write.",
  evalsha_ro: "7.0.0 | That of the script | Runs a script that may not write by its SHA-1.",
  fcall: "7.0.0 | That of the function | Runs a function as one transaction.",
  fcall_ro: "7.0.0 | That of the function | Runs a function that has the flag no-writes.",
  "function|load": "7.0.0 | O(N) for N bytes of code | Stores a library and registers its functions.",
  "function|delete": "7.0.0 | O(N) for N functions of the table | Removes a library with its functions.",
  "function|flush": "7.0.0 | O(1) | Removes all libraries of the table.",
  "function|restore": "7.0.0 | O(N) for N bytes of code | Stores the libraries of a payload of FUNCTION DUMP.",
  "function|list": "7.0.0 | O(N) for N functions of the table | Describes the libraries of the table.",
  "function|dump": "7.0.0 | O(N) for N bytes of code | Returns all libraries of the table in Redis's format.",
} as const satisfies Record<string, CommandDocs>;
