/** Tests that the plugin passes kubectl's flags on, using a fake kubectl that records its arguments. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { markOf } from "../../../node/base/process/process-mark.ts";
import { COMPLETE } from "../../../operator/cli/completion/completion-verb.ts";
import { DEFAULT_DATA_DIR, StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { createProgram, type ProgramDeps } from "../../../operator/cli/program.ts";
import { type RunPluginDeps, runPlugin } from "../../../operator/plugin/run-plugin.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const AS = ["--as", "ada", "--as-group", "cn=ops,dc=example", "--as-group=dev", "--as-uid", "7"];
const PASSED = "--as=ada --as-group=cn=ops,dc=example --as-group=dev --as-uid=7";
const PRINTED = "--as ada --as-group cn=ops,dc=example --as-group dev --as-uid 7";
const CLUSTER = { metadata: { name: "demo", namespace: "shop" }, spec: { backup: {} }, status: { featureLevel: "8" } };

const ARCHIVER = {
  metadata: { name: "demo-archiver-0", labels: { "app.kubernetes.io/component": "archiver" } },
  spec: { containers: [{ name: "archiver", args: ["backup", "run", "--url", "s3://b/p", "--managers", "m"] }] },
  status: { containerStatuses: [{ name: "archiver", state: { running: {} } }] },
};

let directory: string;
beforeEach(() => {
  directory = makeFolder();
  const script = `#!/bin/sh
echo "$*" >> "${directory}/calls"
case "$*" in *"pikaclusters.pika.io demo"*) echo '${JSON.stringify(CLUSTER)}';;
  *pikaclusters*) echo '${JSON.stringify({ items: [CLUSTER] })}';;
  *exec*) echo '{"type":"gap"}'; echo 'command terminated with exit code 3' >&2; exit 3;;
  *pods*archiver*) echo '${JSON.stringify({ items: [ARCHIVER] })}';;
  *pikabackups*) echo '{"status": {"recordedTime": "T"}}';; *) echo '{}';; esac`;
  writeFileSync(join(directory, "kubectl"), script, { mode: 0o755 });
});

async function run(...words: string[]): Promise<{ printed: string; calls: string[] }> {
  let printed = "";
  const write = (text: string): void => {
    printed += text;
  };
  const deps = {
    version: "0",
    processes: [],
    clock: new SystemClock(),
    signal: new AbortController().signal,
    stdio: { stdin: {}, stdout: { write: (text: string) => write(text) ?? true }, stderr: { write } },
    setExitCode: (code: number) => write(`exit ${code}`),
    environment: { PATH: directory },
    terminal: { isTty: false, columns: 80, write },
  };
  const pika = createProgram(deps as unknown as ProgramDeps);
  await runPlugin(words, { ...deps, pika } as unknown as RunPluginDeps).catch((error: Error) => write(error.message));
  return { printed, calls: readFileSync(join(directory, "calls"), "utf8").trim().split("\n") };
}

test.each([
  [["backup", "create", "now", ...AS], `\`kubectl get pikabackup now ${PRINTED} -n shop\``],
  [[...AS, "status"], "no manager of demo can be reached"],
  [[COMPLETE, "cli", ...AS, ""], ":4"],
])("the plugin passes the impersonation flags to every kubectl call: %j", async (words, expected) => {
  const { printed, calls } = await run(...words);
  expect(calls.length).toBeGreaterThan(2);
  expect(calls.filter((call) => !call.includes(PASSED))).toEqual([]);
  expect(printed).toContain(expected);
});

test.each(["backup create now", "backup list", "changes --table t", "lost-writes", "restart"])(
  "`kubectl pika %s` refuses a cluster below the previous release's feature level, and changes nothing",
  async (line) => {
    const script = join(directory, "kubectl");
    writeFileSync(script, readFileSync(script, "utf8").replaceAll('"featureLevel":"8"', '"featureLevel":"7"'));
    const { printed, calls } = await run(...line.split(" "));
    expect(printed).toMatch(/^PikaCluster demo is at feature level 7, .*upgrade the cluster/);
    expect(calls.at(-1)).toMatch(/^get \S+ pikaclusters\.pika\.io /);
  },
);

test("the plugin acts on Kubernetes although a local cluster runs in the working directory", async () => {
  const state = new StateDirectory(join(directory, DEFAULT_DATA_DIR), "local");
  state.prepare();
  const processes = { supervisor: markOf(process.pid), children: [], managers: [], nodes: [], portBase: 9200 };
  const progress = { generation: 1, phase: "ready", message: "" } as const;
  const record = { cluster: "local", tables: [], startFlags: {}, ...processes, ...progress };
  state.writeRecord({ schema: "local-cluster", version: 1, ...record });
  const before = process.cwd();
  process.chdir(directory);
  onTestFinished(() => process.chdir(before));
  expect((await run("drain", "demo-nodes-0")).printed).toContain("no manager of demo can be reached");
});

test("a suggested command repeats the user's namespace and impersonation flags", async () => {
  writeFileSync(join(directory, "calls"), "");
  const { printed } = await run("-n", "shop", ...AS, "cancel", "--help");
  expect(printed.replaceAll(/\s+/g, " ")).toContain(`\`kubectl pika rebalance ${PRINTED} -n shop\``);
});

test.each([
  ["changes --table t --arguments -n shop", "changes --table=t --arguments"],
  ["-n shop changes --table t --since 2026-12-27T09:30Z", "changes --table=t --since=2026-12-27T09:30:00.000Z"],
  ["backup list -n shop", "backup list --output=text"],
])("the plugin runs an archive command in the archiver's pod: %s", async (line, words) => {
  const { printed, calls } = await run(...line.split(" "));
  expect(calls.at(-1)).toContain(`pod/demo-archiver-0 --container=archiver -- pika ${words} --url s3://b/p`);
  expect(printed).toBe('{"type":"gap"}\nexit 3');
});

test.each(["--follow", "--cursor-file=c"])(
  "`kubectl pika changes` asks for --url if a flag does not work inside the archiver's pod: %s",
  async (flag) => {
    writeFileSync(join(directory, "calls"), "");
    const { printed, calls } = await run("changes", "--table", "t", flag, "-n", "shop");
    expect([printed, calls]).toEqual([expect.stringContaining("pass --url"), [""]]);
  },
);
