/** Tests a node's replies to forwarded messages, including messages that the current release never sends. */

import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { MAX_OPEN_BYTES, MAX_OPEN_CALLS, MAX_WATCHES } from "../../../../node/calls/forwarding/answered-peer.ts";
import { RunReplies } from "../../../../node/calls/forwarding/peer-replies.ts";
import { LARGE_BYTES } from "../../../../node/calls/slot-call.ts";
import type { PeerLink } from "../../../../node/peers/peer-link.ts";
import type { Forward } from "../../../../node/wire/forwarding/forward.ts";
import type { ForwardReply } from "../../../../node/wire/forwarding/forward-reply.ts";
import type { ForwardRunReply } from "../../../../node/wire/forwarding/forward-run.ts";
import type { WatchMade } from "../../../../node/wire/forwarding/watch.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { type Harness, type HarnessOptions, startHarness } from "../../../support/nodes/server-harness.ts";
import { createCalls } from "../../../support/nodes/test-calls.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
let harness: Harness | undefined;

/** A fake link that records the replies by request id, with one text for each command. */
class RecordingLink {
  readonly answers = new Map<number, string[]>();
  messageCount = 0;
  hasRoom = true;
  hasLargeRoom = true;
  isHeld = false;

  send(name: string, id: number, message: ForwardReply | ForwardRunReply | WatchMade): void {
    if (name === "goodbye") return;
    const texts = this.answers.get(id) ?? [];
    this.messageCount++;
    if ("watchId" in message) texts.push(String(message.watchId));
    else if ("kind" in message) texts.push(message.kind === "reply" ? String(message.buf).trim() : message.kind);
    else {
      let at = message.start;
      for (const [i, length] of message.lengths.entries()) {
        if (texts[message.first + i] !== undefined) throw new Error("a second answer");
        texts[message.first + i] = message.buf.toString("latin1", at, at + length).trim() || "refused";
        at += length;
      }
    }
  }

  sendLarge(): void {
    this.messageCount++;
  }

  hold(): void {
    this.isHeld = true;
  }

  release(): void {
    this.isHeld = false;
  }

  flush(): void {}
}

/** Starts a node that leads both slots of a table. The keys `b` and `c` are in slot 0, and `a` is in slot 1. */
async function start(options: HarnessOptions & { readonly knowsNoTables?: boolean } = {}) {
  harness = await startHarness({ tables: [{ name: "default", slots: 2 }], ...options });
  const { executors, calls } = harness.node(0);
  const { forwardingServer: serving, turn } = options.knowsNoTables ? createCalls({ executors }) : calls;
  const link = new RecordingLink() as RecordingLink & PeerLink;
  serving.onOpen(link);
  const about = { table: 1, epoch: 1, protocol: 2 as const };
  const parse = (lines: readonly string[]) => lines.map((line) => Argv.of(...line.split(" ")));
  const ask = (send: (id: number) => void) => {
    const texts: string[] = [];
    send(link.answers.set(link.answers.size + 1, texts).size);
    return texts;
  };
  const executor = executors.find(1 as never, 0) as NonNullable<ReturnType<typeof executors.find>>;
  return {
    serving,
    executors,
    executor,
    link,
    turn,
    /** Makes the next command wait for a disk read. Returns a function that completes the read. */
    stall: () => {
      const { promise, resolve } = Promise.withResolvers<void>();
      Object.assign(executor, { missNext: 1, loaded: () => promise });
      return resolve;
    },
    run: (lines: readonly string[], lanes: readonly number[] = lines.map(() => 0)) => {
      const run = { ...about, count: lines.length, lanes, slots: lines.map(() => 0), commands: parse(lines) };
      return ask((id) => serving.handlers.forwardRun(link, id, { ...run, body: undefined }));
    },
    forward: (lines: readonly string[], over: Partial<Forward> = {}) => {
      const forward = { ...about, scope: { slot: 0 }, commands: parse(lines), isExec: lines.length !== 1 };
      return ask((id) => serving.handlers.forward(link, id, { ...forward, watchId: undefined, lane: 0, ...over }));
    },
    /** Resolves with the watch's id, or with NaN if the node has made none. */
    watch: async (key: Buffer) => {
      const watch = { ...about, lane: 0, slot: 0, keys: [{ database: 0, key }] };
      const texts = ask((id) => serving.handlers.laneWatch(link, id, watch));
      while (texts.length === 0) await turn.ended();
      return Number(texts[0]);
    },
  };
}

async function expectAnswers(texts: readonly string[], wanted: readonly unknown[]): Promise<void> {
  await waitFor(() => texts.filter(Boolean).length === wanted.length);
  expect(texts).toEqual(wanted);
}

