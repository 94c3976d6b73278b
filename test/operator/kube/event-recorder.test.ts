import { beforeEach, expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { type EventInput, EventRecorder } from "../../../operator/kube/event-recorder.ts";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../support/operator/memory-api.ts";

const resource = { group: "pika.io", version: "v1alpha1", plural: "things", kind: "Thing", isNamespaced: true };
const eventInput = (message: string): EventInput => ({
  resource,
  object: { metadata: { namespace: "ns", name: "a", uid: "u", resourceVersion: "5" } },
  type: "Warning",
  reason: "DrainBlocked",
  action: "ScaleIn",
  message,
});

let api: MemoryApi;
let clock: VirtualClock;
let recorder: EventRecorder;

beforeEach(() => {
  api = new MemoryApi();
  clock = new VirtualClock(Date.UTC(2026, 0, 1));
  const prng = new Prng(1);
  const deps = { client: new KubeClient(api), clock, random: () => prng.nextFloat(), logger: silentLogger };
  recorder = new EventRecorder({ controller: "pika.io/operator", instance: "pod-1" }, deps);
});

test("a recorded Event has the given type, reason, action, message and involved object", async () => {
  recorder.record(eventInput("node 3 holds slots"));
  await recorder.flush();
  const [path] = [...api.objects.keys()];
  expect(path).toMatch(/^\/api\/v1\/namespaces\/ns\/events\/a\.[0-9a-f]{13}$/);
  expect(api.objects.get(path ?? "")).toMatchObject({
    eventTime: "2026-01-01T00:00:00.000000Z",
    reportingComponent: "pika.io/operator",
    type: "Warning",
    reason: "DrainBlocked",
    action: "ScaleIn",
    message: "node 3 holds slots",
    involvedObject: { apiVersion: "pika.io/v1alpha1", kind: "Thing", namespace: "ns", name: "a", uid: "u" },
  });
});

test("an event has the legacy timestamp and count fields, which kubectl describe, Lens and k9s use to sort events", async () => {
  clock.advance(1500);
  recorder.record(eventInput("x"));
  await recorder.flush();
  const [event] = [...api.objects.values()];
  const time = "2026-01-01T00:00:01Z";
  const source = { component: "pika.io/operator" };
  expect(event).toMatchObject({ firstTimestamp: time, lastTimestamp: time, count: 1, source });
  clock.advance(60_000);
  recorder.record(eventInput("x"));
  await recorder.flush();
  const [later] = [...api.objects.values()];
  expect(later).toMatchObject({ firstTimestamp: time, lastTimestamp: "2026-01-01T00:01:01Z", count: 2 });
});

test("the names of events from the same second sort in the order of recording", async () => {
  const words = Array.from({ length: 20 }, (_, i) => `event ${i}`);
  for (const word of words) recorder.record(eventInput(word));
  await recorder.flush();
  const sorted = [...api.objects].toSorted(([a], [b]) => (a < b ? -1 : 1));
  expect(sorted.map(([, event]) => event.message)).toEqual(words);
});

test("repeats of an event update the `series` of one Event object instead of creating new objects", async () => {
  recorder.record(eventInput("x"));
  await recorder.flush();
  for (let i = 0; i < 10; i++) {
    clock.advance(10_000);
    recorder.record(eventInput("x"));
  }
  await recorder.flush();
  expect(api.objects.size).toBe(1);
  expect([...api.objects.values()][0]).toMatchObject({ series: { count: 7 } });
});

test("if an Event object was deleted, a repeat of that event creates a new Event object", async () => {
  recorder.record(eventInput("x"));
  await recorder.flush();
  api.objects.clear();
  clock.advance(60_000);
  recorder.record(eventInput("x"));
  await recorder.flush();
  recorder.record(eventInput("x"));
  await recorder.flush();
  expect(api.objects.size).toBe(1);
});

test("a failed event write is dropped and does not affect later events", async () => {
  let failures = 3;
  api.before = () => {
    if (failures-- > 0) throw new Error("unavailable");
  };
  for (let i = 0; i < 5; i++) recorder.record(eventInput(`x${i}`));
  await recorder.flush();
  expect(api.objects.size).toBe(2);
});

test("an event storm is bounded by the size of the send queue", async () => {
  const gate = Promise.withResolvers<void>();
  api.gate = gate.promise;
  for (let i = 0; i < 5000; i++) {
    const one = eventInput("x");
    recorder.record({ ...one, object: { metadata: { ...one.object.metadata, uid: `u${i}` } } });
  }
  gate.resolve();
  await recorder.flush();
  expect(api.objects.size).toBeLessThanOrEqual(1001);
});

test("an event for a cluster-scoped object is written to the default namespace, with its message cut to 1,024 characters", async () => {
  recorder.record({ ...eventInput("y".repeat(5000)), object: { metadata: { name: "n", uid: "u" } } });
  await recorder.flush();
  const [event] = [...api.objects.values()];
  expect(String(event?.message)).toHaveLength(1024);
  expect(event?.metadata.namespace).toBe("default");
});

test("a flood of events with one reason does not suppress the same object's other events", async () => {
  for (let i = 0; i < 100; i++)
    recorder.record({ ...eventInput(`${i} slots have no leader`), reason: "SlotsWithoutLeader" });
  recorder.record({ ...eventInput("node 3 is back"), reason: "NodeBack" });
  await recorder.flush();
  const reasons = [...api.objects.values()].map((event) => (event as unknown as EventInput).reason);
  expect(reasons.filter((reason) => reason === "NodeBack")).toHaveLength(1);
  expect(reasons).toHaveLength(21);
});
