import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { ClientMemory } from "../../../../node/clients/connection/client-memory.ts";
import type { MemoryHolder, MemoryShare } from "../../../../node/clients/connection/memory-share.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { Harness, type HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;

class Holder implements MemoryHolder {
  heldBytes = 0;
  isNoEvict = false;
  roomCount = 0;
  isClosed = false;
  progressMark = 0;
  awaits: MemoryHolder["awaits"] = undefined;
  readonly share: MemoryShare;
  readonly #memory: ClientMemory;

  constructor(memory: ClientMemory, table = 1) {
    this.share = memory.shareOf(tableId(table));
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

const createMemory = (hasSeveralTables = true) =>
  new ClientMemory(1000, {
    working: testMemory,
    atTurnEnd: (run) => run(),
    hasSeveralTables: () => hasSeveralTables,
    isContended: () => hasSeveralTables,
  });

const { tryMakeRoom } = testMemory;
afterEach(() => {
  testMemory.tryMakeRoom = tryMakeRoom;
});

describe("the memory for client buffers", () => {
  const setUp = (count: number) => {
    const memory = createMemory(false);
    return { memory, holders: Array.from({ length: count }, () => new Holder(memory)) };
  };

  it("lets only one connection at a time keep sending while it is full", () => {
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

  it("resumes a paused connection as soon as that connection's buffers are empty", () => {
    const { memory, holders } = setUp(2);
    const [a, b] = holders as [Holder, Holder];
    for (const holder of holders) holder.hold(1100);
    expect([memory.mustWait(a), memory.mustWait(b)]).toEqual([false, true]);
    b.hold(0);
    expect([memory.isFull, b.roomCount]).toEqual([true, 1]);
  });

  it("lets the next connection send if the one that is allowed to send stays silent", () => {
    const { memory, holders } = setUp(2);
    const [a, b] = holders as [Holder, Holder];
    for (const holder of holders) holder.hold(600);
    expect([memory.mustWait(a), memory.mustWait(b)]).toEqual([false, true]);
    for (let i = 0; i < 10 && b.roomCount === 0; i++) memory.tick();
    expect([memory.mustWait(b), memory.mustWait(a)]).toEqual([false, true]);
  });

  it("closes the largest clients above maxmemory-clients, but never one with NO-EVICT", () => {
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

describe("when tables share the memory for client buffers", () => {
  /** Creates fake connections. Each row is one table, and each number in it is the bytes that one connection holds. */
  const setUp = (rows: readonly (readonly number[])[], memory = createMemory()) => {
    const holders = rows.flatMap((row, table) =>
      row.map((heldBytes) => {
        const holder = new Holder(memory, table + 1);
        holder.hold(heldBytes);
        return holder;
      }),
    );
    const tick = (count: number) => {
      for (let i = 0; i < count; i++) memory.tick();
    };
    return { memory, holders, tick, closed: () => holders.flatMap(({ isClosed }, i) => (isClosed ? [i] : [])) };
  };

  it("only the table that is above its share is throttled", () => {
    const { memory, holders } = setUp([
      [600, 600],
      [100, 100],
    ]);
    expect(holders.map((holder) => memory.mustWait(holder))).toEqual([false, true, false, false]);
    expect(holders.map(({ share }) => memory.headroomFor(share))).toEqual([500, 500, 0, 0]);
  });

  it("throttled tables are read alternately, however many of their connections wait", () => {
    const { memory, holders, tick } = setUp([new Array(40).fill(50), [400]]);
    const [first, other] = [holders[0], holders[40]] as [Holder, Holder];
    expect(holders.filter((holder) => !memory.mustWait(holder))).toEqual([first]);
    tick(1);
    expect([other.roomCount, memory.mustWait(other), memory.mustWait(first)]).toEqual([1, false, true]);
    other.hold(0);
    expect([first.roomCount, memory.mustWait(first)]).toEqual([1, false]);
  });

  it("a throttled table that keeps sending is read for longer, but eventually yields to the next table", () => {
    const { memory, holders, tick } = setUp([[600], [600]]);
    const [sender, other] = holders as [Holder, Holder];
    expect(holders.map((holder) => memory.mustWait(holder))).toEqual([false, true]);
    const roomCounts = [1, 2, 3, 4].map(() => {
      sender.progressMark++;
      sender.hold(sender.heldBytes + 1);
      tick(1);
      return other.roomCount;
    });
    expect(roomCounts).toEqual([0, 0, 0, 1]);
  });

  it("a table is no longer throttled once it is back within its share", () => {
    const { memory, holders } = setUp([[2000], [200, 200]]);
    const [, a, b] = holders as [Holder, Holder, Holder];
    expect(holders.map((holder) => memory.mustWait(holder))).toEqual([false, true, true]);
    a.hold(0);
    expect(b.roomCount).toBe(1);
  });

  it("maxmemory-clients closes a client of the table that uses the most memory, rather than the largest client", () => {
    const { memory, closed } = setUp([[200, 210, 200, 200], [300]]);
    memory.setEviction(1000);
    expect(closed()).toEqual([1]);
  });

  it("one table's CLIENT NO-EVICT does not make maxmemory-clients close another table's clients", () => {
    const { memory, holders, closed } = setUp([[2000], [300]]);
    (holders[0] as Holder).isNoEvict = true;
    memory.setEviction(1000);
    expect(closed()).toEqual([]);
  });

  it("stalled clients are closed only when the process is short of memory", () => {
    const { holders, tick, closed } = setUp([[MIB, MIB], [100]]);
    const moving = holders[1] as Holder;
    const move = () => {
      for (let i = 0; i < 5; i++, moving.progressMark++) tick(1);
    };
    move();
    expect(closed()).toEqual([]);
    testMemory.tryMakeRoom = () => false;
    move();
    expect(closed()).toEqual([0]);
  });

  it("stalled clients are not closed if there is only one table", () => {
    const { tick, closed } = setUp([[MIB, MIB]], createMemory(false));
    testMemory.tryMakeRoom = () => false;
    tick(10);
    expect(closed()).toEqual([]);
  });

  it("clients of the only table are not closed to free memory for the administrator", () => {
    const { memory, tick, closed } = setUp([[MIB, MIB]], createMemory(false));
    testMemory.tryMakeRoom = () => false;
    memory.noteStarving(memory.shareOf("admin"));
    tick(1);
    expect(closed()).toEqual([]);
  });

  it("a client that makes progress or waits for the node is not closed, even if another table lacks memory", () => {
    const { memory, holders, tick, closed } = setUp([[3 * MIB, 2 * MIB, MIB], [100]]);
    const [moving, waiting, , other] = holders as [Holder, Holder, Holder, Holder];
    waiting.awaits = "node";
    testMemory.tryMakeRoom = () => false;
    for (let i = 0; i < 10; i++, moving.progressMark++) {
      memory.noteStarving(other.share);
      tick(1);
    }
    expect(closed()).toEqual([2]);
  });

  it("a blocked client is closed only if a table that is within its share lacks memory", () => {
    const { memory, holders, tick, closed } = setUp([[MIB], [100]]);
    const [blocked, other] = holders as [Holder, Holder];
    blocked.awaits = "data";
    testMemory.tryMakeRoom = () => false;
    tick(5);
    memory.noteStarving(blocked.share);
    tick(1);
    expect(closed()).toEqual([]);
    memory.noteStarving(other.share);
    tick(1);
    expect(closed()).toEqual([0]);
  });
});

describe("client memory with real connections", () => {
  const command = (...words: readonly (string | number)[]) =>
    `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(String(word))}\r\n${word}\r\n`).join("")}`;
  let harness: Harness | undefined;
  afterEach(async () => {
    // Close the clients first. A node does not notice a disconnect while it has paused reading, so `stop` would wait.
    for (const { server } of harness?.nodes ?? []) for (const client of [...server.clients.all()]) client.close();
    await harness?.stop();
  });
  const start = async (server: NonNullable<HarnessOptions["server"]>) => {
    harness = await new Harness({ tables: [{ name: "default", slots: 1 }], server }).start();
    return harness;
  };

  it("partly received large commands that fill the memory are all executed eventually", async () => {
    const own = await start({ memory: { clientBytes: 2 * MIB, limitBytes: 100 * MIB } });
    const value = "x".repeat(MIB);
    const clients = await Promise.all(Array.from({ length: 6 }, () => own.client()));
    const set = (i: number) => command("SET", `k${i}`, value);
    for (const [i, client] of clients.entries()) client.send(set(i).slice(0, 700_000));
    await waitFor(() =>
      [...(own.nodes[0]?.server.clients.all() ?? [])].some(({ bufferUse }) => bufferUse.inputBytes > 0),
    );
    await (await own.client()).send(command("PING")).expect("+PONG\r\n");
    for (const [i, client] of clients.entries()) client.send(set(i).slice(700_000));
    for (const client of clients) await client.expect("+OK\r\n");
  });

  describe("when one table fills the memory", () => {
    const value = "x".repeat(MIB);
    const kinds: Record<string, (client: RespClient) => void> = {
      "stalled uploads": (client) => client.send(command("SET", "k", value).slice(0, 700_000)),
      "queued commands": (client) => client.send(command("MULTI") + command("SET", "k", value)),
      "blocked clients": (client) => client.send(command("BLPOP", "none", 0) + command("SET", "k", value)),
      "unread replies": (client) => {
        client.socket.pause();
        client.send(command("GET", "big").repeat(16));
      },
    };
    /** Fills the client memory from the table `noisy`. With two nodes, the clients connect to the node that forwards. */
    const fill = async (kind: string, nodeCount: number) => {
      const tables = ["noisy", "quiet"].map((name) => ({ name, slots: 1, password: name }));
      const memory = { clientBytes: 2 * MIB, limitBytes: 100 * MIB };
      const own = await new Harness({ tables, nodeCount, server: { memory } }).start();
      harness = own;
      const logIn = async (table: string) => {
        const client = await own.client(nodeCount - 1);
        await client.send(command("AUTH", table, table)).expect("+OK\r\n");
        return client;
      };
      await (await logIn("noisy")).send(command("SET", "big", value)).expect("+OK\r\n");
      for (let i = 0; i < 8; i++) kinds[kind]?.(await logIn("noisy"));
      const { server } = own.nodes[nodeCount - 1] as Harness["nodes"][number];
      await waitFor(() => server.memory.isFull);
      return { server, quiet: await logIn("quiet") };
    };
    const cases = Object.keys(kinds).flatMap((kind) => [1, 2].map((nodeCount) => [kind, nodeCount] as const));

    it.each(cases)(
      "another table is still served although the memory is full of %s (%i nodes)",
      async (kind, nodeCount) => {
        const { quiet } = await fill(kind, nodeCount);
        testMemory.tryMakeRoom = () => false;
        const small = "y".repeat(100_000);
        quiet.send(command("SET", "a", small) + command("STRLEN", "a"));
        await quiet.expect("+OK\r\n:100000\r\n");
      },
    );

    it("a connection's buffers count against its new table after AUTH", async () => {
      const tables = ["a", "b"].map((name) => ({ name, slots: 1, password: name }));
      harness = await new Harness({ tables }).start();
      const { memory } = (harness.nodes[0] as Harness["nodes"][number]).server;
      const holding = () => [1, 2].map((id) => memory.shareOf(tableId(id)).usedBytes > 0);
      const client = await harness.client();
      const login = command("AUTH", "b", "b");
      await client.send(command("AUTH", "a", "a") + login.slice(0, -3)).expect("+OK\r\n");
      expect(holding()).toEqual([true, false]);
      await client.send(login.slice(-3) + command("SET", "k", value).slice(0, 1000)).expect("+OK\r\n");
      expect(holding()).toEqual([false, true]);
      client.socket.destroy();
      await waitFor(() => memory.usedBytes === 0);
      expect(holding()).toEqual([false, false]);
    });

    it("a client that waits for the leader's reply is not closed as stalled", async () => {
      const tables = ["a", "b"].map((name) => ({ name, slots: 1, password: name }));
      const memory = { clientBytes: MIB, limitBytes: 100 * MIB };
      harness = await new Harness({ tables, nodeCount: 2, server: { memory } }).start();
      const { server } = harness.nodes[1] as Harness["nodes"][number];
      const client = await harness.client(1);
      await client.send(command("AUTH", "a", "a") + command("GET", "k")).expect("+OK\r\n$-1\r\n");
      const release = harness.links.hold("answers");
      client.send(command("SET", "k", value + value));
      await waitFor(() => [...server.clients.all()][0]?.bufferUse.pendingCount === 1);
      testMemory.tryMakeRoom = () => false;
      for (let i = 0; i < 10; i++) server.memory.tick();
      expect([server.memory.isFull, server.memory.evictedCount]).toEqual([true, 0]);
      // Restore the memory check, because the leader runs in this process too and needs memory for the write.
      testMemory.tryMakeRoom = tryMakeRoom;
      release();
      await client.expect("+OK\r\n");
    });

    it("stalled clients without a login are closed even if it is the node that has stopped reading from them", async () => {
      const tables = ["a", "b"].map((name) => ({ name, slots: 1, password: name }));
      const memory = { clientBytes: 10_000, limitBytes: 100 * MIB };
      harness = await new Harness({ tables, clock: new VirtualClock(), server: { memory } }).start();
      const { server } = harness.nodes[0] as Harness["nodes"][number];
      const unfinished = command("AUTH", ...new Array<string>(9).fill("x".repeat(16_000))).slice(0, -3);
      for (let i = 0; i < 8; i++) (await harness.client()).send(unfinished);
      await waitFor(() => [...server.clients.all()].filter(({ bufferUse }) => bufferUse.inputBytes > 0).length === 8);
      testMemory.tryMakeRoom = () => false;
      for (let i = 0; i < 3; i++) server.memory.tick();
      expect(server.memory.evictedCount).toBe(8);
    });

    it("its clients are evicted to make room for another table's large command", async () => {
      const { server, quiet } = await fill("queued commands", 1);
      testMemory.tryMakeRoom = () => server.memory.evictedCount > 0;
      await quiet.send(command("SET", "a", value + value)).expect("+OK\r\n");
      quiet.send(command("INFO", "stats"));
      await waitFor(() => /evicted_clients:[1-9]/.test(quiet.received));
    });
  });

  describe("the check for free memory", () => {
    let checkCount = 0;
    beforeEach(() => {
      checkCount = 0;
      testMemory.tryMakeRoom = () => ++checkCount > 0;
    });

    it("is skipped for small commands, however large their replies are in total", async () => {
      const client = await (await start({})).client();
      const value = "x".repeat(3000);
      await client.send(command("SET", "a", value)).expect("+OK\r\n");
      for (let i = 0; i < 3; i++) {
        client.send(command("GET", "a").repeat(1000));
        await client.expect(`$3000\r\n${value}\r\n`.repeat(1000));
      }
      expect(checkCount).toBe(0);
    });

    it("is skipped for small commands that piled up during CLIENT PAUSE", async () => {
      const own = await start({});
      const [client, other] = [await own.client(), await own.client()];
      await other.send(command("CLIENT", "PAUSE", 60_000, "WRITE")).expect("+OK\r\n");
      client.send(command("SET", "a", "x".repeat(1000)).repeat(3000));
      const input = () => [...(own.nodes[0]?.server.clients.all() ?? [])].map(({ bufferUse }) => bufferUse.inputBytes);
      await waitFor(() => Math.max(...input()) > MIB);
      await other.send(command("CLIENT", "UNPAUSE")).expect("+OK\r\n");
      await client.expect("+OK\r\n".repeat(3000));
      expect(checkCount).toBe(0);
    });

    it("runs for a large command, and after a large reply", async () => {
      const client = await (await start({})).client();
      const value = "x".repeat(2 * MIB);
      await client.send(command("SET", "a", value)).expect("+OK\r\n");
      // Memory is checked three times: before the command is read, before it is dispatched, and where it is executed.
      expect(checkCount).toBe(3);
      // Inside MULTI, GET builds its reply at once. On its own, it would run in steps and check memory in each.
      client.send(command("MULTI") + command("GET", "a") + command("EXEC") + command("EXISTS", "a"));
      await client.expect(`+OK\r\n+QUEUED\r\n*1\r\n$${2 * MIB}\r\n${value}\r\n:1\r\n`);
      expect(checkCount).toBe(4);
    });
  });

  it("large commands that arrive together get their buffers a few at a time, and all are executed", async () => {
    const own = await start({ memory: { clientBytes: 4 * MIB, limitBytes: 100 * MIB } });
    const clients = await Promise.all(Array.from({ length: 8 }, () => own.client()));
    const text = command("LPUSHX", "none", "x".repeat(3 * MIB));
    const allocate = vi.spyOn(Buffer, "allocUnsafeSlow");
    for (const client of clients) client.send(text.slice(0, 200_000));
    const inputs = () => [...(own.nodes[0]?.server.clients.all() ?? [])].map(({ bufferUse }) => bufferUse.inputBytes);
    await waitFor(() => inputs().filter(Boolean).length === 8);
    const reservedCount = allocate.mock.calls.filter(([sizeBytes]) => sizeBytes > 3 * MIB).length;
    allocate.mockRestore();
    expect(reservedCount).toBeLessThanOrEqual(2);
    for (const client of clients) client.send(text.slice(200_000));
    for (const client of clients) await client.expect(":0\r\n");
  });

  it("large commands that fit in memory only one at a time wait instead of being refused", async () => {
    const own = await start({});
    const { memory } = (own.nodes[0] as Harness["nodes"][number]).server;
    // There is memory for one command with its three copies, but not while another command is buffered.
    testMemory.tryMakeRoom = (sizeBytes) => memory.usedBytes + sizeBytes <= 20 * MIB;
    const clients = await Promise.all(Array.from({ length: 5 }, () => own.client()));
    for (const client of clients) client.send(command("LPUSHX", "none", "x".repeat(4 * MIB)));
    for (const client of clients) await client.expect(":0\r\n");
  });

  it("a large command that finds no memory in time fails with OOM, and its connection stays usable", async () => {
    const clock = new VirtualClock();
    harness = await new Harness({ clock }).start();
    const client = await harness.client();
    testMemory.tryMakeRoom = () => false;
    client.send(command("SET", "a", "x".repeat(4 * MIB)) + command("EXISTS", "a"));
    await waitFor(async () => {
      await clock.advanceAsync(1000);
      return client.received !== "";
    });
    await client.expect("-OOM command not allowed when used memory > 'maxmemory'.\r\n:0\r\n");
  });

  it("maxmemory-clients, given as a percentage, closes a client that does not read its replies", async () => {
    const own = await start({ memory: { clientBytes: 50 * MIB, limitBytes: 100 * MIB } });
    const [greedy, kept, admin] = [await own.client(), await own.client(), await own.client()];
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
