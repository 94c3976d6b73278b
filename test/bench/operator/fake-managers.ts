/**
 * Fakes the managers of up to 1,000 clusters in one process. Each cluster gets an HTTP server on its own port.
 * Requests and replies are authenticated as with real managers, so the operator pays the usual cost
 * of connections, MACs and JSON.
 * Every fake cluster always matches its desired state: its nodes are ready, and every slot has a leader.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { randomHex, sha256 } from "../../../node/base/auth/mac.ts";
import { ChallengeBook, checkRequest, proveReply } from "../../../node/base/auth/request-proof.ts";
import type {
  ClusterReply,
  NodeReply,
  PutClusterRequest,
  PutTableRequest,
  StatusReply,
  TableReply,
} from "../../../node/meta/api/manager-api.ts";

/** The cluster secret of all fake clusters. The operator's manager clients use it instead of each cluster's own secret. */
export const BENCH_SECRET = "bench-of-the-operator";

interface Fake {
  readonly clusterId: string;
  readonly nodeIds: readonly string[];
  epoch: number;
  declared: PutClusterRequest | undefined;
  readonly tables: Map<string, PutTableRequest>;
}

export interface FakeManagersOptions {
  /** The first cluster's port. Cluster `i` listens on `basePort + i`. */
  readonly basePort: number;
  readonly nodes: number;
  readonly nameOf: (index: number) => string;
  /** Returns the cluster id that the operator assigned to the cluster with this index. */
  readonly clusterIdOf: (index: number) => Promise<string>;
}

interface Answer {
  readonly status: number;
  readonly body: object;
}

export class FakeManagers {
  readonly #options: FakeManagersOptions;
  readonly #servers: Server[] = [];
  readonly #fakes = new Map<number, Fake>();
  readonly #book = new ChallengeBook(() => performance.now());
  callCount = 0;

  constructor(options: FakeManagersOptions) {
    this.#options = options;
  }

  /** Starts more servers until there is one for each of `count` clusters. */
  async grow(count: number): Promise<void> {
    for (let index = this.#servers.length; index < count; index++) {
      const server = createServer({ keepAliveTimeout: 60_000 }, (request, response) => {
        this.#serve(index, request, response).catch((error) => response.destroy(error as Error));
      });
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      server.once("error", reject);
      server.listen(this.#options.basePort + index, "127.0.0.1", resolve);
      await promise;
      this.#servers.push(server);
    }
  }

  close(): void {
    for (const server of this.#servers) {
      server.close();
      server.closeAllConnections();
    }
  }

  async #serve(index: number, request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.callCount++;
    const parts: Buffer[] = [];
    for await (const part of request) parts.push(part as Buffer);
    const body = Buffer.concat(parts);
    const content = { method: request.method ?? "", path: request.url ?? "", bodyHash: sha256(body) };
    const checked = checkRequest([BENCH_SECRET], { headers: request.headers, content, book: this.#book });
    const answer = checked.ok
      ? this.#answer(await this.#fakeOf(index), index, { ...content, body })
      : { status: 401, body: { error: { code: checked.fault, message: checked.fault } } };
    const text = JSON.stringify(answer.body);
    const nonce = checked.ok ? checked.identity.nonce : checked.nonce;
    const reply = { nonce, status: answer.status, challenge: this.#book.current, bodyHash: sha256(text) };
    const proof = proveReply(BENCH_SECRET, reply);
    response.writeHead(answer.status, { "content-type": "application/json", ...proof });
    response.end(text);
  }

  async #fakeOf(index: number): Promise<Fake> {
    const known = this.#fakes.get(index);
    if (known) return known;
    const nodeIds = Array.from({ length: this.#options.nodes }, () => randomHex(16));
    const fake: Fake = {
      clusterId: await this.#options.clusterIdOf(index),
      nodeIds,
      epoch: 1,
      declared: undefined,
      tables: new Map(),
    };
    this.#fakes.set(index, fake);
    return fake;
  }

  #answer(
    fake: Fake,
    index: number,
    { method, path, body }: { readonly method: string; readonly path: string; readonly body: Buffer },
  ): Answer {
    const [, , kind, name = ""] = path.split("/");
    const declared = (): unknown => JSON.parse(body.toString("utf8"));
    const changed = (): Answer => ({ status: 200, body: { clusterId: fake.clusterId, epoch: ++fake.epoch } });
    if (method === "PUT" && kind === "cluster") {
      fake.declared = declared() as PutClusterRequest;
      return changed();
    }
    if (method === "PUT" && kind === "tables") {
      fake.tables.set(decodeURIComponent(name), declared() as PutTableRequest);
      return changed();
    }
    if (method === "GET" && kind === "status") return { status: 200, body: statusOf(fake) };
    if (method === "GET" && kind === "cluster") return { status: 200, body: clusterOf(fake) };
    if (method === "GET" && kind === "nodes" && name === "") {
      return { status: 200, body: { nodes: nodesOf(fake, this.#options.nameOf(index)) } };
    }
    if (method === "GET" && kind === "tables") return { status: 200, body: { tables: tablesOf(fake) } };
    return { status: 404, body: { error: { code: "NotFound", message: `there is no ${path}` } } };
  }
}

function slotsOf(fake: Fake): StatusReply["slots"] {
  const total = [...fake.tables.values()].reduce((sum, { spec }) => sum + spec.slots, 0);
  return { total, withLeader: total, underReplicated: 0, lost: 0 };
}

function statusOf(fake: Fake): StatusReply {
  const count = fake.nodeIds.length;
  return {
    clusterId: fake.clusterId,
    epoch: fake.epoch,
    featureLevel: 1,
    leader: { id: fake.nodeIds[0] ?? "", url: "http://manager:9230" },
    managers: ["http://manager:9230"],
    nodes: { desired: fake.declared?.spec.nodes ?? count, registered: count, alive: count, ready: count },
    tables: { total: fake.tables.size, ready: fake.tables.size },
    slots: slotsOf(fake),
    isReady: true,
    findings: [],
  } as unknown as StatusReply;
}

function clusterOf({ clusterId, epoch, declared }: Fake): ClusterReply {
  const { owner = null, generation = 0, spec = null } = declared ?? {};
  return { clusterId, epoch, owner, generation, spec } as unknown as ClusterReply;
}

function nodesOf({ nodeIds, epoch }: Fake, cluster: string): NodeReply[] {
  const places = { zone: "", host: "node", peerPort: 9222, httpPort: 9223, announceHost: "node", announcePort: 6379 };
  return nodeIds.map((id, ordinal) => {
    const name = `${cluster}-nodes-${ordinal}`;
    const state = { state: "active", programVersion: "0.1.0", isAlive: true, isReady: true, silentMs: 100 };
    const load = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 1 << 26, diskBytes: 1 << 20, tables: [] };
    return { id, name, ...places, ...state, knownEpoch: epoch, leads: 22, replicas: 43, load, unreachablePeers: [] };
  }) as unknown as NodeReply[];
}

function tablesOf(fake: Fake): TableReply[] {
  return [...fake.tables].map(([name, { owner, generation, spec }], i) => {
    const slots = { total: spec.slots, withLeader: spec.slots, underReplicated: 0, lost: 0 };
    const counts = { replicas: spec.replicas ?? 2, slots, keys: 0, bytes: 0 };
    return { id: i + 1, name, owner, generation, spec, ...counts, isReady: true, findings: [] };
  }) as unknown as TableReply[];
}
