/**
 * Tests a standby in another namespace, with a real S3 server and under bank transfers. The scenario has crashes on both sides, a
 * planned switchover by the runbook, and then a disaster with a failover back. Each test builds on the previous ones.
 * `make test-long PART=kube-standby` runs this file.
 */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { hasCluster } from "../kube/cluster/needs.ts";
import type { ClientPod } from "../kube/stage/client-pod.ts";
import type { Audit } from "../kube/stage/pod-transfers.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace, type StagePod } from "../kube/stage/stage-namespace.ts";
import { hasS3Server, type S3Server, startS3Server } from "../support/backup/s3-server.ts";
import { KubectlPlugin } from "../support/operator/kubectl-plugin.ts";
import { readBlock } from "../support/runbook.ts";
import { cluster, LOGIN, PASSWORD, secret, table } from "./bank.ts";

/** Table settings with which a write is acknowledged only after the follower has it, so a killed leader loses no write. */
const LEDGER = { minInSyncReplicas: 1 };
const WAIT = "--timeout=200s";

describe.runIf(hasCluster("standbys on a whole Kubernetes") && hasS3Server())(
  "a table of bank accounts with a standby",
  () => {
    let s3: S3Server;
    let stage: OwnStage;
    let client: ClientPod;
    let east: StageNamespace;
    let west: StageNamespace;
    let endpoint: string;
    /** The ids of the transfers that were acknowledged before the planned switch. */
    let beforeSwitch: string[] = [];

    const archiveOf = ({ name }: StageNamespace) => {
      const { url, region } = s3.location(name);
      return { url, region, endpoint, credentialsSecretRef: { name: "s3" } };
    };
    const hostOf = ({ name }: StageNamespace) => `main.${name}.svc.cluster.local`;
    const loginOf = (place: StageNamespace) => ({ host: hostOf(place), ...LOGIN });
    const redis = (host: string, ...command: string[]) =>
      client.redis("-h", host, "--no-auth-warning", "--user", "ledger", "--pass", PASSWORD, ...command);
    const patch = (place: StageNamespace, spec: object) =>
      place.kubectl(["patch", "pikatable/ledger", "--type=merge", "-p", JSON.stringify({ spec })]);
    const until = (place: StageNamespace, type: string, reason: string) =>
      place.until("ledger", { type, status: "True", reason }, "pikatables");
    const read = <T>(verb: "audit" | "receipts", place: StageNamespace) =>
      place.wait(`the ${verb} of ${place.name}`, () => client.transfers<T>(verb, loginOf(place)));

    /** Waits until the table has more than `least` receipts of the first writer, and returns their number. */
    const countReceipts = (place: StageNamespace, least: number): Promise<number> =>
      place.wait(`more than ${least} receipts in ${place.name}`, async () => {
        const reply = await redis(hostOf(place), "llen", "receipts:0");
        if (Number(reply) > least) return Number(reply);
        throw new Error(`LLEN answers ${reply}`);
      });

    /**
     * Waits until the primary has new transfers and the standby has them too.
     * Returns the first writer's receipt count in the standby.
     */
    async function awaitFlow(primary: StageNamespace, standby: StageNamespace): Promise<number> {
      const count = await countReceipts(primary, await countReceipts(primary, 0));
      return await countReceipts(standby, count);
    }

    function findLeader(place: StageNamespace): Promise<StagePod> {
      return place.wait(`the leader in ${place.name}`, async () => {
        for (const pod of await place.pods("node")) {
          if (/^led_replicas:[1-9]/m.test(await redis(pod.status.podIP ?? "", "info", "replication"))) return pod;
        }
        return undefined;
      });
    }

    async function crash(...victims: readonly (readonly [StageNamespace, StagePod])[]): Promise<void> {
      await stage.cluster.crashPods(victims.map(([place, pod]) => `${place.name}/${pod.metadata.name}`));
      for (const [place, pod] of victims) await place.startedAgain(pod);
    }

    /** Checks that the balances match the receipts, and that each acknowledged transfer has exactly one receipt. */
    async function audit(place: StageNamespace, acknowledged: readonly string[]): Promise<Audit> {
      const found = await read<Audit>("audit", place);
      expect(found).toMatchObject({ surplus: 0, wrongAccounts: [] });
      const receipts = await read<string[]>("receipts", place);
      const ids = new Set(receipts);
      expect(acknowledged.length).toBeGreaterThan(0);
      expect({ missing: acknowledged.filter((id) => !ids.has(id)), doubled: receipts.length - ids.size }).toEqual({
        missing: [],
        doubled: 0,
      });
      return found;
    }

    async function timeFirstWrite(place: StageNamespace, promote: () => Promise<unknown>): Promise<void> {
      const startMs = performance.now();
      await promote();
      await place.wait(
        "the first write",
        async () => (await redis(hostOf(place), "set", "primary", place.name)) === "OK",
      );
      const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
      process.stdout.write(`${place.name} took a write ${seconds} s after the first command\n`);
    }

    beforeAll(async () => {
      s3 = await startS3Server();
      stage = await Stage.openInstalled();
      endpoint = `http://${await stage.cluster.admit(s3.port)}`;
      east = await new StageNamespace(stage, "east").create();
      west = await new StageNamespace(stage, "west").create();
      const secrets = [secret("s3", s3.env), secret("password", { password: PASSWORD })];
      // Create the standby before its source has an archive, as a GitOps tool would.
      const primary = table("ledger", { ...LEDGER, slots: 8, leaders: "Together", deletionPolicy: "Delete" });
      await east.apply(...secrets, cluster({ backup: archiveOf(east) }), primary);
      const standby = table("ledger", { ...LEDGER, replicaOf: archiveOf(east) });
      await west.apply(...secrets, cluster({ backup: archiveOf(west) }), standby);
      client = await (await new StageNamespace(stage, "clients").create()).client(hostOf(east));
    });
    afterAll(async () => {
      await stage?.stop();
      await s3?.stop();
    });

    test("a planned switchover loses no acknowledged write, even after crashes of the replicator and of leaders", async () => {
      await east.ready("main", ["ledger"]);
      await east.wait("the accounts", () => client.transfers("open", loginOf(east)));
      const load = client.endure("east", loginOf(east));
      await west.ready("main", ["ledger"]);
      await awaitFlow(east, west);
      expect(await redis(hostOf(west), "set", "primary", "west")).toMatch(/^READONLY /);

      const replicator = await west.wait("the replicator", async () => (await west.pods("replicator"))[0]);
      await crash([west, replicator]);
      await awaitFlow(east, west);
      await crash([east, await findLeader(east)], [west, await findLeader(west)]);
      await awaitFlow(east, west);

      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      const names = { orders: "ledger", "--context east": `-n ${east.name}`, "--context west": `-n ${west.name}` };
      await timeFirstWrite(west, () => plugin.paste(readBlock("standby-promote.md", "--backup switch", names)));
      await west.kubectl(["wait", "pikatable/ledger", "--for=condition=Promoted", WAIT]);
      await until(west, "Promoted", "Promoted");

      beforeSwitch = await load.stop();
      expect(await audit(west, beforeSwitch)).toEqual(await audit(east, beforeSwitch));
      process.stdout.write(`switched with all ${beforeSwitch.length} acknowledged transfers\n`);
      await west.podsGone("app.kubernetes.io/component=replicator");
      await patch(west, { replicaOf: null });
      await west.ready("main", ["ledger"]);
    });

    test("a delayed standby that is promoted to a time before an accidental DEL still has the deleted key", async () => {
      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      const held = (...command: string[]) =>
        client.redis("-h", hostOf(east), "--no-auth-warning", "--user", "held", "--pass", PASSWORD, ...command);
      await east.apply(table("held", { replicaOf: { ...archiveOf(west), table: "ledger" } }));
      await east.ready("main", ["held"]);
      const names = { orders: "held", "--context west": `-n ${east.name}` };
      await plugin.paste(readBlock("standby-promote.md", "delaySeconds", names));
      await east.kubectl(["wait", "pikatable/held", "--for=jsonpath={.status.observedGeneration}=2", WAIT]);
      await redis(hostOf(west), "set", "precious", "kept");
      const time = new Date().toISOString();
      await redis(hostOf(west), "del", "precious");
      await plugin.paste(readBlock("standby-promote.md", "--time ", { ...names, "2026-12-27T09:29:59Z": time }));
      expect(await held("get", "precious")).toBe("kept");
      await plugin.paste(readBlock("migrate.md", "readOnly", { orders: "held", production: east.name }));
      expect(await held("del", "precious")).toMatch(/^READONLY /);
    });

    test("the old primary can become a standby of the new primary, and be promoted again when the new primary is lost", async () => {
      expect(beforeSwitch, "the planned switch has happened").not.toEqual([]);
      const load = client.endure("west", loginOf(west));
      await east.kubectl(["delete", "pikatable", "ledger", WAIT]);
      await east.apply(table("ledger", { ...LEDGER, replicaOf: archiveOf(west) }));
      await east.ready("main", ["ledger"]);
      await until(east, "Replicating", "Following");
      const followed = await awaitFlow(west, east);
      expect(await redis(hostOf(east), "get", "primary")).toBe("west");

      await stage.kubectl(["delete", "namespace", west.name, "--wait=false"]);
      await west.podsGone("pika.io/cluster=main");
      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      let isShort = false;
      await timeFirstWrite(east, async () => {
        const names = { orders: "ledger", "--context west": `-n ${east.name}` };
        const stdout = await plugin.paste(
          `${readBlock("standby-promote.md", "promote orders\n", names)}echo "exit code $?"`,
        );
        // The source was lost while clients were writing, so its slots' archived logs may end at different times.
        isShort = stdout.includes("ends earlier");
        expect(stdout).toContain(`exit code ${isShort ? 3 : 0}\n`);
      });
      await until(east, "Promoted", isShort ? "PromotedWithShortfall" : "Promoted");
      expect(await east.kubectl(["get", "pikatable/ledger", "-o", "jsonpath={.spec.replicaOf.promote}"])).toBe("{}");

      const acknowledged = await load.stop();
      // A disaster may lose the last writes, but none that the standby had already applied.
      const { counts } = await audit(east, beforeSwitch);
      expect(counts[0]).toBeGreaterThanOrEqual(followed);
      const ids = new Set(await read<string[]>("receipts", east));
      const lost = acknowledged.filter((id) => !ids.has(id));
      process.stdout.write(`promoted without ${lost.length} of ${acknowledged.length} acknowledged transfers\n`);
      await east.ready("main", ["ledger"]);
    });
  },
);
