/** Tests that the key writer gives the same results over both kinds of channel. */

import { describe, expect, onTestFinished, test } from "vitest";
import { toPayload } from "../../../../migrate/import/value-reader.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { codeOf } from "../../../../node/base/errors.ts";
import { readAddress } from "../../../../operator/redis/address.ts";
import { RoutedServer } from "../../../../operator/redis/routed-server.ts";
import { identify } from "../../../../operator/redis/survey.ts";
import { confirmingChannel, sharedChannel } from "../../../../operator/redis/writer/channel.ts";
import { KeyWriter, type PiecewiseValue } from "../../../../operator/redis/writer/key-writer.ts";
import { type Rewrite, startProxy, startRedis } from "../../../support/backup/import-bench.ts";

const clock = new SystemClock();
const NEW = Buffer.from("new");
const string = (name: string) => ({ key: Buffer.from(name), data: NEW, isString: true, expiry: undefined });
const payload = (name: string) => ({ key: Buffer.from(name), data: toPayload("string", [NEW]), expiry: undefined });

async function start(kind: string, rewrite: Rewrite = (command) => command) {
  const redis = await startRedis();
  await redis.ask("MSET", "a", "old", "b", "old");
  const server = new RoutedServer(readAddress("target", { url: await startProxy(redis, rewrite) }), clock);
  onTestFinished(() => server.close(new Error("the test has ended")));
  const lane = server.openLane();
  await server.survey(lane);
  const channel =
    kind === "shared" ? sharedChannel(server) : confirmingChannel(lane, 0, { permit: async () => {}, mustSync: false });
  const plan = { target: await identify(server), canRestore: true, canRename: true };
  return { redis, writer: new KeyWriter(channel, plan, { clock, onSent: () => {} }) };
}

describe.each(["shared", "confirming"])("over a %s channel", (kind) => {
  test.each([
    [false, "kept", "old"],
    [true, "copied", "new"],
  ])(
    "if the target refuses one key, the other keys of the batch are still written (replace existing keys: %s)",
    async (isReplacing, outcome, value) => {
      const { redis, writer } = await start(kind);
      const expiring = (name: string, leftMs: number) => ({
        ...string(name),
        expiry: { wallMs: clock.wallMs() + leftMs },
      });
      const values = [string("a"), { ...payload("bad"), data: NEW }, payload("b"), payload("c")];
      const outcomes = await writer.writeBatch([...values, expiring("d", 1e9), expiring("e", -1)], isReplacing);
      expect(outcomes.map((one) => codeOf(one) ?? one)).toEqual([
        outcome,
        "Refused",
        outcome,
        "copied",
        "copied",
        "gone",
      ]);
      expect(await redis.ask("MGET", "a", "bad", "b", "c", "d", "e")).toEqual([value, null, value, "new", "new", null]);
      expect(await redis.ask("TTL", "d")).toBeCloseTo(1e6, -4);
    },
  );

  test("a large value is invisible until it is complete, and does not overwrite a key that is created meanwhile", async () => {
    const { redis, writer } = await start(kind);
    const list: PiecewiseValue = {
      type: "list",
      async fill(pieces) {
        await pieces.addElements([NEW]);
        await pieces.flush();
        expect(await redis.ask("SET", "list", "theirs", "NX")).toBe("OK");
      },
      readExpiry: () => undefined,
    };
    const task = { key: Buffer.from("list"), isReplacing: false, mayBeWritten: false };
    expect(await writer.writePieces(task, list)).toBe("kept");
    expect(await redis.send([["GET", "list"], ["DBSIZE"]])).toEqual(["theirs", 3]);
  });
});

test("the key writer notices that the target did not execute a SET, even if another key of the batch existed there already", async () => {
  const { writer } = await start("confirming", (command) => (command.join() === "SET,c,new,NX" ? ["PING"] : command));
  await expect(writer.writeBatch([string("a"), string("c")], false)).rejects.toThrow("has lost keys");
});