test("a batch of forwarded commands is answered in one message, after the binlog write", async () => {
  const { run, link } = await start();
  const texts = run(["INCR b", "INCR b", "INCR c"], [1, 1, 2]);
  expect(texts).toEqual([]);
  await expectAnswers(texts, [":1", ":2", ":1"]);
  expect(link.messageCount).toBe(1);
});

test("a node that has its replicas but does not know its tables yet refuses forwarded commands, so that they are retried", async () => {
  const { run, forward } = await start({ knowsNoTables: true });
  await expectAnswers(run(["INCR b"]), ["refused"]);
  await expectAnswers(forward(["INCR b"]), ["refused"]);
});

test("a stopping node answers the commands that it has executed, and refuses the rest", async () => {
  const { run, forward, stall, serving, link } = await start();
  const executed = run(["INCR b"], [1]);
  const blocked = forward(["BLPOP c 0"], { lane: 2 });
  stall();
  const waiting = run(["INCR b", "INCR b"], [3, 3]);
  const stopped = serving.stop();
  serving.handlers.goodbyeReply(link);
  await stopped;
  expect([executed, blocked, waiting]).toEqual([[":1"], ["refused"], ["refused", "refused"]]);
  await expectAnswers(run(["INCR b"], [4]), ["refused"]);
});

test("once a client's command is refused, its later commands are refused too, even if the binlog write fails", async () => {
  const { run, executor, executors } = await start();
  executor.isServing = false;
  await expectAnswers(run(["INCR b"], [1]), ["refused"]);
  executor.isServing = true;
  await expectAnswers(run(["INCR b", "INCR b"], [1, 2]), ["refused", ":1"]);
  executors.appendError = "MISCONF no log";
  await expectAnswers(run(["INCR b", "INCR b"], [1, 2]), ["refused", "-MISCONF no log"]);
});

test("a forwarded write that waits for the disk delays only its own client", async () => {
  const { run, stall, turn } = await start();
  const load = stall();
  const texts = run(["INCR b", "INCR b", "INCR b"], [1, 1, 2]);
  await turn.ended();
  expect(texts.filter(Boolean)).toEqual([":1"]);
  load();
  await expectAnswers(texts, [":2", ":3", ":1"]);
});

test("write throttling delays forwarded writes, but not the reads of other clients", async () => {
  const clock = new VirtualClock();
  const { run, turn } = await start({ clock, writeDelayMs: () => 20 });
  const texts = run(["INCR b", "EXISTS b"], [1, 2]);
  await turn.ended();
  clock.advance(20);
  await expectAnswers(texts, [":1", ":0"]);
});

test("a command that waits for a congested link runs when the link drains, but not after it has closed", async () => {
  const { run, stall, link, serving, turn, executor } = await start();
  for (const lane of [1, 2]) {
    stall()();
    const texts = run(["INCR b"], [lane]);
    link.hasRoom = false;
    await turn.ended();
    expect(executor.executedCount).toBe(lane - 1);
    if (lane === 2) serving.onClose(link);
    link.hasRoom = true;
    serving.onDrain(link);
    await expectAnswers(texts, [lane === 1 ? ":1" : "refused"]);
  }
  await turn.ended();
  expect(executor.executedCount).toBe(1);
});

test("the replies of one event-loop iteration have a bounded total size, however many clients ask", async () => {
  const { run, turn } = await start();
  await expectAnswers(run([`SET b ${"v".repeat(200_000)}`]), ["+OK"]);
  const lanes = Array.from({ length: 150 }, (_, i) => i + 1);
  const texts = run(new Array(150).fill("GET b"), lanes);
  for (let count = 0; count < 150; count = texts.filter(Boolean).length) {
    await turn.ended();
    expect((texts.filter(Boolean).length - count) * 200_000).toBeLessThan(9 * MIB);
  }
});

test("a forwarded command is not executed if its keys do not belong to the slot that the request names", async () => {
  const { run, forward, executor } = await start();
  const misplaced = [expect.stringMatching(/^-ERR the keys of a forwarded command do not belong to the slot/)];
  await expectAnswers(run(["SET a 1"]), misplaced);
  await expectAnswers(forward(["SET a 1"]), misplaced);
  await expectAnswers(forward(["GET a", "SET b 1"]), misplaced);
  await expectAnswers(forward(["SET b 1", "GET a"]), [expect.stringMatching(/^-EXECABORT .* CROSSSLOT/)]);
  expect(executor.executedCount).toBe(0);
  await expectAnswers(forward(["MSET a 1 b"]), [expect.stringMatching(/^-ERR wrong number of arguments/)]);
});

