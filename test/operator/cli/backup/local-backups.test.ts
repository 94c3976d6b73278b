import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { issueCa, issueCertificate } from "../../../../node/base/tls/certificate-issuer.ts";
import type { NamedBackup, RestoreStatus } from "../../../../node/meta/api/backup-api.ts";
import type { StatusReply } from "../../../../node/meta/api/manager-api.ts";
import { LocalBackups } from "../../../../operator/cli/backup/local-backups.ts";
import type { ProcessExit } from "../../../../operator/cli/local/exit-reason.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { type ProcessSpec, Supervisor } from "../../../../operator/cli/local/supervisor.ts";
import {
  clusterText,
  namedBackupText,
  planOf,
  secretText,
  tableText,
} from "../../../support/backup/backup-manifests.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const FILES = clusterText("backup: {url: file:///archive}");
const CLONE = tableText("clone", "restore: {table: orders, backup: first}");
const PEM = "-----BEGIN CERTIFICATE-----";

function setUp() {
  const directory = makeFolder();
  const state = new StateDirectory(directory, "demo");
  state.prepare();
  const clock = new VirtualClock();
  const launched: { spec: ProcessSpec; exit: (code: number) => Promise<void> }[] = [];
  const stopped: string[] = [];
  const supervisor = new Supervisor({
    launch: (spec) => {
      const { promise: exited, resolve } = Promise.withResolvers<ProcessExit>();
      const exit = async (code: number) => {
        resolve({ code, signal: null });
        await settle();
      };
      launched.push({ spec, exit });
      return { pid: 1, exited, kill: () => void (stopped.push(spec.name) && exit(0)) };
    },
    clock,
    random: () => 0,
    events: { onStart: () => {}, onExit: () => {}, onFinish: (name, exit) => backups.noteFinish(name, exit) },
  });
  const known = {
    restore: { state: "restoring" } as RestoreStatus,
    backups: [] as NamedBackup[],
    isHeldKnown: false,
    holdCount: 0,
  };
  const backups = new LocalBackups({
    supervisor,
    state,
    clock,
    say: () => {},
    manager: {
      status: async () => ({}) as StatusReply,
      tables: async () => [{ name: "clone", restore: known.restore }],
      backups: async () => known,
      holdBackups: async (held) => {
        known.holdCount++;
        const all = held.map((one): NamedBackup => ({ ...one, isHeld: true, state: "pending", requestedMs: 0 }));
        return Object.assign(known, { backups: all, isHeldKnown: true });
      },
    },
  });
  return { backups, supervisor, state, clock, launched, stopped, known };
}

test("the archiver restarts only when its settings, credentials or CA change, and stops without spec.backup", async () => {
  const { backups, supervisor, launched } = setUp();
  const bucket = (key: string, ca: string, more = "") =>
    planOf(
      clusterText(`backup: {url: s3://b, credentialsSecretRef: {name: s}, caSecretRef: {name: s, key: ca}, ${more}}`),
      secretText("s", { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: key, ca: `${PEM}${ca}` }),
    );
  const steps = [
    [bucket("sesame", "A"), 1],
    [bucket("sesame", "A", "tables: [t]"), 1],
    [bucket("other", "A"), 2],
    [bucket("other", "B"), 3],
    [bucket("other", "B", "retentionDays: 3"), 4],
  ] as const;
  for (const [plan, startCount] of steps) {
    await backups.runArchiver(plan);
    expect(launched).toHaveLength(startCount);
  }
  expect(launched[0]?.spec.args.join()).not.toContain("sesame");
  const args = launched[3]?.spec.args ?? [];
  expect(args.join(" ")).toContain("--http-port 9210 --retention-days 3");
  expect(readFileSync(args[args.indexOf("--ca-file") + 1] ?? "", "utf8")).toBe(`${PEM}B\n`);
  await backups.runArchiver(planOf(clusterText("")));
  expect(supervisor.names()).toEqual([]);
});

test("the archiver is stopped after the nodes", async () => {
  const { backups, supervisor, stopped } = setUp();
  supervisor.ensure([{ name: "node-0", group: 1, args: [] }]);
  await backups.runArchiver(planOf(FILES));
  await supervisor.stop();
  expect(stopped).toEqual(["node-0", "archiver"]);
});

test("a restore is retried automatically after a transient failure, but needs another `pika apply` after a permanent one", async () => {
  const { backups, state, clock, launched, known } = setUp();
  const plan = planOf(FILES, CLONE);
  expect(await backups.runRestores(plan)).toEqual(["clone"]);
  expect(launched[0]?.spec.args.join(" ")).toMatch(
    /^restore --once --url file:...archive --table orders --backup first .* redis:..clone@127.0.0.1:9221$/,
  );
  await launched[0]?.exit(1);
  await clock.advanceAsync(60_000);
  expect(launched).toHaveLength(2);
  writeFileSync(state.logFile("restore-clone"), "pika: an older error\nrestoring\npika: the archive is damaged\n");
  await launched[1]?.exit(2);
  await clock.advanceAsync(60_000);
  expect(launched).toHaveLength(2);
  expect(backups.failures).toEqual([
    expect.stringMatching(/^restore-clone has failed: the archive is damaged; .*pika apply/),
  ]);

  await backups.runRestores(plan);
  expect([launched.length, backups.failures]).toEqual([3, []]);
  await launched[2]?.exit(0);
  known.restore = { state: "restored" };
  await clock.advanceAsync(60_000);
  expect([await backups.runRestores(plan), launched.length]).toEqual([[], 3]);
});

test("with required TLS, a restore uses the name in the cluster's certificate as the TLS server name", async () => {
  const { backups, launched } = setUp();
  const validity = { notBeforeMs: 0, notAfterMs: 2 ** 42 };
  const authority = await issueCa("demo", validity, "trial");
  const leaf = await issueCertificate(authority, { ...validity, commonName: "demo", names: ["db.example.com"] });
  const secret = secretText("tls", {
    "tls.crt": leaf.certificate,
    "tls.key": leaf.key,
    "ca.crt": authority.certificate,
  });
  await backups.runRestores(
    planOf(clusterText("backup: {url: file:///a}, tls: {mode: Required, secretRef: {name: tls}}"), secret, CLONE),
  );
  expect(launched[0]?.spec.args.join(" ")).toMatch(
    /--target-ca-file \S+tls.ca.crt --target-tls-server-name db.example.com rediss:/,
  );
});

test("the list of held backups is sent when it changes, and again to a new manager", async () => {
  const { backups, known } = setUp();
  const plan = planOf(FILES, namedBackupText("a"));
  await Promise.all([backups.hold(plan), backups.hold(plan)]);
  expect(known.holdCount).toBe(1);
  known.isHeldKnown = false;
  await backups.hold(plan);
  expect(known.holdCount).toBe(2);
  expect(await backups.hold(planOf(FILES))).toEqual([]);
});

test("`apply --wait` waits first for restores and then for PikaBackups, and reports a failed backup as a blocker", async () => {
  const { backups, clock, known } = setUp();
  const reported: unknown[] = [];
  const settled = backups.settle(
    planOf(FILES, CLONE, namedBackupText("a")),
    (wait) => reported.push(wait),
    new AbortController().signal,
  );
  const expectNext = async (wait: object) => {
    await clock.advanceAsync(1000);
    expect(reported.at(-1)).toEqual(wait);
  };
  await expectNext({ text: "restoring clone: closed to clients, no progress reported yet" });
  known.restore = { state: "restored" };
  await expectNext({ text: "backup a is pending" });
  Object.assign(known.backups[0] ?? {}, { state: "failed", problem: { reason: "X", message: "why" } });
  await expectNext({ text: "backup a has failed: why", obstacle: "backup a has failed: why" });
  Object.assign(known.backups[0] ?? {}, { state: "ready" });
  await clock.advanceAsync(1000);
  await settled;
});
