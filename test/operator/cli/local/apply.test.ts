import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { codeOf } from "../../../../node/base/errors.ts";
import { markOf } from "../../../../node/base/process/process-mark.ts";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { runApply } from "../../../../operator/cli/local/apply.ts";
import { type ClusterRecord, StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const root = mkdtempSync(join(tmpdir(), "apply-"));
const children: ReturnType<typeof spawn>[] = [];
afterEach(async () => {
  for (const child of children) {
    child.kill("SIGKILL");
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
  }
  rmSync(root, { recursive: true, force: true });
});

/** Writes a manifest, and creates the state directory of its cluster. */
function prepare(record: Pick<ClusterRecord, "supervisor" | "children">) {
  mkdirSync(root, { recursive: true });
  const file = join(root, "m.yaml");
  writeFileSync(
    file,
    "apiVersion: pika.io/v1alpha1\nkind: PikaCluster\nmetadata: {name: demo}\nspec: {nodes: {replicas: 1}}\n",
  );
  const state = new StateDirectory(root, "demo");
  state.prepare();
  const notify = (generation: number, phase: ClusterRecord["phase"]) =>
    state.writeRecord({
      schema: "local-cluster",
      version: 1,
      cluster: "demo",
      portBase: 9200,
      managers: [],
      nodes: [],
      tables: [],
      startFlags: {},
      generation,
      phase,
      message: "",
      ...record,
    });
  notify(1, "ready");
  const deps = {
    output: new Output({ isTty: false, columns: 80, write: () => undefined }),
    clock: new VirtualClock(),
    signal: new AbortController().signal,
    nodeOptions,
  };
  return {
    notify,
    clock: deps.clock,
    apply: (waits: boolean) => runApply({ files: [file], dataDir: root, waits }, deps),
  };
}

test("if the supervisor was killed, apply lists the surviving processes and how to stop them", async () => {
  const child = spawn(process.execPath, ["-e", "setInterval(() => {}, 1e9)", "bin/pika.ts"], { stdio: "ignore" });
  children.push(child);
  const pid = child.pid as number;
  const { apply } = prepare({
    supervisor: { pid: 2 ** 30, startTime: "1" },
    children: [{ name: "node-0", ...markOf(pid) }],
  });
  await expect(apply(true)).rejects.toThrow(new RegExp(`node-0 \\(${pid}\\); stop them with .pika down`));
  child.kill("SIGKILL");
  await once(child, "exit");
  await expect(apply(true)).rejects.toMatchObject({ code: "NotRunning" });
});

test.each([
  [true, "applied"],
  [false, "NotReady"],
])(
  "`pika apply` times out during a twelve-minute change unless --wait is given (wait: %s, result: %s)",
  async (waits, end) => {
    const script = "process.on('SIGHUP', () => {}); console.log(); setInterval(() => {}, 1e9)";
    const child = spawn(process.execPath, ["-e", script, "bin/pika.ts"], { stdio: ["ignore", "pipe", "ignore"] });
    children.push(child);
    await once(child.stdout, "data");
    const { apply, notify, clock } = prepare({ supervisor: markOf(child.pid as number), children: [] });
    const outcome = apply(waits).then(() => "applied", codeOf);
    const passMinute = () => {
      clock.advance(60_000);
      return settle();
    };
    notify(2, "starting");
    for (let minute = 0; minute < 12; minute++) await passMinute();
    notify(2, "ready");
    await passMinute();
    expect(await outcome).toBe(end);
  },
);
