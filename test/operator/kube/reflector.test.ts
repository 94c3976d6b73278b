import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { ApiError } from "../../../operator/kube/api-error.ts";
import { ObjectStore } from "../../../operator/kube/object-store.ts";
import { Reflector, SILENCE_MS, STREAM_LIST_SILENCE_MS } from "../../../operator/kube/reflector.ts";
import { ReflectorMetrics } from "../../../operator/kube/reflector-metrics.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryObjects } from "../../support/operator/memory-objects.ts";

let server: MemoryObjects;
let store: ObjectStore;
let clock: VirtualClock;
let reflector: Reflector;
let metrics: Metrics;

beforeEach(() => {
  server = new MemoryObjects();
  store = new ObjectStore();
  clock = new VirtualClock();
  metrics = new Metrics();
  reflector = new Reflector(
    { name: "things", pageSize: 2 },
    {
      source: server,
      store,
      clock,
      random: () => 0.5,
      logger: silentLogger,
      metrics: new ReflectorMetrics(metrics),
    },
  );
});
afterEach(() => reflector.stop());

const names = () => [...store.keys()].sort().map((key) => key.slice(3));
const advance = (ms: number) => clock.advanceAsync(ms);

async function startSynced(): Promise<void> {
  await reflector.start();
  await advance(0);
  expect(store.hasSynced).toBe(true);
}

describe("at the start", () => {
  test("the reflector gets the initial list and all later events from one streaming request", async () => {
    server.put("a");
    await startSynced();
    server.put("b");
    server.remove("a");
    await advance(0);
    expect(names()).toEqual(["b"]);
    expect(server.calls).toEqual(["stream"]);
  });

  test("the reflector falls back to a paged list if the server cannot stream lists", async () => {
    server.canStream = false;
    for (const name of ["a", "b", "c", "d", "e"]) server.put(name);
    await startSynced();
    expect(names()).toEqual(["a", "b", "c", "d", "e"]);
    expect(server.calls).toEqual(["stream", "list", "page", "page", "watch 105"]);
  });

  test("the reflector falls back to pages if the stream returns an error, as it does with an old etcd", async () => {
    server.isMute = true;
    server.put("a");
    await reflector.start();
    await advance(0);
    server.openWatch?.give(
      new ApiError("storage feature RequestWatchProgress", { status: 500, reason: "InternalError" }),
    );
    await advance(1000);
    expect(names()).toEqual(["a"]);
    expect(server.calls.slice(0, 2)).toEqual(["stream", "list"]);
  });

  test("the reflector falls back to a paged list if a streamed list goes silent before it completes", async () => {
    server.isMute = true;
    server.put("a");
    await reflector.start();
    await advance(STREAM_LIST_SILENCE_MS);
    expect(names()).toEqual(["a"]);
    expect(server.calls).toEqual(["stream", "list", "watch 101"]);
    expect(server.watches[0]?.isClosed).toBe(true);
  });

  test("the reflector retries a refused list, and exposes the last error", async () => {
    for (let i = 0; i < 3; i++) server.failures.push(new ApiError("no rights", { status: 403, reason: "Forbidden" }));
    await reflector.start();
    await advance(0);
    expect(reflector.lastError).toBe("no rights");
    await advance(20_000);
    expect(store.hasSynced).toBe(true);
    expect(reflector.lastError).toBeUndefined();
  });
});

test("the cache of an optional kind counts as settled while its CRD is missing, and syncs once the CRD is installed", async () => {
  const deps = { source: server, store, clock, random: () => 0.5, logger: silentLogger };
  reflector = new Reflector(
    { name: "things", isOptional: true },
    { ...deps, metrics: new ReflectorMetrics(new Metrics()) },
  );
  const answer = (status: number) =>
    server.failures.splice(0, 1000, ...Array(100).fill(new ApiError("no", { status, reason: "" })));
  const state = () => [store.isSettled, store.isUndefined, store.forbidden, store.hasSynced];
  server.put("a");
  answer(404);
  await reflector.start();
  await advance(0);
  expect(state()).toEqual([false, false, undefined, false]);
  await advance(10_000);
  expect(state()).toEqual([true, true, undefined, false]);
  answer(403);
  await advance(120_000);
  expect(state()).toEqual([true, false, "no", false]);
  answer(404);
  await advance(120_000);
  expect(state()).toEqual([true, true, undefined, false]);
  server.failures.length = 0;
  await advance(30_000);
  expect(state()).toEqual([true, false, undefined, true]);
  expect(names()).toEqual(["a"]);
});

