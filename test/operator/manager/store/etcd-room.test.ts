/** Tests a real etcd that has exhausted its tiny storage quota. */

import { randomBytes } from "node:crypto";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { EtcdMembers } from "../../../../operator/manager/store/etcd-members.ts";
import { EtcdMetadataStore } from "../../../../operator/manager/store/etcd-store.ts";
import { askEtcd, hasEtcd } from "../../../support/managers/etcd.ts";
import { EtcdMembersGround } from "../../../support/managers/etcd-members.ts";
import { waitFor } from "../../../support/wait-for.ts";

const clock = new SystemClock();
const QUOTA_BYTES = 4 * 2 ** 20;

describe.runIf(hasEtcd())("an etcd that has used up its quota", () => {
  let ground: EtcdMembersGround;
  let store: EtcdMetadataStore;
  let members: EtcdMembers;
  beforeEach(async () => {
    ground = await EtcdMembersGround.make(3, { "quota-backend-bytes": QUOTA_BYTES });
    await ground.bootstrap();
    const { endpoints } = ground;
    store = new EtcdMetadataStore({ endpoints }, clock);
    members = new EtcdMembers({ endpoints, credentials: {}, timeoutMs: 2000 }, clock);
  }, 60_000);
  afterEach(async () => {
    await store?.close();
    await ground?.stop();
  });

  const put = (key: string) =>
    store.commit({ compares: [], writes: [{ kind: "put", key, value: randomBytes(200_000) }] });

  /** Writes until etcd refuses a write, and returns that error. */
  async function fill(nextKey: (i: number) => string): Promise<unknown> {
    for (let i = 0; i < 200; i++) {
      try {
        await put(nextKey(i));
      } catch (error) {
        return error;
      }
    }
    return undefined;
  }

  test("accepts writes again after its history is compacted, even with one member down", async () => {
    expect(await members.isFull()).toBe(false);
    const refusal = await fill(() => "/same");
    expect(refusal).toMatchObject({ code: "StoreUnavailable", message: expect.stringMatching(/out of space/) });
    expect(await members.isFull()).toBe(true);
    await ground.kill("m-2");
    expect(await members.makeRoom()).toBeLessThan(QUOTA_BYTES / 2);
    expect(await members.isFull()).toBe(false);
    // The first call may still go to the member that is down.
    await waitFor(() => put("/same").then(() => true), { what: "a write to be taken" });
  }, 60_000);

  // Test both kinds of member: m-0 is the first that the client contacts, and m-1 is one of the others.
  test.each([0, 1])(
    "frees space in every member, even one that lags behind: member %i",
    async (late) => {
      await store.close();
      store = new EtcdMetadataStore({ endpoints: ground.endpoints.toSpliced(late, 1) }, clock);
      ground.setPaused(`m-${late}`, true);
      await waitFor(() => put("/same").then(() => true), { timeoutMs: 30_000, what: "the others to have a leader" });
      await fill(() => "/same");
      for (let i = 0; i < 300; i++) await store.commit({ compares: [], writes: [{ kind: "delete", key: "/none" }] });
      const making = members.makeRoom();
      ground.setPaused(`m-${late}`, false);
      await making;
      for (const endpoint of ground.endpoints) {
        // A linearizable read waits until this member has caught up with the others.
        const ask = (path: string, body: unknown) => waitFor(() => askEtcd(endpoint + path, { body }), { what: path });
        await ask("/v3/kv/range", { key: btoa("/none") });
        const { dbSize } = JSON.parse(await ask("/v3/maintenance/status", {}));
        expect(Number(dbSize), endpoint).toBeLessThan(QUOTA_BYTES / 2);
      }
    },
    60_000,
  );

  test("is not fixed by compaction if live keys fill the quota, and recovers once keys are deleted", async () => {
    await fill((i) => `/key/${i}`);
    expect(await members.makeRoom()).toBeGreaterThan(QUOTA_BYTES / 2);
    await fill((i) => `/more/${i}`);
    expect(await members.isFull()).toBe(true);
    const { entries } = await store.list("/key/");
    const writes = entries.map(({ key }) => ({ kind: "delete", key }) as const);
    await store.commit({ compares: [], writes });
    await members.makeRoom();
    await put("/after");
    expect(await members.isFull()).toBe(false);
  }, 60_000);
});
