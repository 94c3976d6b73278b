/**
 * Fuzzes a node's peer port over TCP, both before and after a valid handshake. Use `TEST_BUDGET=20` for a long run.
 * On a protocol violation, the node must close the connection and log the reason. It must not crash or use unbounded memory.
 * The link of a well-behaved peer must keep working throughout.
 */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Argv } from "../../node/base/argv.ts";
import { SystemClock } from "../../node/base/clock.ts";
import { Peering } from "../../node/member/peering.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import { DialerHandshake } from "../../node/peers/core/handshake.ts";
import { DEFAULT_LINK_LIMITS } from "../../node/peers/peer-link.ts";
import { createPeerSecret } from "../../node/peers/peer-secret.ts";
import { StandaloneTopology } from "../../node/standalone/standalone.ts";
import { FRAME_HEADER_BYTES, FrameReader, MAX_FRAME_PAYLOAD_BYTES } from "../../node/wire/frame.ts";
import { MESSAGES } from "../../node/wire/messages.ts";
import { measureHeldBuffers } from "../support/limits/held-buffers.ts";
import { ABSENT_MANAGER } from "../support/nodes/absent-manager.ts";
import { LiveNode } from "../support/nodes/live-node.ts";
import { budget } from "../support/random-budget.ts";
import { PeerNode } from "../support/replication/peer-node.ts";
import { LOG_IDENTITY } from "../support/storage/test-log.ts";
import { nodeIdOf, topologyNode } from "../support/topology-arbitrary.ts";
import { waitFor } from "../support/wait-for.ts";
import { frame, frameOf, messageFrame, partOf, SLOTS, spoilers } from "./peer-frames.ts";

const RUNS = budget(150);
const MIB = 1024 * 1024;
const SECRET = "secret";
const LIMITS = { ...DEFAULT_LINK_LIMITS, maxQueuedBytes: 2 * MIB, pingIntervalMs: 250, handshakeMs: 1000 };
/** Matches the reasons that the node logs when the attacker closes the connection, rather than the node itself. */
const HUNG_UP = /closed the connection|ECONNRESET|EPIPE/;

interface Ending {
  readonly from: string;
  readonly reason: string;
}

let live: LiveNode;
let peering: Peering;
let good: PeerNode;
let goodCount = 0;
let attackerCount = 0;
let endings: Ending[] = [];
const failures: unknown[] = [];
const onFailure = (error: unknown) => void failures.push(error);

beforeAll(async () => {
  process.on("uncaughtException", onFailure);
  process.on("unhandledRejection", onFailure);
  live = await LiveNode.start({ slots: SLOTS });
  const self = topologyNode(1, { id: LOG_IDENTITY.node });
  const logger = {
    debug() {},
    info() {},
    warn: (fields: unknown) => void endings.push(fields as Ending),
    error: (fields: unknown) => void failures.push(fields),
    child: () => logger,
  };
  peering = new Peering(
    {
      identity: LOG_IDENTITY,
      host: "127.0.0.1",
      port: 0,
      secret: SECRET,
      limits: LIMITS,
    },
    {
      clock: new SystemClock(),
      logger,
      random: () => 0.5,
      source: new StandaloneTopology(LOG_IDENTITY.cluster, self, { standaloneSlots: SLOTS }),
      host: live.plane.replicas,
      calls: live.calls,
      manager: ABSENT_MANAGER,
      onLostWrites: (lost) => void failures.push(lost),
    },
  );
  await peering.start();
  good = new PeerNode({ number: 2, secret: SECRET, limits: LIMITS });
  await good.start();
  const target = topologyNode(1, { id: LOG_IDENTITY.node, peerPort: peering.port });
  good.pool.apply({
    ...new StandaloneTopology(LOG_IDENTITY.cluster, target, { standaloneSlots: SLOTS }).current(),
    nodes: new Map([[target.id, target]]),
  });
  await waitFor(() => good.pool.link(LOG_IDENTITY.node), { what: "the good link" });
});
afterAll(async () => {
  await good.stop();
  await peering.stop();
  await live.stop();
  process.off("uncaughtException", onFailure);
  process.off("unhandledRejection", onFailure);
});

/** Asserts that the well-behaved peer's link still works and has never closed, and that the node has reported no error. */
async function expectUnharmed(): Promise<void> {
  expect(await good.ask(LOG_IDENTITY.node, Argv.of("SET", "good", ++goodCount))).toBe("+OK\r\n");
  expect(good.closed).toEqual([]);
  expect(failures).toEqual([]);
  expect(live.complaints).toEqual([]);
}