test("a kind without a CRD is polled twice a minute until it appears, and the error mentions the CRD", async () => {
  const unknown = new ApiError("404", { status: 404, reason: "NotFound" });
  for (let i = 0; i < 1000; i++) server.failures.push(unknown);
  await reflector.start();
  await advance(10 * 60_000);
  const before = server.calls.length;
  await advance(10 * 60_000);
  expect(server.calls.length - before).toBeGreaterThan(18);
  expect(server.calls.length - before).toBeLessThan(45);
  expect([store.isSettled, reflector.lastError]).toEqual([false, "404; is its CustomResourceDefinition installed?"]);
  server.failures.length = 0;
  await advance(30_000);
  expect(store.hasSynced).toBe(true);
});

describe("a reflector without permission", () => {
  const refuse = (count: number) => {
    for (let i = 0; i < count; i++) {
      server.failures.push(new ApiError("no rights", { status: 403, reason: "Forbidden" }));
    }
  };
  const isForbidden = async () =>
    (await metrics.text()).includes('pika_operator_cache_is_forbidden{resource="things",watched_namespace=""} 1');

  test("marks the cache as forbidden after several refusals, and recovers once it is permitted", async () => {
    server.put("a");
    refuse(10);
    await reflector.start();
    await advance(0);
    expect(store.isSettled).toBe(false);
    await advance(60_000);
    expect([store.isSettled, store.hasSynced, store.forbidden]).toEqual([true, false, "no rights"]);
    expect(await isForbidden()).toBe(true);
    await advance(5 * 60_000);
    expect([store.hasSynced, store.forbidden]).toEqual([true, undefined]);
    expect(names()).toEqual(["a"]);
    expect(await isForbidden()).toBe(false);
  });

  test("retries about twice a minute in steady state", async () => {
    refuse(1000);
    await reflector.start();
    await advance(10 * 60_000);
    const before = server.calls.length;
    await advance(10 * 60_000);
    expect(server.calls.length - before).toBeGreaterThan(18);
    expect(server.calls.length - before).toBeLessThan(45);
  });

  test("keeps its objects but marks the cache as forbidden if the permission is revoked during a watch", async () => {
    server.put("a");
    await startSynced();
    refuse(5);
    server.openWatch?.close();
    await advance(8000);
    server.put("b");
    await advance(0);
    expect([names(), store.forbidden]).toEqual([["a"], "no rights"]);
    await advance(60_000);
    expect([names(), store.forbidden]).toEqual([["a", "b"], undefined]);
    expect(server.calls.filter((call) => call === "stream" || call === "list")).toEqual(["stream"]);
  });

  test("does not report brief refusals, such as those of a starting API server", async () => {
    await startSynced();
    refuse(2);
    server.openWatch?.close();
    await advance(30_000);
    expect(store.forbidden).toBeUndefined();
    expect(await isForbidden()).toBe(false);
    expect(server.failures).toEqual([]);
  });
});

describe("a watch", () => {
  test("that ends is reopened from its last resourceVersion, without a relist", async () => {
    await startSynced();
    server.put("a");
    await advance(2000);
    server.openWatch?.close();
    await advance(0);
    server.put("b");
    await advance(0);
    expect(names()).toEqual(["a", "b"]);
    expect(server.calls).toEqual(["stream", "watch 101"]);
  });

  test("that breaks is resumed without missing an event", async () => {
    await startSynced();
    const watch = server.openWatch;
    watch?.give(new Error("reset"));
    if (watch) watch.isClosed = true;
    server.put("a");
    await advance(2000);
    expect(names()).toEqual(["a"]);
    expect(server.calls).toEqual(["stream", "watch 100"]);
  });

  test("resumes from a bookmark, so that a compaction during an idle period causes no relist", async () => {
    await startSynced();
    server.version = 500;
    server.openWatch?.give(server.bookmark());
    await advance(2000);
    server.compact();
    server.openWatch?.close();
    await advance(0);
    expect(server.calls).toEqual(["stream", "watch 500"]);
  });

  test("relists after an HTTP 410, and reports the objects that were deleted in the meantime", async () => {
    server.put("a");
    await startSynced();
    const deleted: string[] = [];
    store.onChange(({ kind, key }) => kind === "deleted" && deleted.push(key));
    server.isMute = true;
    server.remove("a");
    server.put("b");
    server.compact();
    server.isMute = false;
    server.openWatch?.close();
    await advance(5000);
    expect(names()).toEqual(["b"]);
    expect(deleted).toEqual(["ns/a"]);
    expect(server.calls).toEqual(["stream", "watch 101", "stream"]);
  });

  test("relists after a 410 event in the stream", async () => {
    await startSynced();
    const watch = server.openWatch;
    watch?.give(new ApiError("too old", { status: 410, reason: "Expired" }));
    if (watch) watch.isClosed = true;
    await advance(5000);
    expect(server.calls).toEqual(["stream", "stream"]);
  });

  test("is reopened after SILENCE_MS without any event", async () => {
    await startSynced();
    server.isMute = true;
    server.put("a");
    await advance(SILENCE_MS - 1);
    expect(server.calls).toEqual(["stream"]);
    server.isMute = false;
    await advance(1000);
    expect(names()).toEqual(["a"]);
    expect(server.calls).toEqual(["stream", "watch 100"]);
    expect(server.watches[0]?.isClosed).toBe(true);
    // A failure of this plain watch says nothing about the server's support for streamed lists, so the relist streams again.
    server.openWatch?.give(new ApiError("too old", { status: 410, reason: "Expired" }));
    await advance(5000);
    expect(server.calls.at(-1)).toBe("stream");
  });

  test("stays open while bookmarks arrive", async () => {
    await startSynced();
    for (let i = 0; i < 10; i++) {
      server.openWatch?.give(server.bookmark());
      await advance(60_000);
    }
    expect(server.calls).toEqual(["stream"]);
  });
});

