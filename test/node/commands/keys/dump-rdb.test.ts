/** Tests DUMP and RESTORE in Redis's format, on the real engine, against a redis-server that validates payloads strictly. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { type Decoded, decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { type Ask, drawValue, readStream, readValue } from "../../../support/commands/random-values.ts";
import { DAMAGED, EXAMPLES, STREAMS, seal } from "../../../support/commands/rdb-examples.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";

const BAD_DATA = { error: "ERR Bad data format" };
const BAD_FOOTER = { error: "ERR DUMP payload version or checksum are wrong" };
/** The RDB types of Valkey and Redis 7.4 for a hash whose fields expire. */
const HASHES_WITH_EXPIRIES = [22, 24, 25];

let redis: RedisServer;
let node: LiveNode;
let socket: RespClient;

const decode = ([bytes]: Buffer[]) => decodeReplies(bytes as Buffer)[0] as Decoded;
const ours: Ask = (...command) => socket.call(command);
const theirs: Ask = async (...command) => decode(await redis.exchange([command]));

beforeAll(async () => {
  redis = await RedisServer.start();
  node = await LiveNode.start({ slots: 1 });
  socket = await RespClient.connect(node.port);
  await theirs("CONFIG", "SET", "sanitize-dump-payload", "yes");
});

afterAll(async () => {
  socket.close();
  await Promise.all([redis.stop(), node.stop()]);
});

test.each(EXAMPLES)("RESTORE accepts %s", async (_name, version, body, type, contents) => {
  for (const ask of version <= 10 ? [theirs, ours] : [ours]) {
    expect(await ask("RESTORE", "k", "0", seal(body, version), "REPLACE")).toBe("OK");
    expect(await readValue(ask, "k")).toEqual([type, contents]);
  }
});

test.each(STREAMS)("a stream of RDB version %i survives RESTORE and DUMP", async (version, body) => {
  const [known, same] = STREAMS[version === 9 ? 0 : 1] as (typeof STREAMS)[0];
  expect(await theirs("RESTORE", "k", "0", seal(same, known), "REPLACE")).toBe("OK");
  const expected = await readStream(theirs, "k", true);
  expect(await ours("RESTORE", "k", "100000", seal(body, version), "REPLACE")).toBe("OK");
  expect(await theirs("RESTORE", "k", "0", (await ours("DUMP", "k")) as string, "REPLACE")).toBe("OK");
  expect([await readStream(ours, "k", true), await readStream(theirs, "k", true)]).toEqual([expected, expected]);
  expect(await ours("PTTL", "k")).toBeGreaterThan(0);
});

test("stream entries survive a DUMP to Redis and back at the sizes where a listpack's backlen grows by a byte", async () => {
  await ours("DEL", "k");
  for (const size of [125, 126, 16_377, 16_378, 16_379, 2_097_146]) await ours("XADD", "k", "*", "f", "x".repeat(size));
  expect(await theirs("RESTORE", "k", "0", (await ours("DUMP", "k")) as string, "REPLACE")).toBe("OK");
  expect(await ours("RESTORE", "k", "0", (await theirs("DUMP", "k")) as string, "REPLACE")).toBe("OK");
  expect(await ours("XLEN", "k")).toBe(6);
});

test("RESTORE accepts the shorter listpack backlen that Redis 8.8 writes for a string of 16,378 bytes", async () => {
  expect(
    await ours(
      "RESTORE",
      "k",
      "0",
      seal(`14 8000004008 08400000 0100 f0fa3f0000 ${"78".repeat(16_378)} 7fff ff`, 14),
      "REPLACE",
    ),
  ).toBe("OK");
  expect(await ours("SMEMBERS", "k")).toEqual(["x".repeat(16_378)]);
});

test.each(DAMAGED)("RESTORE refuses a damaged payload and writes nothing to the binlog: %s", async (_name, body) => {
  await ours("SET", "k", "old");
  const { entryCount } = node;
  for (const ask of [theirs, ours]) expect(await ask("RESTORE", "k", "0", seal(body), "REPLACE")).toEqual(BAD_DATA);
  expect(await ours("RESTORE", "k", "1", seal(body), "REPLACE", "ABSTTL")).toEqual(BAD_DATA);
  expect([await ours("GET", "k"), node.entryCount]).toEqual(["old", entryCount]);
});