test("a peer that exceeds its limit of commands in flight causes a protocol error", async () => {
  const { run, stall } = await start();
  stall();
  for (let count = 0; count < MAX_OPEN_CALLS; count += 1024) run(new Array(1024).fill("INCR b"));
  expect(() => run(["INCR b"])).toThrow(/more forwards than it may have in flight/);
});

test("the node stops reading from a link while its pending commands use too much memory", async () => {
  const { forward, stall, link } = await start();
  const load = stall();
  const sizeBytes = LARGE_BYTES / 2;
  const commands = [Argv.of("SETNX", "b", Buffer.alloc(sizeBytes))];
  for (let i = 0; i < MAX_OPEN_BYTES / sizeBytes; i++) {
    expect(link.isHeld).toBe(false);
    forward([""], { commands });
  }
  expect(link.isHeld).toBe(true);
  load();
  await waitFor(() => !link.isHeld);
});

test("a watch id is valid for only one EXEC", async () => {
  const { forward, watch } = await start();
  const watchId = await watch(Buffer.from("b"));
  await expectAnswers(forward([], { watchId: watchId + 1 }), ["watchBroken"]);
  await expectAnswers(forward([], { watchId }), ["*0"]);
  await expectAnswers(forward([], { watchId }), ["watchBroken"]);
});

test.each([
  [MAX_WATCHES, 1],
  [2044, 32 * 1024],
])(
  "a link can hold %i watches of %i bytes, and releasing a watch makes room for exactly one more",
  async (count, sizeBytes) => {
    const { watch, serving, link } = await start();
    const key = Buffer.alloc(sizeBytes);
    for (let i = 1; i < count; i += 1024) {
      await Promise.all(Array.from({ length: Math.min(1024, count - i) }, () => watch(key)));
    }
    expect([await watch(key), await watch(key)]).toEqual([count, Number.NaN]);
    for (let i = 0; i < 2; i++) serving.handlers.unwatch(link, 0, { watchId: 5 });
    expect([await watch(key), await watch(key)]).toEqual([count + 1, Number.NaN]);
  },
);

test("a forwarded WATCH that is waiting counts against the link's limit until it is refused", async () => {
  const { serving, executor, link, watch } = await start();
  const key = Buffer.alloc(32 * 1024);
  const keys = Array.from({ length: 2044 }, () => ({ database: 0, key }));
  const ask = (id: number) => {
    const texts: string[] = [];
    link.answers.set(id, texts);
    serving.handlers.laneWatch(link, id, { table: 1, slot: 0, epoch: 1, lane: id, keys });
    return texts;
  };
  executor.isServing = false;
  const held = ask(101);
  await expectAnswers(ask(102), ["undefined"]);
  serving.handlers.cancel(link, 101);
  await expectAnswers(held, ["refused"]);
  executor.isServing = true;
  expect(await watch(key)).toBe(2);
});

test("a reply that is too large for a message becomes an error", () => {
  let sent = "";
  const sendLarge = (_name: string, _id: number, pieces: readonly Buffer[]) => {
    sent = String(pieces.at(-1));
  };
  new RunReplies({ link: { send() {}, sendLarge }, id: 1, epoch: 1 }, false).senderOf(0)(
    new Array(1024).fill(Buffer.alloc(MIB)),
  );
  expect(sent).toBe("-ERR the command was executed, but its reply is too large to be forwarded\r\n");
});

test("replies to a blocked local client do not leak into the replies to forwarded commands", async () => {
  const { run, executor } = await start();
  const client = await (harness as Harness).client();
  client.send("BLPOP b 0\r\nECHO private\r\n");
  await waitFor(() => harness?.nodes[0]?.server.clients.blockedCount === 1);
  const execute = executor.execute.bind(executor);
  executor.execute = (request, reply) => {
    if (request.command.name === "blpop") executor.refusal = { reason: "limit", error: "OOM no room" };
    return execute(request, reply);
  };
  await expectAnswers(run(["RPUSH b 1"], [1]), [":1"]);
  await client.expect("-OOM no room\r\n$7\r\nprivate\r\n");
});

test("the node stops producing large replies while the link is congested", async () => {
  const { run, link, turn, serving } = await start();
  await expectAnswers(run([`SET b ${"v".repeat(300_000)}`]), ["+OK"]);
  link.hasLargeRoom = false;
  for (let lane = 1; lane <= 200; lane++) {
    run(["GET b"], [lane]);
    await turn.ended();
  }
  expect(link.messageCount * 300_000).toBeLessThan(20 * MIB);
  link.hasLargeRoom = true;
  serving.onDrain(link);
  await waitFor(() => link.messageCount === 201);
});