/** A raw connection to the peer port. It knows the cluster secret, so `prove` can complete a valid handshake. */
class Attacker {
  readonly socket: Socket;
  readonly node: NodeId = nodeIdOf(1000 + ++attackerCount);
  readonly closed: Promise<unknown>;
  isProven = false;
  /** The frames that this connection sent during the handshake. */
  readonly said: Buffer[] = [];
  #from = "";
  #onWelcome: () => void = () => {};

  private constructor(socket: Socket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.once("close", resolve));
    socket.on("error", () => {});
  }

  static async connect(): Promise<Attacker> {
    const socket = connect({ host: "127.0.0.1", port: peering.port });
    const attacker = new Attacker(socket);
    await once(socket, "connect");
    attacker.#from = `127.0.0.1:${socket.localPort}`;
    return attacker;
  }

  async prove(): Promise<this> {
    const reader = new FrameReader();
    const secret = createPeerSecret(SECRET);
    const { cluster, node: meant } = LOG_IDENTITY;
    const { node } = this;
    const handshake = new DialerHandshake({ cluster, node, meant, nonce: secret.nonce(), hmac: secret.hmac });
    const take = (steps: ReturnType<DialerHandshake["start"]>) => {
      for (const step of steps) {
        if (step.kind === "send") this.#say(frameOf(step.type, 0, step.payload));
        if (step.kind === "open") this.isProven = true;
      }
    };
    this.socket.on("data", (chunk: Buffer) => {
      if (this.isProven) return;
      reader.push(chunk);
      while (!this.isProven && reader.next()) {
        take(handshake.receive(reader.type, Buffer.from(reader.buf.subarray(reader.start, reader.end))));
      }
      if (this.isProven) this.#onWelcome();
    });
    const welcomed = new Promise<void>((resolve) => {
      this.#onWelcome = resolve;
    });
    take(handshake.start());
    await welcomed;
    return this;
  }

  #say(frame: Buffer): void {
    this.said.push(frame);
    this.socket.write(frame);
  }

  /** Waits for the connection to close, and returns the reason that the node logged. */
  async ended(): Promise<string> {
    await this.closed;
    return await this.reason();
  }

  async reason(): Promise<string> {
    return (await waitFor(() => endings.find(({ from }) => from === this.#from), { what: "a reason in the log" }))
      .reason;
  }
}

const attack = fc.record({
  isProven: fc.boolean(),
  frames: fc.array(frame, { minLength: 1, maxLength: 8 }),
  /** Indexes into `frames`, which reorder and repeat the frames. If absent, each frame is sent once, in order. */
  order: fc.option(fc.array(fc.nat(7), { minLength: 1, maxLength: 12 }), { nil: undefined }),
  spoiler: fc.option(fc.constantFrom(...Object.keys(spoilers)), { nil: undefined }),
  where: fc.nat(0x7fffffff),
  keep: fc.oneof(fc.constant(1), fc.double({ min: 0, max: 1, noNaN: true })),
  pieceBytes: fc.constantFrom(1, 7, 100, 100_000),
});

async function sendInPieces(socket: Socket, all: Buffer, pieceBytes: number): Promise<void> {
  const size = Math.max(pieceBytes, Math.ceil(all.length / 200));
  for (let at = 0; at < all.length && !socket.destroyed; at += size) {
    socket.write(all.subarray(at, at + size));
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
}

test("the peer server survives valid and corrupt frames in any order, before and after a handshake", async () => {
  const before = measureHeldBuffers();
  await fc.assert(
    fc.property(attack, async ({ isProven, frames, order, spoiler, where, keep, pieceBytes }) => {
      endings = [];
      const attacker = await Attacker.connect();
      if (isProven) await attacker.prove();
      else attacker.socket.resume();
      const sent = order?.map((index) => frames[index % frames.length] as Buffer) ?? frames;
      const spoil = spoiler === undefined ? undefined : spoilers[spoiler];
      const all = Buffer.concat(spoil === undefined ? sent : [...sent, spoil(sent.at(-1) as Buffer, where)]);
      const isCut = keep < 1;
      await sendInPieces(attacker.socket, all.subarray(0, Math.ceil(keep * all.length)), pieceBytes);
      const isFaulty = !isCut && (spoil !== undefined || !isProven);
      if (!isFaulty) attacker.socket.end();
      const reason = await attacker.ended();
      if (isFaulty) expect(reason).not.toMatch(HUNG_UP);
      await expectUnharmed();
    }),
    { numRuns: RUNS },
  );
  expect(measureHeldBuffers() - before).toBeLessThan(256 * MIB);
});

test("the peer server survives random bytes, before and after a handshake", async () => {
  const random = fc.uint8Array({ minLength: 1, maxLength: 2000 }).map((list) => Buffer.from(list));
  await fc.assert(
    fc.property(fc.boolean(), random, async (isProven, garbage) => {
      endings = [];
      const attacker = await Attacker.connect();
      if (isProven) await attacker.prove();
      attacker.socket.resume().end(garbage);
      expect(await attacker.ended()).not.toBe("");
      await expectUnharmed();
    }),
    { numRuns: RUNS },
  );
});

test("the peer server rejects a replayed handshake", async () => {
  const { said } = await (await Attacker.connect()).prove();
  endings = [];
  const [hello, proof] = said as [Buffer, Buffer];
  const replays = [[hello, proof], [proof], [hello, hello], [proof, hello], [hello, proof, proof]];
  for (const frames of replays) {
    const attacker = await Attacker.connect();
    attacker.socket.resume().write(Buffer.concat(frames));
    expect(await attacker.ended()).toMatch(/does not know this cluster's secret|in the handshake/);
  }
  const proven = await (await Attacker.connect()).prove();
  proven.socket.write(Buffer.concat(proven.said));
  expect(await proven.ended()).toMatch(/a message of type 1,/);
  await expectUnharmed();
});

test("the peer server reserves little memory for incomplete frames, and disconnects peers that go silent", async () => {
  endings = [];
  const before = measureHeldBuffers();
  const announced = Buffer.alloc(FRAME_HEADER_BYTES);
  announced.writeUInt32BE(MAX_FRAME_PAYLOAD_BYTES, 0);
  const part = partOf(MESSAGES.forward.type, 1, Buffer.alloc(100));
  const proven = await Promise.all(Array.from({ length: 20 }, async () => (await Attacker.connect()).prove()));
  const unproven = await Promise.all(Array.from({ length: 20 }, () => Attacker.connect()));
  for (const [i, { socket }] of proven.entries())
    socket.write([announced, part, part.subarray(0, 50)][i % 3] as Buffer);
  for (const [i, { socket }] of unproven.entries()) socket.resume().write(announced.subarray(0, i % 17));
  await expectUnharmed();
  expect(measureHeldBuffers() - before).toBeLessThan(32 * MIB);
  for (const attacker of proven) expect(await attacker.ended()).toBe("the peer is silent");
  for (const [i, attacker] of unproven.entries()) {
    const isAnnounced = i % 17 === FRAME_HEADER_BYTES;
    expect(await attacker.ended()).toMatch(isAnnounced ? /above the limit of 512/ : /handshake timed out/);
  }
  await expectUnharmed();
});

test("the peer server closes a link that sends too many parts of an unfinished message", async () => {
  endings = [];
  const attacker = await (await Attacker.connect()).prove();
  const parts = Buffer.concat(Array(5000).fill(partOf(MESSAGES.forward.type, 1, Buffer.alloc(1))));
  const before = measureHeldBuffers();
  for (let sent = 0; sent < 70_000; sent += 5000) {
    attacker.socket.write(parts);
    await expectUnharmed();
    expect(measureHeldBuffers() - before).toBeLessThan(64 * MIB);
  }
  expect(await attacker.ended()).toMatch(/too many parts/);
  await expectUnharmed();
});

test("the peer server stops reading from a peer that reads no replies, and then disconnects it", async () => {
  endings = [];
  const VALUE_BYTES = 100_000;
  const attacker = await (await Attacker.connect()).prove();
  const asked = (id: number, commands: readonly Argv[]) =>
    messageFrame("forward", id, {
      table: 1,
      scope: { slot: 0 },
      epoch: 1,
      lane: id,
      protocol: 2,
      commands,
      isExec: true,
      watchId: undefined,
    });
  attacker.socket.write(asked(1, [Argv.of("SET", "large", "v".repeat(VALUE_BYTES))]));
  // Each request is padded to about half the size of a socket read.
  // Each has its own id, because on a slow machine several are in flight at once.
  const pads = Array.from({ length: 2000 }, (_, i) =>
    asked(2 + i, [Argv.of("GET", "large"), Argv.of("EXISTS", "k".repeat(30_000))]),
  );
  attacker.socket.pause();
  const before = measureHeldBuffers();
  for (const pad of pads) attacker.socket.write(pad);
  const reason = await waitFor(
    async () => {
      await expectUnharmed();
      expect(measureHeldBuffers() - before).toBeLessThan(64 * MIB);
      return endings[0]?.reason;
    },
    { timeoutMs: 30_000, what: "the node to end the link" },
  );
  expect(reason).toBe("the peer is silent");
  attacker.socket.destroy();
  await expectUnharmed();
});