test.each([
  [10, "07 81 4d20c1f9360f1000", "modules are not supported, and the value has the type 'TSDB-TYPE'"],
  [12, "18 feffffffffffffff 01 01 0161 0162", "a field expires before 1970"],
  [12, "19 0100000000000000 0f 0f000000 0300 816102 0101 817802 ff", "a field's expiry is no number"],
  [80, "16 01 0161 0162 feffffffffffffff", "a field expires before 1970"],
  [13, "1a 00 00 0000 0000 0000 00 00 01 01 01", "idempotent producers of a stream are not supported"],
  [
    14,
    "1b 00 00 0000 0000 0000 00 01 0167 0000 00 00 00 01",
    "pending entries that XNACK has released are not supported",
  ],
  [80, "18 00", "type 24 of RDB version 80 is not supported"],
  [14, "1c 00", "type 28 of RDB version 14 is not supported"],
  [9, "1f 01 01 0161 0162", "type 31 of version 9 is Dragonfly's"],
  [80, "1f 01 01 0161 0162", "Valkey has no template hashes"],
  [12, "16 01 0161 0162 ffffffffffffffff", "type 22 of version 12 is not Valkey's"],
  [6, "16 02 00 0161 06 616161616161 00 00 00 00 0000000000000000 00", "bytes follow what passes for Valkey's hash"],
  [6, "16 01 81000003a352944000 0161 0162", "the hash is one of Redis 7.4 RC"],
  [6, "17 00", "type 23 has two meanings, and neither is supported"],
  [6, "06 00", "type 6 is not supported in any version"],
  [15, "20 00 0161", "the template is in the file of another server"],
  [15, "1f 02 01 0161 0162", "the names have an unknown form"],
  [15, "1f 01 02 0161 0162 0178", "a value is missing"],
  [15, "1f 01 02 0161 0161 0178 0179", "a name is there twice"],
  [15, "1d 01 01 0161 0d 0d000000 0300 0501 0101 0201 ff", "a value has no name"],
])("RESTORE refuses an unsupported value (RDB version %i, bytes %s): %s", async (version, body, _reason) => {
  expect(await ours("RESTORE", "none", "0", seal(body, version))).toEqual(BAD_DATA);
});

test.each([15, 17, 81])("RESTORE needs feature level 5 for RDB version %i", (version) => {
  const runner = new CommandRunner(dataCommands);
  const restore = () => [runner.call("RESTORE", "k", 0, seal("00 02 6869", version)), runner.call("GET", "k")];
  runner.level = 4;
  expect(restore()).toEqual([{ error: expect.stringContaining("payload version") }, null]);
  runner.level = 5;
  expect(restore()).toEqual(["OK", "hi"]);
});

test.each([
  ...EXAMPLES.filter(([, version]) => version > 10).map(([name, version, body]) => ({ name, version, body })),
  ...STREAMS.filter(([version]) => version > 10).map(([version, body]) => ({ name: "a stream", version, body })),
])("from feature level 8 on, RESTORE accepts $name of RDB version $version with version 6 in its footer", (example) => {
  const runner = new CommandRunner(dataCommands);
  const restore = (version: number) => [
    runner.call("RESTORE", "k", 0, seal(example.body, version)),
    runner.call("DUMP", "k"),
    runner.call("DEL", "k"),
  ];
  runner.level = 7;
  const expected = restore(example.version);
  expect([expected[0], restore(6)]).toEqual(["OK", [BAD_DATA, null, 0]]);
  runner.level = 8;
  expect(restore(6)).toEqual(expected);
});

test("RESTORE refuses a listpack with a NaN score, although Redis accepts it unchecked", async () => {
  expect(await ours("RESTORE", "none", "0", seal("11 0f 0f000000 0200 816102 836e616e04 ff"))).toEqual(BAD_DATA);
});

test("RESTORE reports a wrong version or checksum for an unknown version, a truncated payload or a changed byte", async () => {
  const payload = seal("00 02 6869");
  const cut = Array.from(payload, (_, at) => payload.slice(0, at));
  const changed = Array.from(payload, (_, at) => `${payload.slice(0, at)}\x7f${payload.slice(at + 1)}`);
  for (const bad of [seal("00 02 6869", 18), seal("00 02 6869", 82), ...cut, ...changed]) {
    expect(await ours("RESTORE", "none", "0", bad)).toEqual(BAD_FOOTER);
  }
});

test("DUMP of a short string returns the same bytes as in Redis", async () => {
  for (const value of ["", "hi", "10", "-129", "32768", "-2147483648", "2147483648", "-0", "01", "-"]) {
    for (const ask of [ours, theirs]) await ask("SET", "k", value);
    expect(await ours("DUMP", "k")).toBe(await theirs("DUMP", "k"));
  }
});

test.each(seeds({ first: 1, count: 2 }))(
  "random values survive DUMP and RESTORE from Redis and back, seed %i",
  async (seed) => {
    const random = new Prng(seed);
    const read = async (ask: Ask, key: string) =>
      (await ask("TYPE", key)) === "stream" ? readStream(ask, key, true) : readValue(ask, key);
    await theirs("CONFIG", "SET", "hash-max-listpack-value", seed % 2 === 0 ? "64" : "100000");
    for (let round = 0; round < 25; round++) {
      await theirs("DEL", "k");
      await redis.exchange(drawValue(random, "k"));
      const expected = await read(theirs, "k");
      expect(await ours("RESTORE", "k", "0", (await theirs("DUMP", "k")) as string, "REPLACE")).toBe("OK");
      expect(await read(ours, "k")).toEqual(expected);
      expect(await theirs("RESTORE", "k", "0", (await ours("DUMP", "k")) as string, "REPLACE")).toBe("OK");
      expect(await read(theirs, "k")).toEqual(expected);
    }
  },
);

