/**
 * Starts the Redis servers that the tests migrate from, and injects their faults. The servers stop when the test ends. As on a
 * managed Redis service, the import's user may not call CONFIG or the replication commands.
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { onTestFinished } from "vitest";
import { startProgram, type TestEnd } from "../support/backup/import-bench.ts";
import { freePort } from "../support/free-port.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Place } from "./checker.ts";

const USER = "importer";
const RULES = "on >secret ~* &* +@all -config -psync -sync -replconf -bgsave -save -debug -monitor".split(" ");
const DATABASES = [0, 3];
const SLOT_COUNT = 16_384;

export interface Source {
  /** The addresses and databases that the application and the checker use. */
  readonly place: Place;
  /** The URL that the import connects to, as the restricted user. */
  readonly url: string;
  /** Closes the import's connections, and then runs `during`. A non-cluster source refuses the import until `during` ends. */
  cutLink(during: () => Promise<void>): Promise<void>;
}

function urlAt(port: number): string {
  return `redis://${USER}:secret@127.0.0.1:${port}`;
}

async function demand(server: TestEnd, ...command: string[]): Promise<void> {
  const reply = await server.ask(...command);
  if (reply !== "OK") throw new Error(`${command.join(" ")} got ${JSON.stringify(reply)}`);
}

async function startServer(program: string, ...options: string[]): Promise<TestEnd> {
  const server = await startProgram(program, ["--save", "", "--repl-diskless-sync-delay", "0", ...options]);
  await demand(server, "ACL", "SETUSER", USER, ...RULES);
  return server;
}

function waitForInfo(server: TestEnd, command: readonly string[], text: string): Promise<boolean> {
  return waitFor(async () => String(await server.ask(...command)).includes(text), { timeoutMs: 60_000, what: text });
}

/**
 * Starts a TCP proxy to the port `first`. `leadTo` closes all open connections and switches to another port. After
 * `leadTo(undefined)`, the proxy closes every new connection.
 */
async function startAddress(first: number): Promise<{ port: number; leadTo(port: number | undefined): void }> {
  let port: number | undefined = first;
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (client) => {
    if (port === undefined) return void client.destroy();
    const pair = [client, connect({ port, host: "127.0.0.1", noDelay: true })] as const;
    for (const socket of pair) {
      sockets.add(socket);
      socket.on("error", () => {});
      socket.on("close", () => {
        sockets.delete(socket);
        for (const one of pair) one.destroy();
      });
    }
    client.pipe(pair[1]).pipe(client);
  });
  const leadTo = (next: number | undefined) => {
    port = next;
    for (const socket of sockets) socket.destroy();
  };
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    leadTo(undefined);
    server.close();
  });
  return { port: (server.address() as AddressInfo).port, leadTo };
}

export interface SingleSource extends Source {
  swapDatabases(): Promise<void>;
  /** Promotes a replica that lacks the writes made while `during` runs, and points the application and the import at it. */
  failOver(during: () => Promise<void>): Promise<void>;
}

export async function startSingleSource(program: string): Promise<SingleSource> {
  let master = await startServer(program);
  const [forApplication, forImport] = [await startAddress(master.port), await startAddress(master.port)];
  return {
    place: { urls: [`redis://127.0.0.1:${forApplication.port}`], databases: DATABASES },
    url: urlAt(forImport.port),
    async cutLink(during) {
      forImport.leadTo(undefined);
      await during();
      forImport.leadTo(master.port);
    },
    swapDatabases: () => demand(master, "SWAPDB", ...DATABASES.map(String)),
    async failOver(during) {
      const replica = await startServer(program, "--replicaof", "127.0.0.1", `${master.port}`);
      await waitForInfo(replica, ["INFO", "replication"], "master_link_status:up");
      await demand(replica, "REPLICAOF", "NO", "ONE");
      await during();
      master = replica;
      for (const address of [forApplication, forImport]) address.leadTo(master.port);
    },
  };
}

