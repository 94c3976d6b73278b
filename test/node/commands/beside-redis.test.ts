import isAbove from "semver/functions/gt.js";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { dataCommands } from "../../../node/commands/registry.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import { type Decoded, decodeReplies } from "../../support/clients/reply-decoder.ts";
import { hasNewerServers, NEWER_SERVERS, programOf } from "../../support/redis/field-servers.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { hasRedis, startBesideRedis } from "../../support/redis/side-by-side.ts";

/** Container commands that are not compared: the script commands are incomplete here, and ACL has a test of its own. */
const ABSENT = new Set(["acl", "function", "script"]);
/** Container commands that are not called: in Redis they need cluster mode, or they affect the connection or the server. */
const NOT_CALLED = new Set(["cluster", "debug"]);
/**
 * Subcommands whose replies differ on purpose. The first four are unsupported here, and get our own error messages.
 * COMMAND DOCS has no list of arguments here.
 */
const OWN_WORDS = new Set([...["config|rewrite", "module|load", "module|loadex", "module|unload"], "command|docs"]);

/** Reduces a reply to the parts that clients rely on: error messages, the keys of maps, and the types of all other values. */
function shapeOf(value: Decoded): unknown {
  if (value instanceof Map) {
    const shapes = [...value].map(([name, item]) => [String(name), shapeOf(item)]);
    const kinds = distinct(shapes.map(([, shape]) => shape));
    // If all values have the same shape, the map's keys are data, such as command names or times, and are not compared.
    return kinds.length === 1 ? { any: kinds } : Object.fromEntries(shapes);
  }
  if (value instanceof Set) return "set";
  if (Array.isArray(value)) return distinct(value.map(shapeOf));
  if (value !== null && typeof value === "object") return value;
  return value === null || value === "OK" ? value : typeof value;
}

function distinct(shapes: readonly unknown[]): unknown[] {
  return [...new Map(shapes.map((shape) => [JSON.stringify(shape), shape]))].sort().map(([, shape]) => shape);
}

const PIKAS = "pksetexat delvx scanx pkscanrange pkrscanrange hscanx pkhscanrange pkhrscanrange".split(" ");
const OWN = new Set(["debug|object", "pkpatternmatchdel", ...PIKAS]);
/** The data commands that Redis or Valkey has too, without any module. */
const SHARED = dataCommands.filter(({ name }) => !OWN.has(name) && !/^(pika\||json\.|bf\.)/.test(name));

/** Whether Redis 7.0 lacks the command, or has a different arity for it. */
function isNewer({ name, since }: DataCommand): boolean {
  return isAbove(since, "7.0.0") || name === "zrank" || name === "zrevrank";
}

/** Extracts each command's name, arity and key specs from a reply of COMMAND INFO. */
function keysOf(reply: Decoded) {
  return (reply as Decoded[][]).map(([name, arity, , first, last, step, , , uses]) => {
    const specs = [...(uses as Set<Map<string, Decoded>>)];
    // Our key specs have no human-readable notes.
    for (const use of specs) use.delete("notes");
    return { name, arity, first, last, step, specs };
  });
}

