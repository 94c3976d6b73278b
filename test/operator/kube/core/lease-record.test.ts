import { expect, test } from "vitest";
import { type Lease, LeaseRecord, leaseToWrite, microTime } from "../../../../operator/kube/core/lease-record.ts";

const options = { identity: "me", namespace: "ns", name: "lease", durationMs: 15_000 };
const lease = (holderIdentity: string, resourceVersion = "1"): Lease => ({
  metadata: { name: "lease", namespace: "ns", uid: "u", resourceVersion },
  spec: { holderIdentity, leaseDurationSeconds: 15, renewTime: microTime(0), leaseTransitions: 3 },
});

test("a missing Lease is created, a free Lease is taken, and our own is renewed", () => {
  const record = new LeaseRecord("me");
  record.observe(undefined, 0);
  expect(record.step(0)).toBe("create");
  record.observe(lease(""), 0);
  expect(record.step(0)).toBe("take");
  record.observe(lease("me"), 0);
  expect(record.step(0)).toBe("renew");
});

test("another holder's Lease expires once it has stayed unchanged for the lease duration, measured by the local clock", () => {
  const record = new LeaseRecord("me");
  record.observe(lease("other"), 1_000_000);
  record.observe(lease("other"), 1_010_000);
  expect(record.step(1_015_000)).toBe("wait");
  expect(record.step(1_015_001)).toBe("take");
  record.observe(lease("other", "2"), 1_015_001);
  expect(record.step(1_030_001)).toBe("wait");
});

test("if another holder's Lease is deleted, an elector waits for the lease duration before it creates a new one", () => {
  const record = new LeaseRecord("me");
  record.observe(lease("other"), 0);
  record.observe(undefined, 1000);
  expect(record.step(16_000)).toBe("wait");
  expect(record.step(16_001)).toBe("create");
  record.observe(lease("me"), 17_000);
  record.observe(undefined, 18_000);
  expect(record.step(18_000)).toBe("create");
});

test("a recreated Lease counts as changed, even with the same resourceVersion", () => {
  const record = new LeaseRecord("me");
  record.observe(lease("other"), 0);
  const again = lease("other");
  record.observe({ ...again, metadata: { ...again.metadata, uid: "second" } }, 14_000);
  expect(record.step(16_000)).toBe("wait");
});

test("leaseToWrite keeps acquireTime on a renewal, increments leaseTransitions on a takeover, and clears the holder on a release", () => {
  const first = leaseToWrite(undefined, options, { wallMs: 0, isHeld: true });
  expect(first.spec).toEqual({
    holderIdentity: "me",
    leaseDurationSeconds: 15,
    acquireTime: "1970-01-01T00:00:00.000000Z",
    renewTime: "1970-01-01T00:00:00.000000Z",
    leaseTransitions: 0,
  });
  const renewed = leaseToWrite(first, options, { wallMs: 2500, isHeld: true });
  expect(renewed.spec).toMatchObject({
    acquireTime: "1970-01-01T00:00:00.000000Z",
    renewTime: "1970-01-01T00:00:02.500000Z",
    leaseTransitions: 0,
  });
  expect(leaseToWrite(lease("other"), options, { wallMs: 0, isHeld: true })).toMatchObject({
    metadata: { resourceVersion: "1" },
    spec: { leaseTransitions: 4 },
  });
  const released = leaseToWrite(renewed, options, { wallMs: 3000, isHeld: false });
  expect(released.spec).toMatchObject({ holderIdentity: "", leaseDurationSeconds: 1 });
});
