import { randomBytes } from "node:crypto";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { EmbeddedMetadataStore } from "../../../../operator/manager/store/embedded-store.ts";
import { testMetadataStore } from "../../../contract/metadata-store.contract.ts";
import { canMount, SmallDisk } from "../../../support/limits/small-disk.ts";

let directory = "";
let count = 0;
const clock = new SystemClock();

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "pika-metadata-"));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

const freshPath = () => join(directory, String(count++));

testMetadataStore("embedded", () => EmbeddedMetadataStore.open(freshPath(), clock));

describe("the embedded store", () => {
  test("keeps committed keys and drops leased keys when it is reopened", async () => {
    const path = freshPath();
    const store = await EmbeddedMetadataStore.open(path, clock);
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/a", value: Buffer.from("1") }] });
    const lease = await store.grantLease(60_000);
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/b", value: Buffer.from("2"), lease }] });
    const before = await store.get("/a");
    const { revision } = await store.list("/");
    await store.close();
    const again = await EmbeddedMetadataStore.open(path, clock);
    expect(await again.get("/a")).toEqual(before);
    expect(await again.get("/b")).toBeUndefined();
    expect((await again.list("/")).revision).toBeGreaterThan(revision);
    await again.close();
  });

  test("moves its log and its manifest to new files when it opens, so it trusts no earlier sync", async () => {
    const path = freshPath();
    const listAppended = async () => (await readdir(path)).filter((name) => /^(\d+\.log|MANIFEST-\d+)$/.test(name));
    const store = await EmbeddedMetadataStore.open(path, clock);
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/a", value: Buffer.from("1") }] });
    await store.close();
    const before = await listAppended();
    expect(before).toHaveLength(2);
    await (await EmbeddedMetadataStore.open(path, clock)).close();
    expect((await listAppended()).filter((name) => before.includes(name))).toEqual([]);
  });

  test("copies a small value, so that it does not keep a whole slab of Node's buffer pool alive", async () => {
    const store = await EmbeddedMetadataStore.open(freshPath(), clock);
    onTestFinished(() => store.close());
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/a", value: Buffer.from("small") }] });
    const value = (await store.get("/a"))?.value;
    expect([`${value}`, value?.buffer.byteLength]).toEqual(["small", 5]);
  });

  test("cannot be opened twice, and the error says to stop the other process first", async () => {
    const path = freshPath();
    const store = await EmbeddedMetadataStore.open(path, clock);
    await expect(EmbeddedMetadataStore.open(path, clock)).rejects.toMatchObject({
      code: "StoreUnavailable",
      message: expect.stringContaining("stop it first"),
    });
    await store.close();
  });

  test.runIf(canMount())(
    "works again once a full disk has free space, and does not apply the commits that failed meanwhile",
    async () => {
      const disk = new SmallDisk(freshPath(), 8);
      const path = join(disk.path, "metadata");
      const put = (key: string, value: Buffer | string) => ({ kind: "put" as const, key, value: Buffer.from(value) });
      const open = () => EmbeddedMetadataStore.open(path, clock);
      const store = await open();
      onTestFinished(async () => {
        await store.close();
        disk.remove();
      });
      await store.commit({ compares: [], writes: [put("/a", "1")] });
      disk.fillTo(0);
      const large = { compares: [], writes: [put("/a", randomBytes(100_000)), put("/b", "2")] };
      await expect(store.commit(large)).rejects.toMatchObject({ code: "StoreUnavailable" });
      await expect(store.commit(large)).rejects.toMatchObject({ code: "StoreUnavailable" });
      expect([(await store.get("/a"))?.value.toString(), await store.get("/b")]).toEqual(["1", undefined]);
      disk.makeRoom();
      expect((await store.commit({ compares: [], writes: [put("/c", "3")] })).isCommitted).toBe(true);
      await store.close();
      const again = await open();
      const { entries } = await again.list("/");
      expect(entries.map(({ key, value }) => `${key}=${value}`)).toEqual(["/a=1", "/c=3"]);
      await again.close();
    },
  );

  test("calls onLost for a watch that starts at a revision older than the retained history", async () => {
    const store = await EmbeddedMetadataStore.open(freshPath(), clock);
    const { revision } = await store.list("/");
    for (let i = 0; i < 1002; i++) {
      await store.commit({ compares: [], writes: [{ kind: "put", key: "/a", value: Buffer.from(String(i)) }] });
    }
    const lost = Promise.withResolvers<string>();
    store.watch(
      { prefix: "/", afterRevision: revision },
      { onChanges: () => lost.resolve("changes"), onLost: () => lost.resolve("lost") },
    );
    expect(await lost.promise).toBe("lost");
    await store.close();
  });
});
