/**
 * Tests the operator's runtime on a real API server, behind a proxy that drops, duplicates, delays, reorders and refuses traffic:
 * - The cache ends up equal to the server's state, and a controller sees the last state of each key.
 * - The number of requests stays bounded.
 * - A write whose response was lost takes effect once, and a write that got a conflict eventually succeeds.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { statusOf } from "../../../operator/kube/api-error.ts";
import { ChildWriter } from "../../../operator/kube/child-writer.ts";
import type { KubeObject, Resource } from "../../../operator/kube/core/api-object.ts";
import type { Lease } from "../../../operator/kube/core/lease-record.ts";
import type { Credentials } from "../../../operator/kube/credentials.ts";
import { KubeconfigCredentials } from "../../../operator/kube/kubeconfig-credentials.ts";
import { ObjectReader } from "../../../operator/kube/object-reader.ts";
import type { ObjectWithStatus } from "../../../operator/kube/status-writer.ts";
import type { ReconcileResult } from "../../../operator/runtime/controller.ts";
import { seededRandom } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";
import { type ApiClient, connectApi } from "../control-plane/api-client.ts";
import { ControlPlane } from "../control-plane/control-plane.ts";
import {
  hasControlPlane,
  hasOwnControlPlane,
  type SharedCluster,
  shareControlPlane,
} from "../control-plane/shared-control-plane.ts";
import { FaultSubject } from "./fault-subject.ts";
import { CONFIG_MAPS, RuntimeGround, SERVICES } from "./operator-runtimes.ts";

const conflict = { kind: "Status", code: 409, reason: "Conflict", message: "the object has been modified" };
const expired = { kind: "Status", code: 410, reason: "Expired", message: "too old resource version" };
const LEASES = { group: "coordination.k8s.io", version: "v1", plural: "leases", kind: "Lease", isNamespaced: true };

type Data = ObjectWithStatus & { readonly data?: Readonly<Record<string, string>> };

const system = new SystemClock();
setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

/** Runs the garbage collector, and returns the bytes still in use on and off the heap. */
function heldBytes(): number {
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Streamed lists are tested only on the tests' own control plane. The API server in KUBECONFIG may be too old for them. */
const canStreamLists = hasOwnControlPlane("lists as a stream");
const WAYS = [
  { way: "in pages", canStream: false },
  ...(canStreamLists ? [{ way: "as a stream", canStream: true }] : []),
];

describe.runIf(hasControlPlane())("the runtime behind a fault-injecting proxy", () => {
  let cluster: SharedCluster;
  let api: ApiClient;
  let namespace: string;
  let subject: FaultSubject;
  let upstream: Credentials;
  let heldAtFirst: number;
  beforeAll(async () => {
    heldAtFirst = heldBytes();
    cluster = await shareControlPlane();
    api = connectApi(cluster.kubeconfig);
    upstream = new KubeconfigCredentials({ file: cluster.kubeconfig, context: "" });
    namespace = await new RuntimeGround(upstream).namespace(api.client);
  }, 60_000);
  beforeEach(() => {
    subject = new FaultSubject(namespace, api.client, upstream);
  });
  afterEach(() => subject.stop());
  afterAll(() => {
    api?.close();
    cluster?.release();
  });

  describe.each(WAYS)("watch events (initial list read $way)", ({ canStream }) => {
    beforeEach(() => {
      subject.proxy.canStreamLists = canStream;
    });

    test("a duplicate event changes nothing", async () => {
      subject.proxy.relay = (line, send) => {
        send(line);
        send(line);
      };
      await subject.start();
      let reported = 0;
      subject.store.onChange(() => reported++);
      await subject.edit(5);
      await subject.converge();
      expect(reported).toBeLessThanOrEqual(20);
    });

    test("the cache converges although events arrive late and out of order", async () => {
      const random = seededRandom();
      subject.proxy.relay = (line, send) => void system.after(random() * 100, () => send(line));
      await subject.start();
      await subject.edit(10);
      await subject.converge();
      expect(subject.listCount).toBe(1);
    });

    test("watches that keep breaking miss no event and need no relist", async () => {
      let count = 0;
      let isBreaking = false;
      subject.proxy.relay = (line, send) => {
        if (isBreaking) return;
        if (++count % 4 !== 0) return send(line);
        // Drop this event and all later ones, and break the watch 20 ms later. The delay lets the events already sent arrive.
        isBreaking = true;
        system.after(20, () => {
          subject.proxy.breakWatches();
          isBreaking = false;
        });
      };
      await subject.start();
      await subject.watching();
      for (let round = 0; round < 6; round++) {
        await subject.edit(1);
        await subject.converge();
      }
      expect(subject.listCount).toBe(1);
      expect(subject.proxy.count("watch")).toBeGreaterThan(3);
    });

    test("the next full list makes up for silently dropped events", async () => {
      let count = 0;
      subject.proxy.relay = (line, send) => void (++count % 2 === 0 && send(line));
      await subject.start({ haste: 2000 });
      await subject.watching();
      await subject.edit(5);
      subject.proxy.relay = (line, send) => send(line);
      const lists = subject.listCount;
      // The reflector relists after half an hour, which takes a second on its fast clock. Keep ending watches cleanly until then.
      await waitFor(() => {
        subject.proxy.endWatches();
        return subject.listCount > lists;
      });
      await subject.converge();
    });
  });

  describe.each(WAYS)("connections (initial list read $way)", ({ canStream }) => {
    beforeEach(() => {
      subject.proxy.canStreamLists = canStream;
    });

    test("a watch on a half-open connection is reopened without a relist after it goes silent", async () => {
      await subject.start();
      await subject.watching();
      subject.proxy.freezeWatches();
      await subject.edit(3);
      await subject.converge();
      expect(subject.listCount).toBe(1);
    });

    test("an apply is retried until a response arrives, and the next apply finds the object unchanged", async () => {
      await subject.start();
      await subject.watching();
      const owner = await subject.create("owner");
      const writer = new ChildWriter(
        { fieldManager: "m", hashAnnotation: "pika.io/intent-hash" },
        {
          client: subject.client,
          reader: new ObjectReader({ client: subject.client, clock: system }),
          fence: { isFresh: true },
        },
      );
      let lost = 0;
      subject.proxy.fault = ({ method }) => (method === "PATCH" && lost++ < 2 ? "lose" : undefined);
      const { name = "", uid = "" } = owner.metadata;
      const labels = { "pika.io/run": subject.label };
      const intent = {
        metadata: { namespace, name: `${subject.label}-child`, labels },
        data: { a: "1" },
      } as KubeObject;
      const call = {
        owner: { apiVersion: "v1", kind: "ConfigMap", name, uid },
        resource: CONFIG_MAPS,
        store: subject.store,
      };
      expect(await writer.apply(intent, call)).toMatchObject({ kind: "Applied" });
      expect(lost).toBe(3);
      expect(await writer.apply(intent, call)).toMatchObject({ kind: "Unchanged" });
      await subject.converge();
    });
  });

  describe("responses", () => {
    test("429 and 500 responses are retried with backoff", async () => {
      let left = 12;
      subject.proxy.fault = ({ kind }) => {
        if (kind === "other" || left-- <= 0) return undefined;
        if (left % 3 === 0) return "reset";
        return left % 3 === 1 ? { status: 429, headers: { "retry-after": "1" } } : { status: 500 };
      };
      await subject.start();
      await subject.edit(2);
      await subject.converge();
      expect(subject.proxy.seen.length).toBeLessThan(40);
    });

    test("each 410 Gone, as an HTTP status or a watch event, causes one relist with backoff", async () => {
      let isGone = true;
      const random = seededRandom();
      subject.proxy.fault = ({ kind }) =>
        kind === "watch" && isGone && random() < 0.5 ? { status: 410, body: JSON.stringify(expired) } : undefined;
      await subject.start();
      for (let i = 0; i < 10; i++) {
        await subject.edit(1);
        subject.proxy.say({ type: "ERROR", object: expired });
      }
      isGone = false;
      await subject.converge();
      // The backoff between lists grows to a minute, which is 1.2 s on the reflector's fast clock.
      expect(subject.listCount).toBeLessThan(25);
    });

    test("a stale list does not bring deleted objects back", async () => {
      const gone = await subject.create("gone");
      await subject.start();
      await subject.watching();
      const page = await api.client.listPage(CONFIG_MAPS, {
        namespace,
        parameters: { labelSelector: `pika.io/run=${subject.label}` },
      });
      const old = JSON.stringify({ metadata: { resourceVersion: page.resourceVersion }, items: page.items });
      await subject.remove(gone);
      await subject.create("new");
      await subject.converge();
      const brought: string[] = [];
      subject.store.onChange(({ kind, key }) => kind !== "updated" && brought.push(`${kind} ${key}`));
      let left = 2;
      subject.proxy.fault = (request) => {
        if (request.kind === "watch" && left === 2) return { status: 410, body: JSON.stringify(expired) };
        return request.kind === "list" && left-- > 0 ? { status: 200, body: old } : undefined;
      };
      subject.proxy.breakWatches();
      await waitFor(() => left < 0);
      await subject.converge();
      expect(brought).toEqual([]);
    });
  });

  test("write conflicts on children, statuses and the Lease are retried, and no update is lost", async () => {
    const { proxy } = subject;
    await proxy.start();
    const ground = new RuntimeGround(upstream);
    const lease = { leaseName: `conflicts-${subject.label}`, credentials: proxy.credentials() };
    const { runtime } = ground.runtime(namespace, lease);
    const selection = { namespace, labelSelector: `pika.io/run=${subject.label}` };
    const owners = runtime.cache<Data>({ ...selection, resource: CONFIG_MAPS });
    const children = runtime.cache({ ...selection, resource: SERVICES });
    /** Gives each owner ConfigMap a child Service, and copies the owner's `data.at` into the Service's annotation and status. */
    const reconcile = async (key: string): Promise<ReconcileResult> => {
      const owner = owners.byKey(key);
      if (!owner) return {};
      const { name = "", uid = "", labels = {} } = owner.metadata;
      const message = owner.data?.at ?? "nothing yet";
      const metadata = { namespace, name, labels, annotations: { "pika.io/said": message } };
      const intent = { metadata, spec: { clusterIP: "None", ports: [{ port: 1 }] } } as KubeObject;
      const about = { owner: { apiVersion: "v1", kind: "ConfigMap", name, uid }, resource: SERVICES, store: children };
      const applied = await runtime.children.apply(intent, about);
      if (!("object" in applied)) return { requeueAfterMs: 100 };
      const conditions = [{ type: "Ready", status: "True", reason: "Fine", message }] as const;
      const status = { loadBalancer: {}, conditions };
      const reported = await runtime.status.write(applied.object, status, { resource: SERVICES, store: children });
      return "retryAfterMs" in reported ? { requeueAfterMs: reported.retryAfterMs } : {};
    };
    const has = (key: string) => owners.byKey(key) !== undefined;
    const deps = { reconciler: { reconcile }, keys: () => owners.keys(), has };
    const controller = runtime.control({ name: "conflicts", concurrency: 2, resyncMs: 1e9 }, deps);
    owners.onChange(({ key }) => controller.add(key, "change"));
    const counts = new Map<string, number>();
    const conflicts = new Map<string, number>();
    proxy.fault = ({ method, path }) => {
      const what = path.includes("/leases/") ? `${method} Lease` : path.endsWith("/status") ? "status" : "child";
      if (method !== "PATCH" && what !== "PUT Lease" && what !== "GET Lease") return undefined;
      const count = (counts.get(what) ?? 0) + 1;
      counts.set(what, count);
      // Refuse two of every three writes to children and statuses, and every second write to the Lease.
      const isRefused = what !== "GET Lease" && (what === "PUT Lease" ? count % 2 === 1 : count % 3 !== 0);
      if (!isRefused) return undefined;
      conflicts.set(what, (conflicts.get(what) ?? 0) + 1);
      return { status: 409, body: JSON.stringify(conflict) };
    };
    try {
      await runtime.start();
      await waitFor(() => runtime.isLeading);
      for (const name of ["a", "b", "c"]) await subject.create(name);
      for (const name of ["a", "b", "a", "c"]) await subject.change(name);
      const list = async (resource: Resource) => {
        const { labelSelector } = selection;
        const { items } = await api.client.listPage(resource, { namespace, parameters: { labelSelector } });
        return items as Data[];
      };
      const isSaid = async () => {
        const said = await list(SERVICES);
        const saidOf = (name = "") => said.find(({ metadata }) => metadata.name === name)?.status?.conditions?.[0];
        return (await list(CONFIG_MAPS)).every(({ metadata, data }) => {
          return data?.at !== undefined && saidOf(metadata.name)?.message === data.at;
        });
      };
      await waitFor(isSaid, { timeoutMs: 30_000, what: "each child to say what its owner has" });
      await waitFor(() => (conflicts.get("PUT Lease") ?? 0) >= 2, { timeoutMs: 30_000, what: "refused renewals" });
      expect(runtime.isLeading).toBe(true);
      const held = await api.client.get<Lease>(LEASES, { namespace, name: lease.leaseName });
      expect(held?.spec?.leaseTransitions ?? 0).toBe(0);
      expect(conflicts.get("child")).toBeGreaterThan(2);
      expect(conflicts.get("status")).toBeGreaterThan(2);
      // The three owners go through at most seven states, and each write takes three attempts.
      // The Lease is reread once per conflict.
      expect(counts.get("child")).toBeLessThanOrEqual(21);
      expect(counts.get("status")).toBeLessThanOrEqual(21);
      expect(counts.get("GET Lease")).toBeLessThanOrEqual((conflicts.get("PUT Lease") ?? 0) + 1);
    } finally {
      await ground.stop();
    }
  }, 90_000);

  test.runIf(canStreamLists)(
    "a streamed list that breaks halfway removes nothing from the cache, and the next list completes",
    async () => {
      subject.proxy.canStreamLists = true;
      const made: KubeObject[] = [];
      for (let i = 0; i < 6; i++) made.push(await subject.create(`listed${i}`));
      await subject.start();
      await subject.converge();
      expect(subject.streamCount).toBe(1);
      const removed: string[] = [];
      subject.store.onChange(({ kind, key }) => kind === "deleted" && removed.push(key));
      let isBroken = false;
      let left = 2;
      subject.proxy.relay = (line, send) => {
        if (isBroken || left-- > 0) return send(line);
        isBroken = true;
        subject.proxy.breakWatches();
      };
      // The 410 event makes the reflector list again. The relay then breaks that streamed list after two objects.
      subject.proxy.say({ type: "ERROR", object: expired });
      await waitFor(() => isBroken);
      expect(removed).toEqual([]);
      await subject.remove(made[0] as KubeObject);
      await subject.converge();
      expect(removed).toEqual([`${namespace}/${made[0]?.metadata.name}`]);
      expect(subject.proxy.count("list")).toBe(0);
    },
  );

  test("a rotated token is reloaded after at most two 401 responses", async () => {
    const tokens = ["old", "new"];
    let wanted = "old";
    let refusals = 0;
    subject.proxy.fault = ({ token }) => {
      if (token === wanted) return undefined;
      refusals++;
      return { status: 401 };
    };
    const headers = () => ({ authorization: tokens[0] ?? "" });
    await subject.start({ credentials: subject.proxy.credentials(headers, () => void tokens.shift()) });
    await subject.watching();
    wanted = "new";
    subject.proxy.breakWatches();
    await subject.edit(2);
    await subject.converge();
    expect(refusals).toBeLessThan(3);
  });

  test.each([false, true])(
    "a 100 MB list is kept in memory once and is never buffered whole (streamed: %s)",
    async (isStreamed) => {
      const total = 2000;
      const object = (i: number) => ({
        metadata: { namespace, name: `big-${i}`, uid: `u${i}`, resourceVersion: "5" },
        data: { text: `${i}`.padEnd(50_000, "x") },
      });
      const page = (from: number, limit: number) => {
        const items = Array.from({ length: Math.min(limit, total - from) }, (_, i) => object(from + i));
        const next = from + limit < total ? String(from + limit) : "";
        return JSON.stringify({ metadata: { resourceVersion: "5", continue: next }, items });
      };
      const events = function* () {
        for (let i = 0; i < total; i++) yield `${JSON.stringify({ type: "ADDED", object: object(i) })}\n`;
        const metadata = { resourceVersion: "5", annotations: { "k8s.io/initial-events-end": "true" } };
        yield `${JSON.stringify({ type: "BOOKMARK", object: { metadata } })}\n`;
      };
      subject.proxy.canStreamLists = isStreamed;
      subject.proxy.fault = ({ kind, query }) => {
        if (query.has("sendInitialEvents")) return { status: 200, body: events() };
        if (kind === "watch") return "hang";
        const limit = Number(query.get("limit") ?? total);
        return kind === "list" ? { status: 200, body: page(Number(query.get("continue") ?? 0), limit) } : undefined;
      };
      // The previous test's objects can be garbage-collected only after its last timers have fired.
      await waitFor(() => heldBytes() < heldAtFirst + 20e6, { timeoutMs: 40_000, what: "memory to be free" });
      const before = heldBytes();
      let most = 0;
      subject.store.onChange(() => {
        if (subject.store.count % 100 === 0) most = Math.max(most, heldBytes() - before);
      });
      await subject.start({ pageSize: 100, haste: 5 });
      await waitFor(() => subject.store.hasSynced);
      expect(subject.store.count).toBe(total);
      expect(subject.proxy.count("list")).toBe(isStreamed ? 0 : total / 100);
      expect(subject.listCount).toBe(1);
      // The objects' texts take 100 MB. The proxy runs in this process too, and each copy of its current page takes 5 MB.
      expect(most).toBeGreaterThan(90e6);
      expect(most).toBeLessThan(150e6);
    },
  );
});

describe.runIf(hasOwnControlPlane("an API server that compacts every second"))(
  "an API server that compacts every second",
  () => {
    const plane = new ControlPlane({ apiServerFlags: ["--etcd-compaction-interval=1s", "--watch-cache=false"] });
    let api: ApiClient;
    let subject: FaultSubject;
    beforeAll(() => plane.start(), 90_000);
    afterAll(async () => {
      await subject?.stop();
      api?.close();
      await plane.stop();
    });

    test("a watch that was disconnected during a compaction relists once and misses nothing", async () => {
      api = connectApi(plane.kubeconfig);
      const upstream = new KubeconfigCredentials({ file: plane.kubeconfig, context: "" });
      subject = new FaultSubject(await new RuntimeGround(upstream).namespace(api.client), api.client, upstream);
      await subject.start();
      await subject.watching();
      const gone = await subject.create("gone");
      await subject.converge();
      const lists = subject.listCount;
      let isCut = true;
      subject.proxy.fault = ({ kind }) => (isCut && kind === "watch" ? "reset" : undefined);
      subject.proxy.breakWatches();
      await subject.remove(gone);
      await subject.edit(2);
      const since = { watch: "true", resourceVersion: gone.metadata.resourceVersion ?? "" };
      await waitFor(async () => {
        // Write something, so that etcd has new revisions to compact.
        await subject.remove(await subject.create("written"));
        const events = await api.client.watch(CONFIG_MAPS, { parameters: since });
        try {
          await events[Symbol.asyncIterator]().next();
          return false;
        } catch (error) {
          return statusOf(error) === 410;
        } finally {
          events.close();
        }
      });
      isCut = false;
      await subject.converge();
      expect(subject.listCount).toBe(lists + 1);
    });
  },
);