describe.runIf(hasRedis)("compared with redis-server", () => {
  const askBoth = startBesideRedis();
  const ask = (line: string) => askBoth(...line.split(" "));
  beforeAll(async () => {
    for (const line of ["HELLO 3", "SET text a", "CONFIG SET slowlog-log-slower-than 0"]) await ask(line);
  });

  it("every subcommand gives the same reply shape or error, with any number of arguments", async () => {
    const { theirs } = await ask("COMMAND LIST");
    const called = (theirs as string[]).sort().filter((name) => {
      const container = name.split("|")[0] as string;
      return name.includes("|") && !ABSENT.has(container) && !NOT_CALLED.has(container) && !OWN_WORDS.has(name);
    });
    expect(called.length).toBeGreaterThan(40);
    const differences: unknown[] = [];
    for (const name of called) {
      for (const more of ["", " x", " x y", " x y z 1 2 3 4"]) {
        const line = `${name.replace("|", " ")}${more}`;
        const replies = await ask(line);
        const [own, its] = [shapeOf(replies.ours), shapeOf(replies.theirs)];
        if (JSON.stringify(own) !== JSON.stringify(its)) differences.push({ line, own, its });
      }
    }
    expect(differences).toEqual([]);
  });

  it.each([
    "MEMORY",
    "MEMORY NOSUCH",
    "MEMORY MALLOC-STATS",
    "MEMORY PURGE",
    "MEMORY USAGE nosuch",
    "MEMORY USAGE text SAMPLES 0",
    "MEMORY USAGE text SAMPLES -1",
    "MEMORY USAGE text SAMPLES",
    "MODULE NOSUCH",
    "LATENCY GRAPH command",
    "LATENCY HISTORY command",
    "LATENCY HISTOGRAM memory",
    "LATENCY HISTOGRAM nosuch",
    "LATENCY RESET command",
    "LOLWUT",
    "LOLWUT VERSION x",
    "OBJECT ENCODING text",
    "OBJECT ENCODING nosuch",
    "OBJECT FREQ text",
    "SLOWLOG GET -1",
    "SLOWLOG GET -2",
    "SLOWLOG GET x",
    "COMMAND COUNT",
    "COMMAND INFO nosuch",
    "COMMAND INFO get nosuch config|get memory",
    "COMMAND DOCS nosuch",
    "COMMAND LIST FILTERBY PATTERN xyz*",
    "COMMAND LIST FILTERBY MODULE nosuch",
    "COMMAND LIST FILTERBY ACLCAT nosuch",
    "COMMAND LIST FILTERBY NOSUCH x",
    "COMMAND GETKEYS PING PING",
    "BGSAVE NOW",
    "LASTSAVE",
  ])("the reply has the same shape: %s", async (line) => {
    const { ours, theirs } = await ask(line);
    expect(shapeOf(ours)).toEqual(shapeOf(theirs));
  });

  const lines = "GET a|MGET a b|MSET a 1 b 2|SET a 1|SET a 1 GET|LMOVE a b LEFT RIGHT|ZUNIONSTORE a 2 b c|COPY a b";
  const more = "BLPOP a b 0|LMPOP 2 a b LEFT|BLMPOP 0 2 a b LEFT|OBJECT ENCODING a|DEL a b c|SINTERSTORE a b c|INCR a";
  const errors = "PING a|NOSUCH a|GET a b|ZUNIONSTORE a 9 b c";
  const bits =
    "BITOP OR a b c|BITFIELD a GET u8 0 OVERFLOW SAT|BITFIELD a SET u8 0 1|BITFIELD a GET|PFMERGE a b|LCS a b";
  const stores = "SORT a|SORT a BY store GET b STORE c STORE d|SORT_RO a GET b|GEORADIUS a 0 0 1 m STOREDIST b";
  it.each(`${lines}|${more}|${bits}|${stores}|${errors}`.split("|"))(
    "COMMAND GETKEYS and GETKEYSANDFLAGS give the same result for %s",
    async (line) => {
      for (const subcommand of ["GETKEYS", "GETKEYSANDFLAGS"]) {
        const { ours, theirs } = await ask(`COMMAND ${subcommand} ${line}`);
        expect(ours).toEqual(theirs);
      }
    },
  );

  it("COMMAND INFO gives the same key positions and key flags for every command", async () => {
    const { ours, theirs } = await ask(
      `COMMAND INFO ${SHARED.filter((one) => !isNewer(one))
        .map(({ name }) => name)
        .join(" ")}`,
    );
    expect(keysOf(ours)).toEqual(keysOf(theirs));
  });

  it.runIf(hasNewerServers)(
    "COMMAND INFO gives the key positions and key flags of Redis 8 for commands newer than 7.0",
    async () => {
      const redis = await RedisServer.start({}, programOf(NEWER_SERVERS.redis8));
      onTestFinished(() => redis.stop());
      // Only Valkey has DELIFEQ.
      const names = SHARED.filter((one) => isNewer(one) && one.name !== "delifeq").map(({ name }) => name);
      const [, theirs] = await redis.exchange([
        ["HELLO", "3"],
        ["COMMAND", "INFO", ...names],
      ]);
      const { ours } = await askBoth("COMMAND", "INFO", ...names);
      expect(keysOf(ours)).toEqual(keysOf(decodeReplies(theirs as Buffer)[0] as Decoded));
    },
  );
});
