import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { ClientMemory, type MemoryHolder } from "../../../../node/clients/connection/client-memory.ts";
import { replyLimit } from "../../../../node/resp/limits.ts";
import { Harness, type HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;

class Holder implements MemoryHolder {
  heldBytes = 0;
  isNoEvict = false;
  roomCount = 0;
  isClosed = false;
  readonly #memory: ClientMemory;

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  hold(heldBytes: number): void {
    const changeBytes = heldBytes - this.heldBytes;
    this.heldBytes = heldBytes;
    this.#memory.note(this, changeBytes);
  }

  onRoom(): void {
    this.roomCount++;
  }

  close(): void {
    this.isClosed = true;
    this.hold(0);
  }
}

describe("the memory of clients", () => {
  const setUp = (count: number) => {
    const memory = new ClientMemory(1000, (run) => run());
    return { memory, holders: Array.from({ length: count }, () => new Holder(memory)) };
  };

  it("lets one of those that are beyond the limit go on, then the next", () => {
    const { memory, holders } = setUp(3);
    const [a, b, c] = holders as [Holder, Holder, Holder];
    for (const holder of holders) holder.hold(400);
    expect(holders.map((holder) => memory.mustWait(holder))).toEqual([false, true, true]);
    a.hold(700);
    expect([b.roomCount, c.roomCount]).toEqual([0, 0]);
    a.hold(0);
    expect([b.roomCount, c.roomCount]).toEqual([1, 1]);
    expect(memory.mustWait(b)).toBe(false);
  });

  it("does not wait for one that sends nothing", () => {
    const { memory, holders } = setUp(2);
    const [a, b] = holders as [Holder, Holder];
    for (const holder of holders) holder.hold(600);
    expect([memory.mustWait(a), memory.mustWait(b)]).toEqual([false, true]);
    for (let i = 0; i < 10 && b.roomCount === 0; i++) memory.tick();
    expect([memory.mustWait(b), memory.mustWait(a)]).toEqual([false, true]);
  });

  it("closes the largest where the user set a limit, and never one that asked not to be", () => {
    const { memory, holders } = setUp(4);
    const [a, b, c, d] = holders as [Holder, Holder, Holder, Holder];
    d.isNoEvict = true;
    memory.setEviction(1000);
    a.hold(200);
    b.hold(500);
    d.hold(290);
    expect(memory.evictedCount).toBe(0);
    c.hold(100);
    expect(holders.map(({ isClosed }) => isClosed)).toEqual([false, true, false, false]);
    expect(memory.usedBytes).toBe(590);
    memory.setEviction(100);
    expect(holders.map(({ isClosed }) => isClosed)).toEqual([true, true, true, false]);
  });
});

describe("over sockets", () => {
  const command = (...words: readonly (string | number)[]) =>
    `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(String(word))}\r\n${word}\r\n`).join("")}`;
  let harness: Harness | undefined;
  afterEach(async () => {
    await harness?.stop();
  });
  const start = async (server: NonNullable<HarnessOptions["server"]>) => {
    harness = await new Harness({ tables: [{ name: "default", slots: 1 }], server }).start();
    return harness;
  };

  it("large commands that are half there together fill the memory, and all are executed in the end", async () => {
    const own = await start({ memory: { clientBytes: 2 * MIB, limitBytes: 100 * MIB } });
    const value = "x".repeat(MIB);
    const clients = await Promise.all(Array.from({ length: 6 }, () => own.raw()));
    const set = (i: number) => command("SET", `k${i}`, value);
    for (const [i, client] of clients.entries()) client.send(set(i).slice(0, 700_000));
    await waitFor(() =>
      [...(own.nodes[0]?.server.clients.all() ?? [])].some(({ bufferUse }) => bufferUse.inputBytes > 0),
    );
    await (await own.raw()).send(command("PING")).expect("+PONG\r\n");
    for (const [i, client] of clients.entries()) client.send(set(i).slice(700_000));
    for (const client of clients) await client.expect("+OK\r\n", 20_000);
  });

  describe("room is looked for", () => {
    const { hasRoom } = replyLimit;
    let lookCount = 0;
    beforeEach(() => {
      lookCount = 0;
      replyLimit.hasRoom = () => ++lookCount > 0;
    });
    afterEach(() => {
      replyLimit.hasRoom = hasRoom;
    });

    it("not for small commands, however much they are answered together", async () => {
      const client = await (await start({})).raw();
      const value = "x".repeat(3000);
      await client.send(command("SET", "a", value)).expect("+OK\r\n");
      for (let i = 0; i < 3; i++) {
        client.send(command("GET", "a").repeat(1000));
        await client.expect(`$3000\r\n${value}\r\n`.repeat(1000));
      }
      expect(lookCount).toBe(0);
    });

    it("not for small commands that waited together", async () => {
      const own = await start({});
      const [client, other] = [await own.raw(), await own.raw()];
      await other.send(command("CLIENT", "PAUSE", 60_000, "WRITE")).expect("+OK\r\n");
      client.send(command("SET", "a", "x".repeat(1000)).repeat(3000));
      const input = () => [...(own.nodes[0]?.server.clients.all() ?? [])].map(({ bufferUse }) => bufferUse.inputBytes);
      await waitFor(() => Math.max(...input()) > MIB);
      await other.send(command("CLIENT", "UNPAUSE")).expect("+OK\r\n");
      await client.expect("+OK\r\n".repeat(3000));
      expect(lookCount).toBe(0);
    });

    it("for large ones, and behind a large reply", async () => {
      const client = await (await start({})).raw();
      const value = "x".repeat(2 * MIB);
      await client.send(command("SET", "a", value)).expect("+OK\r\n");
      expect(lookCount).toBe(1);
      // Within a transaction the reply is made at once. By itself it would look for room step by step.
      client.send(command("MULTI") + command("GET", "a") + command("EXEC") + command("EXISTS", "a"));
      await client.expect(`+OK\r\n+QUEUED\r\n*1\r\n$${2 * MIB}\r\n${value}\r\n:1\r\n`);
      expect(lookCount).toBe(2);
    });
  });

  it("many large commands that arrive together do not all get their room at once, and all are executed", async () => {
    const own = await start({ memory: { clientBytes: 4 * MIB, limitBytes: 100 * MIB } });
    const clients = await Promise.all(Array.from({ length: 8 }, () => own.raw()));
    const text = command("LPUSHX", "none", "x".repeat(3 * MIB));
    const allocate = vi.spyOn(Buffer, "allocUnsafeSlow");
    for (const client of clients) client.send(text.slice(0, 200_000));
    const inputs = () => [...(own.nodes[0]?.server.clients.all() ?? [])].map(({ bufferUse }) => bufferUse.inputBytes);
    await waitFor(() => inputs().filter(Boolean).length === 8);
    const reservedCount = allocate.mock.calls.filter(([sizeBytes]) => sizeBytes > 3 * MIB).length;
    allocate.mockRestore();
    expect(reservedCount).toBeLessThanOrEqual(2);
    for (const client of clients) client.send(text.slice(200_000));
    for (const client of clients) await client.expect(":0\r\n", 60_000);
  });

  it("maxmemory-clients closes who does not read, by a share of the memory too", async () => {
    const own = await start({ memory: { clientBytes: 50 * MIB, limitBytes: 100 * MIB } });
    const [greedy, kept, admin] = [await own.raw(), await own.raw(), await own.raw()];
    await admin.send(command("SET", "a", "x".repeat(6 * MIB))).expect("+OK\r\n");
    await kept.send(command("CLIENT", "NO-EVICT", "on")).expect("+OK\r\n");
    for (const client of [greedy, kept]) {
      client.socket.pause();
      client.send(command("GET", "a").repeat(2));
    }
    const held = () =>
      [...(own.nodes[0]?.server.clients.all() ?? [])].filter(({ bufferUse }) => bufferUse.outputBytes > MIB);
    await waitFor(() => held().length === 2);
    await admin.send(command("CONFIG", "SET", "maxmemory-clients", "8%")).expect("+OK\r\n");
    await waitFor(() => own.nodes[0]?.server.clients.count === 2);
    expect(held().map(({ session }) => session.isNoEvict)).toEqual([true]);
    await admin
      .send(command("CONFIG", "GET", "maxmemory-clients"))
      .expect("*2\r\n$17\r\nmaxmemory-clients\r\n$2\r\n8%\r\n");
  });
});
