/** Tests how RESTORE depends on the feature level and on free memory, and that a replay reaches the same result. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { LARGE_ENTRY_BYTES } from "../../../../node/binlog/entry.ts";
import { createSizeGuard, MAX_RESTORED_BYTES } from "../../../../node/commands/keys/dump-room.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { commandLimit } from "../../../../node/resp/limits.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { packedRun, seal } from "../../../support/commands/rdb-examples.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";

const FIRST_FORMAT = Buffer.from("016869000135d1c178", "hex").toString("latin1");
const REDIS_FORMAT = seal("00 02 6869");
const TOO_LOW = { error: ERRORS.badDump };
const NO_ROOM = { error: expect.stringMatching(/^OOM the payload unpacks to \d+ bytes or more/) };
const before = { command: { ...commandLimit }, reply: { ...testMemory } };

let level: number;
let node: LiveNode;
let socket: RespClient;

const send = (...commands: string[][]) => socket.pipeline(...commands);
const bomb = (runs: number) => seal(Buffer.concat([Buffer.of(0), packedRun(runs)]));

beforeEach(async () => {
  level = MAX_FEATURE_LEVEL;
  node = await LiveNode.start({ slots: 1, level: () => level });
  socket = await RespClient.connect(node.port);
});

afterEach(async () => {
  const { live, replayed } = await node.digests();
  Object.assign(commandLimit, before.command);
  Object.assign(testMemory, before.reply);
  socket.close();
  await node.stop();
  expect([replayed, node.complaints]).toEqual([live, []]);
});

test("RESTORE in a log entry of feature level 1 reads only the first format, even when it is replayed at level 2", async () => {
  level = 1;
  expect(await send(["RESTORE", "a", "0", FIRST_FORMAT], ["GET", "a"])).toEqual(["OK", "hi"]);
  expect(await send(["RESTORE", "b", "0", REDIS_FORMAT])).toEqual([TOO_LOW]);
  const replies = await send(["MULTI"], ["RESTORE", "b", "0", REDIS_FORMAT], ["SET", "c", "1"], ["EXEC"]);
  expect(replies.at(-1)).toEqual([TOO_LOW, "OK"]);
  level = 2;
  expect(await send(["DUMP", "a"], ["EXISTS", "b"])).toEqual([REDIS_FORMAT, 0]);
  expect(await send(["RESTORE", "d", "0", REDIS_FORMAT], ["RESTORE", "e", "0", FIRST_FORMAT])).toEqual(["OK", "OK"]);
});

test("a large RESTORE in Redis's format also needs feature level 2", async () => {
  const body = Buffer.alloc(6 + LARGE_ENTRY_BYTES);
  body.writeUInt32BE(LARGE_ENTRY_BYTES, body.writeUInt16BE(0x80));
  const restore = ["RESTORE", "k", "0", seal(body)];
  level = 1;
  expect(await send(restore)).toEqual([TOO_LOW]);
  level = 2;
  expect(await send(restore, ["STRLEN", "k"])).toEqual(["OK", LARGE_ENTRY_BYTES]);
});

test("a RESTORE that decompresses beyond the available memory aborts its transaction, but is never refused in a replay", async () => {
  expect(await send(["RESTORE", "a", "0", bomb(1000)], ["STRLEN", "a"])).toEqual(["OK", 264_001]);
  commandLimit.bytes = 100_000;
  expect(await send(["RESTORE", "b", "0", bomb(1000)])).toEqual([NO_ROOM]);
  commandLimit.bytes = before.command.bytes;
  testMemory.tryMakeRoom = (sizeBytes) => sizeBytes < 500_000;
  const replies = await send(["MULTI"], ["SET", "c", "1"], ["RESTORE", "b", "0", bomb(1000)], ["EXEC"]);
  expect(replies.at(-1)).toEqual({ error: expect.stringContaining("OOM the payload unpacks") });
  expect(await send(["EXISTS", "b", "c"], ["RESTORE", "d", "0", bomb(10)])).toEqual([0, "OK"]);
});

test("RESTORE's size limit applies to the sum of all decompressed elements", async () => {
  commandLimit.bytes = 100_000;
  const list = Buffer.concat([Buffer.of(1, 60), ...Array.from({ length: 60 }, () => packedRun(10))]);
  expect(await send(["RESTORE", "k", "0", seal(list)])).toEqual([NO_ROOM]);
});

test("RESTORE's size limit counts a stream's shared field names once per entry", async () => {
  await send(...Array.from({ length: 100 }, () => ["XADD", "k", "*", "f".repeat(2000), "v"]));
  const [payload] = (await send(["DUMP", "k"])) as [string];
  expect(payload.length).toBeLessThan(10_000);
  commandLimit.bytes = 100_000;
  expect(await send(["RESTORE", "copy", "0", payload])).toEqual([NO_ROOM]);
});

test("RESTORE refuses a string above 512 MiB or a value above 1 GiB, whatever the node's memory", async () => {
  const error = "ERR Bad data format";
  expect(await send(["RESTORE", "k", "0", bomb(2_040_000)])).toEqual([{ error }]);
  const admit = createSizeGuard(100, new ReplyWriter(testMemory, { isLimited: false }));
  admit(MAX_RESTORED_BYTES);
  expect(() => admit(MAX_RESTORED_BYTES + 1)).toThrow("ERR Bad data format");
});
