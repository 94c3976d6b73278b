import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { budget } from "../../support/random-budget.ts";
import { answering, PeerNode } from "../../support/replication/peer-node.ts";
import { TRANSPORTS } from "../../support/replication/transports.ts";
import { waitFor } from "../../support/wait-for.ts";

/** Starts a TCP proxy that corrupts one byte, or cuts the connection, after `fault.bytes` bytes in one direction. */
async function faultyNetwork(to: number, fault: { bytes: number; isToAcceptor: boolean; flips: boolean }) {
  let isArmed = true;
  const server = createServer((inner) => {
    const outer = connect({ host: "127.0.0.1", port: to });
    let passed = 0;
    const pass = (from: typeof inner, other: typeof inner, isFaulty: boolean) => {
      from.on("error", () => {});
      from.on("close", () => other.destroy());
      from.on("data", (chunk: Buffer) => {
        const at = fault.bytes - passed;
        if (!isFaulty || !isArmed || at >= chunk.length) {
          if (isFaulty) passed += chunk.length;
          other.write(chunk);
          return;
        }
        isArmed = false;
        if (fault.flips) {
          const changed = Buffer.from(chunk);
          changed[at] = (changed[at] as number) ^ 0x55;
          other.write(changed);
        } else {
          other.write(chunk.subarray(0, at), () => {
            inner.destroy();
            outer.destroy();
          });
        }
      });
    };
    pass(inner, outer, fault.isToAcceptor);
    pass(outer, inner, !fault.isToAcceptor);
  });
  await new Promise<void>((resolve) => server.listen({ host: "127.0.0.1", port: 0 }, resolve));
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** The number of event-loop iterations within which all data in flight arrives over loopback. */
const ROUNDS_A_STEP = 20;
/** The real time after which `until` fails. Sending 64 MiB takes far less, even on a busy machine. */
const MOST_WAIT_MS = 20_000;
const systemClock = new SystemClock();
/** Far more than the kernel buffers between two sockets. */
const LONG_BYTES = 48 * 1024 * 1024;

interface Step {
  readonly ms: number;
  readonly run?: () => void;
  /** Whether the data that `run` released has passed through the proxy. Absent if there is nothing to wait for. */
  readonly hasPassed?: () => boolean;
}

/**
 * Advances the virtual clock in steps until `isDone`.
 * Each step first waits for the real network to deliver its data, so a busy machine cannot cause a timeout in virtual time.
 */
async function until(clock: VirtualClock, isDone: () => boolean, step: Step) {
  const deadlineMs = systemClock.monotonicMs() + MOST_WAIT_MS;
  while (!isDone()) {
    step.run?.();
    for (let round = 0; round < ROUNDS_A_STEP && !isDone();) {
      if (systemClock.monotonicMs() > deadlineMs) throw new Error("waited in vain");
      await new Promise(setImmediate);
      if (step.hasPassed?.() ?? true) round++;
    }
    if (!isDone()) clock.advance(step.ms);
  }
}

describe.each(TRANSPORTS)("a link over %s", (_name, tls) => {
  it("executes a command at most once and reports its outcome truthfully, even if the stream is cut or corrupted", async () => {
    const fault = fc.record({ bytes: fc.nat(1500), isToAcceptor: fc.boolean(), flips: fc.boolean() });
    await fc.assert(
      fc.property(fault, fc.integer({ min: 1, max: 30 }), async (where, count) => {
        const seen = new Map<string, number>();
        const handlers = answering((argv) => {
          seen.set(argv.text(1), (seen.get(argv.text(1)) ?? 0) + 1);
          return argv.view(1);
        });
        const limits = { pingIntervalMs: 20, maxSilentIntervals: 5, handshakeMs: 100 };
        const clock = new VirtualClock();
        const client = new PeerNode({ tls, number: 1, clock, limits });
        const responder = new PeerNode({ tls, number: 2, clock, limits, handlers });
        await client.start();
        await responder.start();
        client.knows([{ number: 2, port: await faultyNetwork(responder.server.port, where) }]);
        await until(clock, () => client.pool.link(responder.id) !== undefined, { ms: 10 });
        const results = new Map<string, string>();
        for (let i = 0; i < count; i++) {
          const name = `command-${i}`;
          void client.ask(responder.id, Argv.of("INCR", name)).then((result) => results.set(name, result));
          if (i % 4 === 3) await new Promise(setImmediate);
        }
        await until(clock, () => results.size === count, { ms: 10 });
        for (const [name, result] of results) {
          const executedCount = seen.get(name) ?? 0;
          if (result === "lost") expect(executedCount).toBeLessThanOrEqual(1);
          else if (result === "unsent" || result === "refused") expect(executedCount).toBe(0);
          else expect([result, executedCount]).toEqual([name, 1]);
        }
        await client.stop();
        await responder.stop();
      }),
      { numRuns: budget(60) },
    );
  });

  it("delivers replies that have already arrived, even if a write detects the broken connection first", async () => {
    const client = new PeerNode({ tls, number: 1, clock: new VirtualClock() });
    const responder = new PeerNode({ tls, number: 2, handlers: answering((argv) => argv.view(1)) });
    let kept: Buffer[] | undefined;
    let toClient: Socket | undefined;
    const network = createServer((inner) => {
      const outer = connect({ host: "127.0.0.1", port: responder.server.port });
      toClient = inner.setNoDelay(true);
      for (const socket of [inner, outer]) socket.on("error", () => {});
      inner.pipe(outer);
      inner.on("close", () => outer.destroy());
      outer.on("data", (chunk: Buffer) => (kept === undefined ? inner.write(chunk) : kept.push(chunk)));
    });
    for (const node of [client, responder]) await node.start();
    await new Promise<void>((resolve) => network.listen({ host: "127.0.0.1", port: 0 }, resolve));
    onTestFinished(() => void network.close());
    for (const node of [client, responder]) onTestFinished(() => node.stop());
    client.knows([{ number: 2, port: (network.address() as AddressInfo).port }]);
    const link = await client.linked(responder);
    const value = "v".repeat(20_000);
    kept = [];
    const answer = client.ask(responder.id, Argv.of("GET", value));
    await waitFor(() => Buffer.concat(kept ?? []).length > value.length);
    // Deliver the reply and close within one event-loop iteration, so the client cannot read in between.
    // The client's second write then hits the connection reset.
    toClient?.write(Buffer.concat(kept));
    toClient?.destroy();
    for (let i = 0; i < 3; i++) {
      link.sendUrgent("ping", 0, {});
      link.flush();
    }
    expect((await answer).slice(0, 10)).toBe(value.slice(0, 10));
    await waitFor(() => !link.isOpen);
  });

  it("signals a drain exactly once after each time that its queue was full", async () => {
    const client = new PeerNode({ tls, number: 1, limits: { maxLargeQueuedBytes: 20_000 } });
    const responder = new PeerNode({ tls, number: 2 });
    for (const node of [client, responder]) {
      await node.start();
      onTestFinished(() => node.stop());
    }
    client.knows([{ number: 2, port: responder.server.port }]);
    const link = await client.linked(responder);
    for (let round = 1; round <= 5; round++) {
      while (link.hasLargeRoom) link.sendLarge("cancel", 0, []);
      expect(link.hasRoom).toBe(true);
      await waitFor(() => client.drainCount === round, { what: "room again" });
      expect(link.hasLargeRoom).toBe(true);
    }
    link.send("unwatch", 0, { watchId: 1 });
    await waitFor(() => link.queuedBytes === 0);
    expect(client.drainCount).toBe(5);
  });

  it("does not deadlock when both sides send messages larger than their queue limits", async () => {
    const value = Buffer.alloc(LONG_BYTES, 1);
    const handlers = answering((argv) => value.subarray(0, argv.text(0) === "GET" ? value.length : 1));
    const limits = { maxQueuedBytes: 64 * 1024, maxBulkQueuedBytes: 16 * 1024 };
    const client = new PeerNode({ tls, number: 1, limits });
    const responder = new PeerNode({ tls, number: 2, limits, handlers });
    for (const node of [client, responder]) {
      await node.start();
      onTestFinished(() => node.stop());
    }
    client.knows([{ number: 2, port: responder.server.port }]);
    await client.linked(responder);
    const asked = [Argv.of("GET", "a"), Argv.of("SET", "a", value)].map((argv) => client.ask(responder.id, argv));
    const sizes = (await Promise.all(asked)).map((reply) => reply.length);
    expect(sizes).toEqual([value.length, 1]);
    expect([...client.closed, ...responder.closed]).toEqual([]);
  });

  it("stays open while a message is arriving slowly, and times out when no bytes arrive", async () => {
    const clock = new VirtualClock();
    // Disable the send window, so that the peer sends nothing while the message is in flight.
    const limits = { pingIntervalMs: 100, maxSilentIntervals: 5, hasWindow: false };
    const sizes: number[] = [];
    const handlers = answering((argv) => {
      sizes.push(argv.lengthOf(1));
      return Buffer.from("+OK\r\n");
    });
    const client = new PeerNode({ tls, number: 1, clock, limits });
    const responder = new PeerNode({
      tls,
      number: 2,
      clock,
      limits: { ...limits, maxSilentIntervals: 1000 },
      handlers,
    });
    for (const node of [client, responder]) {
      await node.start();
      onTestFinished(() => node.stop());
    }
    const slow = await slowNetwork(responder.server.port);
    client.knows([{ number: 2, port: slow.port }]);
    await until(clock, () => client.pool.link(responder.id) !== undefined, { ms: 0 });
    const results: string[] = [];
    const value = Buffer.alloc(64 * 1024 * 1024, 1);
    slow.isSlow = true;
    void client.ask(responder.id, Argv.of("SET", value)).then((result) => results.push(result));
    let stepCount = 0;
    await until(clock, () => sizes.length > 0, {
      ms: 100,
      run: () => {
        stepCount++;
        slow.allow(2 * 1024 * 1024);
      },
      hasPassed: () => slow.hasPassed(),
    });
    expect(sizes).toEqual([value.length]);
    expect(stepCount).toBeGreaterThan(20);
    slow.isSlow = false;
    slow.allow(0);
    await until(clock, () => results.length > 0, { ms: 0 });
    expect(results).toEqual(["+OK\r\n"]);
    expect(client.closed).toEqual([]);
    slow.isSlow = true;
    await until(clock, () => client.closed.length > 0, { ms: 100 });
    expect(client.closed).toEqual(["the peer is silent"]);
  });
});

/** Starts a TCP proxy. While `isSlow` is set, it holds back all replies, and forwards only the bytes granted with `allow`. */
async function slowNetwork(to: number) {
  const network = { port: 0, isSlow: false, allow: (_bytes: number): void => {}, hasPassed: () => true };
  const server = createServer((inner) => {
    const outer = connect({ host: "127.0.0.1", port: to });
    let allowed = 0;
    const answers: Buffer[] = [];
    const pass = () => {
      for (let chunk = inner.read(); chunk !== null; chunk = inner.read()) {
        outer.write(chunk);
        allowed -= chunk.length;
        if (network.isSlow && allowed <= 0) return;
      }
    };
    inner.on("readable", () => {
      if (!network.isSlow || allowed > 0) pass();
    });
    outer.on("data", (chunk: Buffer) => {
      if (network.isSlow) answers.push(chunk);
      else inner.write(chunk);
    });
    network.hasPassed = () => allowed <= 0;
    network.allow = (bytes) => {
      allowed = bytes;
      pass();
      if (!network.isSlow) for (const chunk of answers.splice(0)) inner.write(chunk);
    };
    for (const [from, other] of [
      [inner, outer],
      [outer, inner],
    ] as const) {
      from.on("error", () => {});
      from.on("close", () => other.destroy());
    }
  });
  await new Promise<void>((resolve) => server.listen({ host: "127.0.0.1", port: 0 }, resolve));
  onTestFinished(() => void server.close());
  network.port = (server.address() as AddressInfo).port;
  return network;
}
