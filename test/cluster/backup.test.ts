/**
 * Tests disaster recovery on a whole Kubernetes with a real S3 server. A FLUSHALL hits a table during bank transfers, its
 * namespace is deleted, and the table is restored into another namespace. Each test builds on the previous ones.
 * `make test-long PART=kube-backup` runs this file.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { hasCluster } from "../kube/cluster/needs.ts";
import type { ClientPod } from "../kube/stage/client-pod.ts";
import type { Audit, TransferReport } from "../kube/stage/pod-transfers.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { hasS3Server, type S3Server, startS3Server } from "../support/backup/s3-server.ts";
import { freePort } from "../support/free-port.ts";
import { TestCa } from "../support/network/certificates.ts";
import { KubectlPlugin, startCommand } from "../support/operator/kubectl-plugin.ts";
import { PIKA } from "../support/processes/program.ts";
import { readBlock } from "../support/runbook.ts";
import { backup, cluster, LOGIN, PASSWORD, secret, table } from "./bank.ts";

const RECEIPTS_BEFORE_MISTAKE = 1500;

describe.runIf(hasCluster("backup on a whole Kubernetes") && hasS3Server())(
  "a table of bank accounts with a backup",
  () => {
    let s3: S3Server;
    let stage: OwnStage;
    let client: ClientPod;
    let rescue: StageNamespace;
    let archive: object;
    let secrets: object[];

    beforeAll(async () => {
      s3 = await startS3Server();
      stage = await Stage.openInstalled();
      const { url, region } = s3.location("bank");
      archive = {
        url,
        region,
        endpoint: `http://${await stage.cluster.admit(s3.port)}`,
        credentialsSecretRef: { name: "s3" },
      };
      secrets = [secret("s3", s3.env), secret("password", { password: PASSWORD })];
      client = await (await new StageNamespace(stage, "clients").create()).client("main.bank.svc.cluster.local");
      rescue = await new StageNamespace(stage, "rescue").create();
    });
    afterAll(async () => {
      await stage?.stop();
      await s3?.stop();
    });

    const auditOf = (username: string) =>
      client.transfers<Audit>("audit", { host: "main.rescue.svc.cluster.local", username, password: PASSWORD });
    const ledger = (...command: string[]) =>
      client.redis("--no-auth-warning", "--user", "ledger", "--pass", PASSWORD, ...command);

    test("is restored to the second before a FLUSHALL, after its namespace was deleted", async () => {
      const bank = await new StageNamespace(stage, "bank").create();
      await bank.apply(...secrets, cluster({ backup: archive }), table("ledger", { slots: 16, leaders: "Together" }));
      await bank.ready("main", ["ledger"]);
      await bank.wait("the Service", async () => (await ledger("ping")) === "PONG");
      await client.transfers("open", LOGIN);
      await bank.apply(backup("opening"));
      await bank.until("opening", { status: "True" }, "pikabackups");
      await bank.until("main", { type: "BackupHealthy", status: "True" });

      const transfers = client.transfers<TransferReport>("transfer", LOGIN);
      transfers.catch(() => undefined);
      // Replace the archiver's pod under load. The new archiver must continue the restorable time window without a gap.
      await bank.wait("transfers", async () => Number(await ledger("llen", "receipts:0")) > 0);
      await bank.kubectl(["delete", "pod", "-l", "app.kubernetes.io/component=archiver"]);
      await bank.wait(
        "more transfers",
        async () => Number(await ledger("llen", "receipts:0")) > RECEIPTS_BEFORE_MISTAKE,
      );
      const secondMs = Math.floor(Date.now() / 1000) * 1000;
      expect(await ledger("flushall")).toBe("OK");
      const { times } = await transfers;
      // The archive lags by a few seconds. A named backup becomes Ready once the archive has caught up, so wait for one.
      await bank.apply(backup("after-the-mistake"));
      await bank.until("after-the-mistake", { status: "True" }, "pikabackups");
      await bank.end();

      const { ca, cert, key } = await (await TestCa.create("authority")).identity("rescue");
      const time = new Date(secondMs).toISOString();
      await rescue.apply(
        ...secrets,
        secret("certificate", { "ca.crt": ca, "tls.crt": cert, "tls.key": key }),
        cluster({ tls: { mode: "Preferred", secretRef: { name: "certificate" } } }),
        table("ledger", { slots: 4, restore: { ...archive, time } }),
      );
      await rescue.ready("main", ["ledger"]);
      const { surplus, wrongAccounts, counts, hasGaps } = await auditOf("ledger");
      expect({ surplus, wrongAccounts, hasGaps }).toEqual({ surplus: 0, wrongAccounts: [], hasGaps: false });
      for (const [writer, own] of times.entries()) {
        const acknowledged = own.filter(([, acknowledgedMs]) => acknowledgedMs < secondMs).length;
        expect(acknowledged).toBeGreaterThan(0);
        expect(counts[writer]).toBeGreaterThanOrEqual(acknowledged);
        expect(counts[writer]).toBeLessThanOrEqual(own.filter(([sentMs]) => sentMs <= secondMs).length);
      }
      process.stdout.write(
        `restored ${counts.reduce((sum, count) => sum + count)} of ${times.flat().length} transfers, up to ${time}\n`,
      );
    });

    test("is cloned from a named backup after a typo in the backup's name is corrected", async () => {
      const restore = { ...archive, table: "ledger", backup: "openning", scratch: { size: "1Gi" } };
      await rescue.apply(table("clone", { slots: 1, restore }));
      const { message } = await rescue.until(
        "clone",
        { type: "Stalled", status: "True", reason: "RestoreFailed" },
        "pikatables",
      );
      expect(message).toContain("openning");
      await expect(
        client.redis("-h", "main.rescue.svc.cluster.local", "--user", "clone", "--pass", PASSWORD, "get", "account:0"),
      ).resolves.toMatch(/^LOADING /);
      await rescue.apply(table("clone", { slots: 1, restore: { ...restore, backup: "opening" } }));
      await rescue.ready("main", ["clone"]);
      expect(await auditOf("clone")).toEqual({ surplus: 0, wrongAccounts: [], counts: [0, 0, 0, 0], hasGaps: false });
    });

    test("gets a deleted key back from `pika restore --match`, run over kubectl port-forward", async () => {
      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      const login = ["-h", "main.rescue.svc.cluster.local", "--no-auth-warning", "--user", "clone", "--pass", PASSWORD];
      const balance = await client.redis(...login, "getdel", "account:0");
      const port = await freePort();
      const forward = plugin.start(["-n", rescue.name, "port-forward", "service/main", `${port}:6379`]);
      await rescue.wait("the forwarded port", async () => forward.stdout().includes("Forwarding from"));
      const { url, endpoint, region } = s3.location("bank");
      const source = [
        "--url",
        url,
        "--endpoint",
        endpoint,
        "--region",
        region,
        "--table",
        "ledger",
        "--backup",
        "opening",
      ];
      const command = [PIKA, "restore", ...source, "--match", "account:[01]", `redis://clone@127.0.0.1:${port}`];
      const env = { ...process.env, ...s3.env, AWS_EC2_METADATA_DISABLED: "true", PIKA_TARGET_PASSWORD: PASSWORD };
      const { code, stdout, stderr } = await startCommand(command, { env, input: "" }).ended;
      expect(code, stderr).toBe(0);
      expect(stdout).toMatch(/restored 1 key: "account:0"\nkept 1 key/);
      expect(await client.redis(...login, "get", "account:0")).toBe(balance);
    });

    test("gets its keys back after a FLUSHALL from `kubectl pika restore`, under production settings", async () => {
      const place = await new StageNamespace(stage, "production").create();
      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      const ca = await TestCa.create("production");
      const served = await ca.issue("main", {
        names: [`main.${place.name}.svc`, `main.${place.name}.svc.cluster.local`],
      });
      const own = await ca.issue("on-call");
      writeFileSync(join(plugin.directory, "own.pem"), `${own.cert}\n${own.key}`);
      const clientCertificates = { caSecretRef: { name: "certificate", key: "ca.crt" } };
      const tls = { mode: "Required", secretRef: { name: "certificate" }, clientCertificates };
      await place.apply(
        secret("s3", s3.env),
        secret("certificate", { "ca.crt": ca.ca, "tls.crt": served.cert, "tls.key": served.key }),
        secret("on-call", { "tls.crt": own.cert, "tls.key": own.key }),
        cluster({ tls, backup: { ...archive, url: s3.location("production").url } }),
        // The operator generates this table's password.
        table("orders", { slots: 4, passwordSecretRef: undefined }),
      );
      await place.ready("main", ["orders"]);
      const pika = async (line: string, input = "") => {
        const result = await plugin.run(["-n", place.name, ...line.split(" ")], input);
        expect(result, result.stderr).toMatchObject({ code: 0 });
        return result;
      };
      const redis = async (commands: string) =>
        (await pika("cli orders --cert-file own.pem --key-file own.pem", commands)).stdout;
      await pika("backup create first --wait");
      await redis("mset cart:{42}:a old cart:{42}:b old other old\n");
      await redis("flushall\nset cart:{42}:b new\n");
      await pika("backup create second --wait");

      const advised = /kubectl pika restore .*/.exec((await pika("backup history --table orders")).stderr)?.[0] ?? "";
      const time = /--time (\S+)/.exec(advised)?.[1] ?? "";
      const documented = readBlock("restore.md", "kubectl pika restore orders", { "10m ago": time }).trim();
      expect(await plugin.paste(`${documented} --cert-secret on-call`, place.name)).toMatch(
        /restored 1 key: .*\nkept 1 key/,
      );
      expect(await plugin.paste(`${advised} --cert-secret on-call`)).toContain('restored 1 key: "other"');
      expect(await redis("mget cart:{42}:a cart:{42}:b other\n")).toBe("old\nnew\nold\n");
      expect(
        await place.kubectl(["get", "jobs", "-l", "app.kubernetes.io/component=restore", "-o", "name"]),
      ).not.toContain("job");
      await place.end();
    });

    test("has every acknowledged write in its archive if the cluster is suspended or its namespace is deleted under load", async () => {
      const shop = await new StageNamespace(stage, "shop").create();
      const nodes = { replicas: 3, storage: { size: "1Gi" }, config: { cacheBytes: "32Mi" } };
      const own = { ...archive, url: s3.location("shop").url };
      const consistent = { slots: 4, leaders: "Spread", consistency: "Consistent", replicas: 3 };
      await shop.apply(...secrets, cluster({ nodes, backup: own }), table("counts", consistent));
      const placeOf = (namespace: string, name: string) => ({
        host: `main.${namespace}.svc.cluster.local`,
        table: name,
        password: PASSWORD,
      });
      const stopUnderWriters = async (copy: string, stop: () => Promise<unknown>) => {
        await shop.ready("main", ["counts"]);
        await shop.until("main", { type: "BackupHealthy", status: "True" });
        const load = await client.load(copy, { ...placeOf("shop", "counts"), writers: 4, firstWrites: 100 });
        await stop();
        await shop.wait("the nodes to end", async () => (await shop.pods("node")).length === 0 || undefined);
        const report = await load.stop();
        await rescue.apply(table(copy, { slots: 1, deletionPolicy: "Delete", restore: { ...own, table: "counts" } }));
        await rescue.ready("main", [copy]);
        expect(await client.faults(report, placeOf("rescue", copy))).toEqual([]);
        await rescue.kubectl(["delete", "pikatable", copy]);
      };
      await stopUnderWriters("suspended", async () => {
        await shop.edit("main", { suspend: true });
        await shop.until("main", { status: "True", reason: "Suspended" });
      });
      await shop.edit("main", { suspend: false });
      await stopUnderWriters("deleted", () => shop.end());
    });

    test("is archived to a volume, and cloned from the cluster's own backup", async () => {
      const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
      await rescue.apply({
        apiVersion: "v1",
        kind: "PersistentVolumeClaim",
        metadata: { name: "archive" },
        spec: claim,
      });
      await rescue.edit("main", { backup: { url: "file:///pika", volumeClaimName: "archive", tables: ["ledger"] } });
      await rescue.until("main", { type: "BackupHealthy", status: "True" });
      await rescue.apply(table("staging", { slots: 2, restore: { table: "ledger" } }));
      await rescue.ready("main", ["staging"]);
      expect(await auditOf("staging")).toEqual(await auditOf("ledger"));
    });

    test("is restored in place with the commands of restore.md, and keeps its connection Secret", async () => {
      const spec = { slots: 4, connectionSecret: "ledger-app", quota: { maxBytes: "200Mi" } };
      const patch = (change: object) =>
        rescue.kubectl(["patch", "pikatable/ledger", "--type=merge", "-p", JSON.stringify({ spec: change })]);
      const readSecret = () => rescue.kubectl(["get", "secret/ledger-app", "-o", "jsonpath={.metadata.uid} {.data}"]);
      await patch(spec);
      const secretBefore = await rescue.wait("the Secret", readSecret);
      const before = await auditOf("ledger");
      await rescue.apply(backup("intact"));
      await rescue.until("intact", { status: "True" }, "pikabackups");
      expect(await ledger("-h", "main.rescue.svc.cluster.local", "flushall")).toBe("OK");

      await rescue.apply(
        table("ledger-check", { slots: 1, deletionPolicy: "Delete", restore: { table: "ledger", backup: "intact" } }),
      );
      await rescue.ready("main", ["ledger-check"]);
      expect(await auditOf("ledger-check")).toEqual(before);
      await rescue.kubectl(["delete", "pikatable", "ledger-check"]);
      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      await plugin.paste(readBlock("restore.md", "--cascade=orphan", { orders: "ledger" }), rescue.name);
      await rescue.apply(table("ledger", { ...spec, restore: { backup: "intact" } }));
      await rescue.ready("main", ["ledger"]);
      await patch({ restore: null });
      expect(await auditOf("ledger")).toEqual(before);
      expect(await readSecret()).toBe(secretBefore);
      await rescue.until("main", { type: "BackupHealthy", status: "True" });
    });

    test("is restored into a Range table with the split keys that `kubectl pika ranges` proposes", async () => {
      const plugin = new KubectlPlugin(stage.kubeconfig);
      onTestFinished(() => plugin.close());
      const pika = async (line: string) => {
        const result = await plugin.run(["-n", rescue.name, ...line.split(" ")], "");
        expect(result, result.stderr).toMatchObject({ code: 0 });
        return result.stdout;
      };
      await rescue.kubectl(["patch", "pikatable/ledger", "--type=merge", "-p", '{"spec":{"orderedKeys":true}}']);
      await rescue.kubectl(["wait", "pikatable/ledger", "--for=condition=OrderedKeysReady", "--timeout=200s"]);
      const receipts = "receipts:0\nreceipts:1\nreceipts:2\nreceipts:3\n";
      expect(await pika("cli ledger -- keys receipts:*")).toBe(receipts);

      const { spec } = parse(await pika("ranges ledger --count 3 --by keys -o yaml"));
      await pika("backup create before-ranges --wait");
      await rescue.apply(table("ranged", { ...spec, restore: { table: "ledger", backup: "before-ranges" } }));
      await rescue.ready("main", ["ranged"]);
      await rescue.kubectl(["wait", "pikatable/ranged", "--for=condition=OrderedKeysReady", "--timeout=200s"]);
      expect(await auditOf("ranged")).toEqual(await auditOf("ledger"));
      expect(await pika("cli ranged -- keys receipts:*")).toBe(receipts);
      expect(await pika("ranges ranged")).toContain("table ranged: 3 ranges");
    });

    test("keeps its data when all of etcd is lost and rebuilt from the nodes", async () => {
      const before = await auditOf("ledger");
      const { clusterID } = await rescue.status("main");
      await rescue.apply(backup("held"));
      const held = await rescue.until("held", { status: "True" }, "pikabackups");
      await stage.cluster.loseDisks(["rescue/main-etcd-0"]);
      await rescue.until("main", { status: "False", reason: "EtcdQuorumLost" });
      await rescue.kubectl(["annotate", "pikacluster/main", `pika.io/rebuild-metadata=${clusterID}`]);
      await rescue.until("main", { type: "MetadataRebuildAllowed", status: "True" });
      await rescue.kubectl(["delete", "pvc", "-l", "app.kubernetes.io/component=etcd", "--wait=false"]);
      await rescue.kubectl(["delete", "pod", "-l", "app.kubernetes.io/component in (etcd, manager)"]);
      await rescue.ready("main", ["ledger", "clone", "staging", "ranged"]);
      await rescue.kubectl(["annotate", "pikacluster/main", "pika.io/rebuild-metadata-"]);
      await rescue.until("main", { type: "BackupHealthy", status: "True" });
      for (const name of ["ledger", "ranged"]) expect(await auditOf(name)).toEqual(before);
      await rescue.apply(table("again", { slots: 1, restore: { table: "ledger", backup: "held" } }));
      await rescue.ready("main", ["again"]);
      const restored = await rescue.kubectl(["get", "pikatable/again", "-o", "jsonpath={.status.restore.time}"]);
      expect(held.message).toContain(`the moment ${restored} `);
    });
  },
);