export interface ClusterSource extends Source {
  /**
   * Moves the hash slots of these keys from the first master to the second, as `redis-cli --cluster reshard` does. Slots move in
   * one direction only, because quick moves in both directions can leave Redis's masters in permanent disagreement about a slot.
   */
  reshard(keys: readonly string[]): Promise<void>;
  /** Promotes the first master's replica. The old master stays up as its replica, so no connection is closed. */
  failOver(): Promise<void>;
}

/** Waits until the masters have different epochs, and know each other's epochs and slots. */
async function waitForAgreement(masters: readonly TestEnd[]): Promise<void> {
  const readView = async ({ ask }: TestEnd) => {
    const rows = String(await ask("CLUSTER", "NODES")).split("\n");
    const owners = rows.map((row) => row.split(" ")).filter((words) => words.length > 8);
    return owners.map(([id, , , , , , epoch, , ...slots]) => ({ epoch, text: `${id} ${epoch} ${slots}` }));
  };
  const agree = async () => {
    const views = await Promise.all(masters.map(readView));
    const texts = views.map((view) => `${view.map(({ text }) => text).sort()}`);
    if (new Set(texts).size > 1) throw new Error(texts.join("\n"));
    return new Set(views[0]?.map(({ epoch }) => epoch)).size === masters.length;
  };
  await waitFor(agree, { timeoutMs: 60_000, what: "the masters of the Redis Cluster to agree" });
}

/** Starts a Redis Cluster with two masters. The first master has a replica. */
export async function startClusterSource(): Promise<ClusterSource> {
  const start = async () => {
    const bus = `${await freePort()}`;
    const server = await startServer("redis-server", "--cluster-enabled", "yes", "--cluster-port", bus);
    return { ...server, bus, id: String(await server.ask("CLUSTER", "MYID")) };
  };
  const nodes = [await start(), await start(), await start()] as const;
  const [first, second, replica] = nodes;
  let masters = [first, second] as const;
  await demand(first, "CLUSTER", "ADDSLOTSRANGE", "0", `${SLOT_COUNT / 2 - 1}`);
  await demand(second, "CLUSTER", "ADDSLOTSRANGE", `${SLOT_COUNT / 2}`, `${SLOT_COUNT - 1}`);
  for (const [index, node] of nodes.entries())
    for (const { port, bus } of nodes.slice(index + 1))
      await demand(node, "CLUSTER", "MEET", "127.0.0.1", `${port}`, bus);
  await waitFor(() => demand(replica, "CLUSTER", "REPLICATE", first.id).then(() => true));
  for (const node of nodes) await waitForInfo(node, ["CLUSTER", "INFO"], "cluster_state:ok");
  return {
    get place() {
      return { urls: masters.map(({ url }) => url), databases: [0] };
    },
    url: urlAt(second.port),
    async cutLink(during) {
      for (const node of nodes) await node.ask("CLIENT", "KILL", "USER", USER);
      await during();
    },
    async reshard(keys) {
      const slots = (await second.send(keys.map((key) => ["CLUSTER", "KEYSLOT", key]))).map(String);
      const [from, to] = masters;
      await waitForAgreement(masters);
      for (const slot of new Set(slots.filter((one) => Number(one) < SLOT_COUNT / 2))) {
        await demand(to, "CLUSTER", "SETSLOT", slot, "IMPORTING", from.id);
        await demand(from, "CLUSTER", "SETSLOT", slot, "MIGRATING", to.id);
        for (;;) {
          const left = (await from.ask("CLUSTER", "GETKEYSINSLOT", slot, "100")) as string[];
          if (left.length === 0) break;
          await from.ask("MIGRATE", "127.0.0.1", `${to.port}`, "", "0", "5000", "REPLACE", "KEYS", ...left);
        }
        for (const node of [to, from]) await demand(node, "CLUSTER", "SETSLOT", slot, "NODE", to.id);
      }
      await waitForAgreement(masters);
    },
    async failOver() {
      await waitForInfo(replica, ["INFO", "replication"], "master_link_status:up");
      await waitForInfo(second, ["CLUSTER", "NODES"], `slave ${first.id}`);
      await demand(replica, "CLUSTER", "FAILOVER");
      await waitForInfo(first, ["INFO", "replication"], "role:slave");
      masters = [replica, second];
    },
  };
}