test("a server that always answers 410 Gone does not cause a relist storm", async () => {
  await startSynced();
  for (let i = 0; i < 200; i++) server.failures.push(new ApiError("too old", { status: 410, reason: "Expired" }));
  server.openWatch?.close();
  await advance(10 * 60_000);
  const lists = server.calls.filter((call) => call === "stream" || call === "list").length;
  expect(lists).toBeGreaterThan(5);
  expect(lists).toBeLessThan(25);
});

test("the reflector retries about twice a minute through an outage of hours, and then recovers", async () => {
  await startSynced();
  for (let i = 0; i < 10_000; i++) server.failures.push(new Error("refused"));
  server.openWatch?.close();
  await advance(3 * 3_600_000);
  expect(server.calls.length).toBeLessThan(600);
  server.failures.length = 0;
  server.put("a");
  await advance(30_000);
  expect(names()).toEqual(["a"]);
});

test("a stale list from a lagging server is refused, and removes no object", async () => {
  server.canStream = false;
  server.put("a");
  await startSynced();
  const truth = new Map(server.objects);
  server.objects.clear();
  server.version = 90;
  server.openWatch?.give(new ApiError("too old", { status: 410, reason: "Expired" }));
  await advance(2000);
  expect(names()).toEqual(["a"]);
  expect(reflector.lastError).toMatch(/older than the cache, which is at 101/);
  for (const [key, one] of truth) server.objects.set(key, one);
  server.version = 110;
  await advance(60_000);
  expect(names()).toEqual(["a"]);
  expect(reflector.lastError).toBeUndefined();
});

test("if the API server is restored from a backup, the reflector eventually accepts its older objects and resourceVersion", async () => {
  server.put("a");
  await startSynced();
  server.objects.clear();
  server.version = 50;
  server.put("old");
  server.compact();
  server.openWatch?.give(new ApiError("too old", { status: 410, reason: "Expired" }));
  await advance(10 * 60_000);
  expect(names()).toEqual(["old"]);
  server.put("new");
  await advance(0);
  expect(names()).toEqual(["new", "old"]);
});

test("the reflector's metrics count its lists, watches and cached objects", async () => {
  server.put("a");
  await startSynced();
  server.put("b");
  await advance(0);
  const text = await metrics.text();
  expect(text).toContain('pika_operator_cache_lists_total{resource="things"} 1');
  expect(text).toContain('pika_operator_cache_watches_total{resource="things"} 1');
  expect(text).toContain('pika_operator_cache_objects{resource="things",watched_namespace=""} 2');
});

test("caches of one resource in two namespaces have separate metrics", async () => {
  metrics = new Metrics();
  const counts = new ReflectorMetrics(metrics);
  counts.holds({ resource: "things", namespace: "a" }, 3);
  counts.holds({ resource: "things", namespace: "b" }, 4);
  const text = await metrics.text();
  expect(text).toContain('pika_operator_cache_objects{resource="things",watched_namespace="a"} 3');
  expect(text).toContain('pika_operator_cache_objects{resource="things",watched_namespace="b"} 4');
});

test("the reflector stops at once during a backoff or an idle watch, and can be restarted", async () => {
  await startSynced();
  await reflector.stop();
  expect(server.watches[0]?.isClosed).toBe(true);
  server.put("a");
  await reflector.start();
  await advance(0);
  expect(names()).toEqual(["a"]);
  server.failures.push(new Error("refused"), new Error("refused"));
  server.openWatch?.close();
  await advance(0);
  await reflector.stop();
  expect(clock.pendingCount).toBe(0);
});
