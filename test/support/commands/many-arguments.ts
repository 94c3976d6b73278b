/**
 * Sends every variadic command with a very large number of arguments, through a node that must forward it to the leader.
 * Usage: node many-arguments.ts COUNT together|multi|spread [PATTERN]
 *
 * Prints one line for each command: its CPU time summed over the three nodes, and `FAILED` with a reason if it went wrong.
 * With `node --stack-size=72`, 10,000 arguments cause the stack overflows that otherwise take several hundred thousand.
 */

import { inspect } from "node:util";
import { sessionCommands } from "../../../node/clients/commands/session-commands.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import { isErrorReply } from "../clients/reply-decoder.ts";
import { RespClient } from "../clients/resp-client.ts";
import { LinkedNodes } from "../nodes/linked-nodes.ts";

/**
 * Templates of the data commands. The text in brackets is repeated COUNT times, with `#` counting from 1.
 * `N` stands for COUNT, and `@` for the hash tag that a Spread table needs. Later commands use the data that earlier ones wrote.
 */
const DATA_LINES = `
  mset [k# v] ; msetnx [@n# v] ; msetex N [@x# v] EX 1000 ; mget [k#] ; exists [k#] ; touch [k#] ; mget [@x#] ; keys *
  scan 0 COUNT N ; pfcount [@absent#] ; pfmerge @hll [@absent#] ; bitop OR @bits [@n#] ; del [k#] ; unlink [@n#] ; del [@x#]
  pfadd hll [#] ; bitfield bits [SET u8 # 1] ; bitfield_ro bits [GET u8 #]
  lpush @list [#] ; rpush @list [#] ; lpushx @list [#] ; rpushx @list [#] ; lpop @list N ; rpop @list N ; lpos @list 1 COUNT 0
  sort @list STORE @sorted ; sort @list LIMIT 0 1 [GET @w#:*] ; sort_ro @list LIMIT 0 1 [GET @w#:*] ; lrange @list 0 -1
  lmpop N+1 [@absent#] @list LEFT ; blmpop 1 N+1 [@absent#] @list LEFT ; blpop [@absent#] @list 1 ; brpop [@absent#] @list 1
  blpop [@absent#] 0.01 ; lmpop 1 @list LEFT COUNT N
  hset hash [f# v] ; hmset hash [f# w] ; hmget hash [f#] ; hrandfield hash N WITHVALUES ; hscan hash 0 COUNT N
  hexpire hash 1000 FIELDS N [f#] ; hpexpire hash 1000000 FIELDS N [f#] ; hexpireat hash 9000000000 FIELDS N [f#]
  hpexpireat hash 9000000000000 FIELDS N [f#] ; httl hash FIELDS N [f#] ; hpttl hash FIELDS N [f#]
  hexpiretime hash FIELDS N [f#] ; hpexpiretime hash FIELDS N [f#] ; hpersist hash FIELDS N [f#]
  hgetex hash EX 1000 FIELDS N [f#] ; hgetdel hash FIELDS N [f#] ; hsetex hash EX 1000 FIELDS N [f# v] ; hdel hash [f#]
  sadd @set [#] ; smismember @set [#] ; srandmember @set N ; sscan @set 0 COUNT N ; sadd @one 1
  sunion @set [@absent#] ; sdiff @set [@absent#] ; sinter [@one] ; sintercard N [@one] ; sunionstore @set2 @set [@absent#]
  sdiffstore @set2 @set [@absent#] ; sinterstore @set3 [@one] ; spop @set2 N ; srem @set [#]
  zadd @zset [# m#] ; zmscore @zset [m#] ; zrandmember @zset N ; zscan @zset 0 COUNT N ; zrangestore @zset2 @zset 0 -1
  zunion N+1 @zset [@absent#] ; zdiff N+1 @zset [@absent#] ; zinter N [@one] ; zintercard N [@one]
  zunionstore @zset3 N [@one] WEIGHTS [#] ; zinterstore @zset3 N [@one] ; zdiffstore @zset3 N+1 @zset [@absent#]
  zmpop N+1 [@absent#] @zset MIN ; bzmpop 1 N+1 [@absent#] @zset MIN ; bzpopmin [@absent#] @zset 1 ; bzpopmax [@absent#] @zset 1
  zpopmin @zset2 N ; zpopmax @zset3 N ; zrem @zset [m#]
  geoadd @geo [1.# 1 m#] ; geopos @geo [m#] ; geohash @geo [m#] ; geosearch @geo FROMLONLAT 1 1 BYRADIUS 500 km ASC
  xadd @wide 1-1 [f# v] ; xrange @wide - + ; xread STREAMS [@absent#] [0] ; xread BLOCK 10 STREAMS [@absent#] [$]
  eval FILL_STREAM 1 @stream N ; xgroup create @stream g 0 ; xreadgroup GROUP g c STREAMS [@stream] [>]
  xpending @stream g - + N ; xclaim @stream g d 0 [#-1] ; xautoclaim @stream g c 0 0 COUNT N ; xinfo stream @stream FULL COUNT 0
  copy @stream @stream2 ; xack @stream g [#-1] ; xdel @stream [#-1] ; xackdel @stream2 g IDS N [#-1] ; xdelex @stream2 IDS N [#-1]
  json.mset [@j# $ 1] ; json.mget [@j#] $ ; json.set doc $ EMPTY_ARRAY ; json.arrappend doc $ [#] ; json.arrinsert doc $ 0 [#]
  json.numincrby doc $.* 1 ; json.resp doc ; json.del doc $.*
  bf.madd bloom [#] ; bf.insert bloom2 ITEMS [#] ; bf.mexists bloom [#]
  eval RETURN_ALL N [@k#] [#] ; eval_ro RETURN_ALL N [@k#] ; function load LIBRARY ; fcall f N [@k#] ; fcall_ro f 0 [#]`;
