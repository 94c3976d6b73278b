import { expect, test, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import type { WarmingOrder } from "../../../../node/meta/api/warming-api.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { WarmReceiver } from "../../../../node/replication/warming/warm-receiver.ts";
import { WarmingOrders } from "../../../../node/replication/warming/warming-orders.ts";
import type { WarmAnswer, WarmRecords } from "../../../../node/wire/replication/warming.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { listKeys, WarmPair } from "../../../support/replication/warm-pair.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const SUCCESSOR = nodeIdOf(2);
const ORDER: WarmingOrder = { id: "1-1", to: SUCCESSOR, slots: [[TABLE, [0, 1]]] };
const KEY_COUNT = 300;

/** One end of a link. Its messages wait in `sent` until the test delivers them. */
class End<Message> implements Channel {
  readonly peer = SUCCESSOR;
  isOpen = true;
  hasBulkRoom = true;
  hasSpareRoom = true;
  partBytes = 16 * 1024;
  readonly sent: { id: number; message: Message }[] = [];

  send(_name: string, id: number, message: unknown): void {
    this.sent.push({ id, message: message as Message });
  }

  sendUrgent(): void {}
}

/** Starts a leader with 300 kB in each of two slots, and a follower with an empty cache. */
async function start() {
  const pair = await WarmPair.start();
  const sets = Array.from({ length: KEY_COUNT }, (_, at) => ["SET", `key:${at}`, "x".repeat(1000)]);
  for (const slot of [0, 1]) await pair.write(sets, slot);
  await pair.chill();
  const [clock, out, back] = [new VirtualClock(), new End<WarmRecords>(), new End<WarmAnswer>()];
  const logger = { ...silentLogger, info: vi.fn(), error: vi.fn() };
  const manager = { heartbeatNow: vi.fn() };
  const depsOf = ({ plane: { replicas } }: typeof pair.leader) => ({
    clock,
    logger,
    host: replicas,
    warming: replicas.warming,
  });
  const orders = new WarmingOrders({ ...depsOf(pair.leader), manager });
  const receiver = new WarmReceiver(depsOf(pair.follower));
  orders.onOpen(out);
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed++) {
      await clock.advanceAsync(1);
      await settle();
    }
  };
  const deliver = async () => {
    for (const { id, message } of out.sent.splice(0)) receiver.handlers.warmRecords(back, id, message);
    await pass(2);
    for (const { id, message } of back.sent.splice(0)) orders.handlers.warmAnswer(out, id, message);
  };
  const isDone = () => present(orders.report()?.[0], "a report").isDone;
  /** Delivers messages until the order is done, and returns the logged outcome. */
  const finish = async () => {
    for (let round = 0; !isDone(); round++) {
      expect(round).toBeLessThan(5000);
      await deliver();
    }
    return logger.info.mock.lastCall?.[0].outcome;
  };
  return { pair, clock, out, back, orders, receiver, logger, manager, pass, deliver, isDone, finish };
}

test("an order warms its slots once, and is reported as done until the manager withdraws it", async () => {
  const { pair, orders, manager, finish, pass } = await start();
  expect(orders.report()).toEqual([]);
  orders.follow([ORDER]);
  orders.follow([ORDER]);
  expect(await finish()).toBe("complete");
  orders.follow([ORDER]);
  await pass(5);
  expect(orders.report()).toEqual([{ id: ORDER.id, isDone: true, percent: 100, sentBytes: expect.any(Number) }]);
  expect([orders.totals.sent, pair.intake.counts.accepted]).toEqual([2 * KEY_COUNT, 2 * KEY_COUNT]);
  expect(manager.heartbeatNow).toHaveBeenCalledOnce();
  orders.follow([]);
  expect(orders.report()).toEqual([]);
});

test("the leader sends one batch until it is answered, and then stays within the receiver's window", async () => {
  const { out, orders, pass } = await start();
  orders.follow([ORDER]);
  await pass(10);
  const [first, ...others] = out.sent.splice(0);
  expect(others).toEqual([]);
  const verdicts = present(first, "a batch").message.slots.map(() => "taken" as const);
  orders.handlers.warmAnswer(out, first?.id ?? 0, { verdicts, end: undefined, windowBytes: 4 * out.partBytes - 1000 });
  await pass(10);
  expect(out.sent).toHaveLength(4);
});

test("nothing is sent while the link has other data waiting", async () => {
  const { out, orders, pass, finish } = await start();
  out.hasSpareRoom = false;
  orders.follow([ORDER]);
  await pass(20);
  expect(out.sent).toEqual([]);
  out.hasSpareRoom = true;
  expect(await finish()).toBe("complete");
});

test("a batch that a flush has overtaken is read again", async () => {
  const { pair, orders, pass, finish } = await start();
  orders.follow([ORDER]);
  await pass(10);
  await pair.write([["SET", "later", "v"]]);
  await pair.follower.plane.save();
  expect(await finish()).toBe("complete");
  expect(pair.intake.counts.skipped).toBeGreaterThan(0);
  expect([pair.intake.counts.accepted, orders.totals.late]).toEqual([2 * KEY_COUNT, 0]);
});

