/** Tests replacing etcd members that have lost their volumes, with a real etcd of three members and a leading manager. */

import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { ManagerClient } from "../../../../operator/manager/api/client.ts";
import { EtcdMembers } from "../../../../operator/manager/store/etcd-members.ts";
import { EtcdMetadataStore } from "../../../../operator/manager/store/etcd-store.ts";
import { hasEtcd } from "../../../support/managers/etcd.ts";
import { EtcdMembersGround } from "../../../support/managers/etcd-members.ts";
import { Playground, SECRET } from "../../../support/managers/managers.ts";
import { waitFor } from "../../../support/wait-for.ts";

const clock = new SystemClock();

describe.runIf(hasEtcd())("members of a real etcd", () => {
  let play: Playground;
  let ground: EtcdMembersGround;
  let url: string;
  let store: EtcdMetadataStore;
  let members: EtcdMembers;
  beforeEach(async () => {
    play = new Playground();
    ground = await EtcdMembersGround.make(3);
    play.defer(() => ground.stop());
    await ground.bootstrap();
    const { endpoints } = ground;
    store = new EtcdMetadataStore({ endpoints, timeoutMs: 1000 }, clock);
    members = new EtcdMembers({ endpoints, credentials: {}, timeoutMs: 1000 }, clock);
    play.defer(() => store.close());
    const { manager } = await play.manager(store, { members });
    await waitFor(() => manager.isLeading);
    url = manager.url;
    ground.isBootstrapped = true;
  }, 60_000);
  afterEach(() => play.stop());

  const connect = () => new ManagerClient({ managers: [url], secret: SECRET, caller: "test" }, clock);

  /** Runs the member's preparation until it succeeds, as Kubernetes reruns a failed init container. */
  async function prepareUntilDone(name: string, signal?: AbortSignal): Promise<void> {
    await waitFor(
      () =>
        ground.prepare(name, connect, signal).then(
          () => true,
          () => false,
        ),
      { timeoutMs: 30_000 },
    );
  }

  test("a member that lost its volume is replaced and resynced, and a repeated request does not replace it again", async () => {
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/kept", value: Buffer.from("x") }] });
    const before = await members.list();
    await ground.lose("m-1");
    await prepareUntilDone("m-1");
    const exchanged = await members.list();
    expect(exchanged).toHaveLength(3);
    const ids = (list: typeof before, isIn: boolean) =>
      list.filter(({ peerUrls }) => peerUrls.includes(ground.members[1]?.peerUrl ?? "") === isIn).map(({ id }) => id);
    expect(ids(exchanged, true)).not.toEqual(ids(before, true));
    expect(ids(exchanged, false).toSorted()).toEqual(ids(before, false).toSorted());
    expect(JSON.parse(readFileSync(ground.configFile("m-1"), "utf8"))).toMatchObject({
      "initial-cluster-state": "existing",
    });
    // A repeated request for the same volume, before the new member has started, must keep the same member id.
    await prepareUntilDone("m-1");
    expect(ids(await members.list(), true)).toEqual(ids(exchanged, true));
    ground.start("m-1");
    await ground.allHealthy();
    // The new member has the earlier data, and the cluster survives the loss of another member.
    await ground.kill("m-0");
    await waitFor(async () => (await store.get("/kept"))?.value.toString() === "x");
    // Now that the member has data again, a restart must not replace it.
    ground.start("m-0");
    await ground.allHealthy();
    await ground.kill("m-1");
    await ground.prepare("m-1");
    expect(ids(await waitFor(() => members.list()), true)).toEqual(ids(exchanged, true));
  }, 90_000);

  test("a member that began a new cluster beside retained members joins them once they are adopted", async () => {
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/kept", value: Buffer.from("x") }] });
    await ground.lose("m-0");
    Object.assign(ground, { isBootstrapped: false, token: "new" });
    for (const name of ["m-0", "m-1"]) await ground.prepare(name);
    ground.start("m-0");
    await waitFor(() =>
      readdirSync(join(dirname(ground.configFile("m-0")), "etcd/member/wal")).some((file) => file.endsWith(".wal")),
    );
    await ground.kill("m-0");

    Object.assign(ground, { isBootstrapped: true, token: "test" });
    // `prepare` fails if a member asks to be replaced.
    for (const name of ["m-1", "m-2"]) await ground.prepare(name);
    await prepareUntilDone("m-0");
    ground.start("m-0");
    await ground.allHealthy();
    await ground.kill("m-1");
    await waitFor(async () => (await store.get("/kept"))?.value.toString() === "x");
  }, 90_000);

  test("a request to replace a member is refused if the member is running, or has already rejoined with the given volume", async () => {
    const client = connect();
    const peerUrl = ground.members[0]?.peerUrl ?? "";
    const volumeId = "0".repeat(32);
    await expect(client.replaceMember("m-0", { peerUrl, volumeId })).rejects.toMatchObject({ code: "MemberRefused" });
    await ground.lose("m-2");
    await prepareUntilDone("m-2");
    ground.start("m-2");
    await ground.allHealthy();
    const known = JSON.parse((await store.get("/pika/test/demo/members/m-2"))?.value.toString() ?? "{}");
    const late = { peerUrl: ground.members[2]?.peerUrl ?? "", volumeId: known.volumeId };
    await expect(client.replaceMember("m-2", late)).rejects.toMatchObject({ code: "MemberRefused" });
    client.close();
    expect(await members.list()).toHaveLength(3);
  }, 90_000);

  test("if two of three members lose their volumes, each fails once with VolumeLost and then waits instead of starting", async () => {
    await ground.lose("m-0");
    await ground.lose("m-1");
    const end = new AbortController();
    for (const name of ["m-0", "m-1"]) {
      await expect(ground.prepare(name, connect)).rejects.toMatchObject({ code: "VolumeLost" });
      expect(ground.report(name)).toMatchObject({
        code: "VolumeLost",
        message: expect.stringMatching(/is empty though/),
      });
    }
    let asked = 0;
    const counting = () => {
      const client = connect();
      const replaceMember: typeof client.replaceMember = (...call) => {
        asked++;
        return client.replaceMember(...call);
      };
      return { replaceMember, close: () => client.close() };
    };
    const waits = ground.prepare("m-0", counting, end.signal);
    waits.catch(() => undefined);
    await waitFor(() => asked >= 3, { timeoutMs: 30_000 });
    end.abort(new Error("ended"));
    await expect(waits).rejects.toThrow("ended");
    expect(() => readFileSync(ground.configFile("m-0"))).toThrow(/ENOENT/);
  }, 90_000);

  test("etcd serves reads and lease renewals with one member killed, and keeps its data when two members are killed and restarted", async () => {
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/kept", value: Buffer.from("x") }] });
    const lease = await store.grantLease(60_000);
    await ground.kill("m-0");
    // Retry the first read, because the remaining members may have to elect a leader first.
    await waitFor(() => store.get("/kept"));
    for (let i = 0; i < 50; i++) {
      await lease.keepAlive();
      await store.get("/kept");
    }
    await ground.kill("m-1");
    for (const name of ["m-0", "m-1"]) {
      await ground.prepare(name);
      ground.start(name);
    }
    await ground.allHealthy();
    expect((await store.get("/kept"))?.value.toString()).toBe("x");
  }, 60_000);
});