/** Templates of session commands, which are skipped in the mode `multi`. */
const SESSION_LINES = `
  watch [@k#] ; watch [@l#] ; unwatch ; script exists [#] ; command getkeys del [k#] ; command getkeysandflags del [k#]
  config get [x#] ; info [x#] ; latency histogram [get] ; latency reset [x#]
  pubsub numsub [c#] ; pubsub shardnumsub [@c#] ; client list ID [#] ; acl dryrun default del [k#]
  client tracking on ; mget [k#] ; mset [k# v] ; client tracking off`;
const WORDS: Readonly<Record<string, string>> = {
  FILL_STREAM: "for i = 1, ARGV[1] do redis.call('xadd', KEYS[1], i .. '-1', 'f', 'v') end",
  RETURN_ALL: "return {KEYS, ARGV, cjson.decode(cjson.encode(KEYS)), cmsgpack.unpack(cmsgpack.pack(KEYS))}",
  LIBRARY:
    "#!lua name=l\nredis.register_function{function_name='f', callback=function(...) return {...} end, flags={'no-writes'}}",
  EMPTY_ARRAY: "[]",
};
const SUBSCRIBING = ["subscribe", "psubscribe", "ssubscribe"].map((name) => [name, name.replace("sub", "unsub")]);
/** Matches the error replies that indicate a bug in the node, as opposed to a rejected command. */
const FAULT = /internal|call stack|outcome unknown|closed the connection/i;

const [countText = "200000", mode = "together", pattern = ""] = process.argv.slice(2);
const count = Number(countText);
const tag = mode === "spread" ? "{t}" : "";

function expand(line: string): string[] {
  const wordOf = (word: string) => WORDS[word] ?? { N: `${count}`, "N+1": `${count + 1}` }[word] ?? word;
  return (line.replaceAll("@", tag).match(/\[[^\]]*\]|\S+/g) ?? []).flatMap((part) => {
    if (!part.startsWith("[")) return [wordOf(part)];
    const group = part.slice(1, -1).split(" ");
    return Array.from({ length: count }, (_, i) => group.map((word) => word.replace("#", `${i + 1}`))).flat();
  });
}

function linesOf(text: string): string[] {
  return text.trim().split(/\s*[;\n]\s*/);
}

const nodes = new LinkedNodes({ slots: 4, cacheBytes: 256 * 1024 * 1024 });
await nodes.start();
if (mode === "spread") nodes.publish({ leaders: undefined } as never);
const socket = await RespClient.connect(nodes.node(2).server.port);

async function check(name: string, findFault: () => Promise<string | undefined>): Promise<void> {
  if (!new RegExp(pattern).test(name)) return;
  const before = process.threadCpuUsage();
  const fault = await findFault();
  await nodes.caughtUp();
  const { user, system } = process.threadCpuUsage(before);
  const [complaint] = nodes.complaints.splice(0);
  const failure = fault ?? (complaint === undefined ? undefined : inspect(complaint).slice(0, 1000));
  process.stdout.write(
    `${Math.round((user + system) / 1000)} ms\t${name}${failure === undefined ? "" : `\tFAILED ${JSON.stringify(failure)}`}\n`,
  );
}

/** Sends one command, wrapped in MULTI and EXEC in the mode `multi`. Returns its error message, or undefined on success. */
async function send(words: string[]): Promise<string | undefined> {
  const commands = mode === "multi" ? [["multi"], words, ["exec"]] : [words];
  const replies = await socket.pipeline(...commands);
  return [...replies, ...(mode === "multi" ? [replies.at(-1)].flat() : [])].find(isErrorReply)?.error;
}

const lines = linesOf(mode === "multi" ? DATA_LINES : `${DATA_LINES};${SESSION_LINES}`);
for (const line of lines) await check(line, () => send(expand(line)));
if (mode === "together") {
  for (const pair of SUBSCRIBING) {
    await check(pair.join(", "), async () => {
      const listener = await RespClient.connect(nodes.node(2).server.port);
      const commands = pair.map((name) => expand(`${name} [c#]`));
      await listener.askAll(commands);
      await listener.takePushes(2 * count - 2);
      listener.close();
      return undefined;
    });
  }
  // The remaining variadic commands take a fixed set of options. They may reject the arguments, but must not hit a node bug.
  const isCovered = (name: string) => lines.some((line) => line.startsWith(`${name.replace("|", " ")} `));
  const filler = expand("[1]");
  for (const { name, arity } of [...dataCommands, ...sessionCommands]) {
    if (arity > 0 || isCovered(name) || ["quit", "shutdown"].includes(name) || name.endsWith("subscribe")) continue;
    await check(`${name} [1]`, async () => (await send([...name.split("|"), ...filler]))?.match(FAULT)?.input);
  }
}
socket.close();
await nodes.stop();
process.stdout.write("done\n");