test("records that keep coming late are sent three times, and then counted", async () => {
  const { out, orders, pass, isDone } = await start();
  const keys: string[] = [];
  orders.follow([{ ...ORDER, slots: [[TABLE, [0]]] }]);
  while (!isDone()) {
    await pass(1);
    for (const { id, message } of out.sent.splice(0)) {
      keys.push(...listKeys(message.slots));
      orders.handlers.warmAnswer(out, id, { verdicts: ["late"], end: undefined, windowBytes: 1e6 });
    }
  }
  expect([keys.length, new Set(keys).size, orders.totals.late]).toEqual([3 * KEY_COUNT, KEY_COUNT, KEY_COUNT]);
});

test("records wait for the follower's replay, and a slot that stays behind is left out", async () => {
  const { pair, clock, orders, deliver, finish } = await start();
  for (const slot of [0, 1]) await pair.leader.run(slot, "SET", "later", "v");
  orders.follow([ORDER]);
  for (let round = 0; round < 5; round++) await deliver();
  expect(pair.intake.counts.accepted).toBe(0);
  await pair.ship(0);
  while (pair.intake.counts.accepted < KEY_COUNT) {
    await deliver();
    clock.stall(500);
  }
  const stalls = setInterval(() => clock.stall(500));
  expect(await finish().finally(() => clearInterval(stalls))).toBe("complete");
  expect(pair.intake.counts.accepted).toBe(KEY_COUNT);
});

test("a record that differs ends the warming, and is logged", async () => {
  const { out, orders, logger, pass, finish } = await start();
  orders.follow([ORDER]);
  await pass(10);
  present(out.sent[0]?.message.slots[0], "a slot").records.write("y", 500);
  expect(await finish()).toBe("mismatch");
  expect(logger.error).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining("pika verify"));
});

type Scene = Awaited<ReturnType<typeof start>>;

test.each<[string, (scene: Scene) => unknown]>([
  ["linkClosed", ({ orders, out }) => orders.onClose(out)],
  ["refused", ({ pair }) => (pair.follower.plane.replicas.warming.isEnabled = false)],
  ["refused", ({ receiver }) => receiver.stop()],
])("an interrupted order is done, with the outcome %s (%#)", async (outcome, interrupt) => {
  const scene = await start();
  scene.orders.follow([ORDER]);
  await scene.pass(10);
  interrupt(scene);
  expect(await scene.finish()).toBe(outcome);
  expect(scene.orders.totals.sent).toBeLessThan(KEY_COUNT);
});

test("an order is done at once if the successor has no link", async () => {
  const scene = await start();
  scene.orders.onClose(scene.out);
  scene.orders.follow([ORDER]);
  await scene.pass(1);
  expect([scene.isDone(), scene.out.sent]).toEqual([true, []]);
});

test("a withdrawn order sends nothing more", async () => {
  const { out, orders, pass, deliver, logger } = await start();
  orders.follow([ORDER]);
  await pass(10);
  orders.follow([]);
  for (let round = 0; round < 3; round++) await deliver();
  expect([out.sent, logger.info.mock.lastCall?.[0].outcome]).toEqual([[], "cancelled"]);
});

test("a node whose option is off reports no warmings, and follows no order", async () => {
  const { pair, out, orders, pass } = await start();
  pair.leader.plane.replicas.warming.isEnabled = false;
  orders.follow([ORDER]);
  await pass(10);
  expect([orders.report(), out.sent]).toEqual([undefined, []]);
});

test("a receiver refuses a leader that ignores its window", async () => {
  const { pair, back, receiver, pass } = await start();
  await pair.leader.run(0, "SET", "later", "v");
  const message = { order: 1, slots: pair.walk() };
  for (let id = 0; id < 100; id++) receiver.handlers.warmRecords(back, id, message);
  await pass(2);
  expect(back.sent.length).toBeGreaterThan(10);
  expect(back.sent.every(({ message }) => message.end === "refused")).toBe(true);
  receiver.stop();
  await pass(5);
});

test("a leader that is short of CPU pauses between its batches, until its deadline is shortened", async () => {
  const { pair, out, orders, deliver, isDone, finish } = await start();
  vi.spyOn(pair.leader.plane.replicas.warming, "measureShortage").mockReturnValue(true);
  orders.follow([{ ...ORDER, leftMs: 60_000 }]);
  for (let round = 0; round < 20; round++) await deliver();
  expect(orders.report()?.[0]?.sentBytes).toBeLessThan(20 * out.partBytes);
  orders.follow([{ ...ORDER, leftMs: 5000 }]);
  for (let round = 0; round < 10; round++) await deliver();
  expect(isDone()).toBe(true);
  expect(await finish()).toBe("complete");
});