function mutate(random: Prng, body: Buffer): Buffer {
  const at = random.nextUint32() % body.length;
  const kind = random.nextUint32() % 8;
  if (kind === 0) return Buffer.concat([body.subarray(0, at + 1), body.subarray(at + 1 + (random.nextUint32() % 9))]);
  if (kind === 1) return Buffer.concat([body.subarray(0, at), body.subarray(random.nextUint32() % (at + 1))]);
  const changed = Buffer.from(body);
  const byte = body[at] as number;
  changed[at] = [0xff, 0x80, byte + 1, byte - 1, byte ^ (1 << (at % 8)), random.nextUint32()][kind - 2] as number;
  return changed;
}

/**
 * Blanks the `entries-read` values of an XINFO reply, because we correct a value that is too low and Redis does not.
 * The stored value is compared through DUMP instead.
 */
function withoutReadCounters(value: unknown): unknown {
  if (!Array.isArray(value)) return value;
  return value.map((one, i) => (value[i - 1] === "entries-read" ? null : withoutReadCounters(one)));
}

/** Our nodes store a score of −0 as 0 (docs/reference/redis-compatibility.md). */
function withUnsignedZeros(value: readonly unknown[]): readonly unknown[] {
  const [type, entries] = value;
  if (type !== "zset") return value;
  return [type, (entries as string[]).map((one, i) => (i % 2 === 1 && one === "-0" ? "0" : one))];
}

test.each(seeds({ first: 1, count: 1 }))(
  "a randomly mutated payload is either refused or restored to the same value as in Redis, seed %i",
  async (seed) => {
    const random = new Prng(seed);
    const bodies = EXAMPLES.map(([, version, body]) => ({ version, payload: seal(body, version) }));
    bodies.push(...STREAMS.map(([version, body]) => ({ version, payload: seal(body, version) })));
    for (let i = 0; i < 40; i++) {
      await theirs("DEL", "k");
      for (const command of drawValue(random, "k", [1, 3, 6])) await theirs(...command);
      bodies.push({ version: 10, payload: (await theirs("DUMP", "k")) as string });
    }
    let takenCount = 0;
    for (let round = 0; round < 800; round++) {
      const { version, payload } = bodies[round % bodies.length] as (typeof bodies)[0];
      let body: Buffer = Buffer.from(payload.slice(0, -10), "latin1");
      for (let left = 1 + (random.nextUint32() % 2); left > 0; left--) body = mutate(random, body);
      const { entryCount } = node;
      const reply = await ours("RESTORE", "k", "0", seal(body, version), "REPLACE");
      const shown = body.toString("hex", 0, 300);
      if (reply !== "OK") {
        expect([reply, node.entryCount], shown).toEqual([
          { error: expect.stringMatching(/^ERR Bad data format/) },
          entryCount,
        ]);
        continue;
      }
      takenCount++;
      if (HASHES_WITH_EXPIRIES.includes(body[0] as number)) {
        // Skip the hash if all its fields have expired. Otherwise remove their expiries, which Redis 7.0 cannot restore.
        const fields = (await ours("HKEYS", "k")) as string[];
        if (fields.length === 0) continue;
        await ours("HPERSIST", "k", "FIELDS", String(fields.length), ...fields);
      }
      // Redis gets our DUMP instead of the mutated payload in two cases.
      // It rejects RDB versions above 10 and their types, and it does not sort a packed sorted set (RDB types 12 and 17).
      const isComparable = version <= 10 && (body[0] as number) < 20 && body[0] !== 12 && body[0] !== 17;
      const sent = isComparable ? seal(body, version) : ((await ours("DUMP", "k")) as string);
      expect(await theirs("RESTORE", "k", "0", sent, "REPLACE"), shown).toBe("OK");
      const expected = withUnsignedZeros(await readValue(theirs, "k"));
      expect(withoutReadCounters(await readValue(ours, "k")), shown).toEqual(withoutReadCounters(expected));
      if (expected[0] !== "stream") continue;
      expect(await theirs("RESTORE", "k", "0", (await ours("DUMP", "k")) as string, "REPLACE"), shown).toBe("OK");
      expect(await readValue(theirs, "k"), shown).toEqual(expected);
    }
    expect(takenCount).toBeGreaterThan(50);
  },
);

test("replaying the binlog of this file's earlier tests gives the same data", async () => {
  const { live, replayed } = await node.digests();
  expect([replayed, node.complaints]).toEqual([live, []]);
});
