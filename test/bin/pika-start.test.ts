/** Tests that `pika` exits on SIGTERM, however early the signal arrives. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { markOf } from "../../node/base/process/process-mark.ts";
import { StateDirectory } from "../../operator/cli/local/state-directory.ts";
import { canRun } from "../support/not-run.ts";
import { run } from "../support/processes/program.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";

const ROOT = join(import.meta.dirname, "../..");

const lacks = process.platform === "linux" && process.getuid?.() === 0 ? "" : "it needs root on Linux";

/** A module for `--import` that prints "loading" when the program starts to import pika.ts. */
const REPORT_LOADING = `data:text/javascript,import { registerHooks } from "node:module"; import { writeSync } from "node:fs";
registerHooks({ resolve(name, context, next) { if (name.endsWith("pika.ts")) writeSync(1, "loading"); return next(name, context); } });`;

// The kernel drops a signal to a container's PID 1 if that process has no handler for it.
describe.runIf(canRun("the program as process 1", lacks))("pika as PID 1", () => {
  test("exits on a SIGTERM that arrives right after its start", async () => {
    const program = [process.execPath, "--import", REPORT_LOADING, join(ROOT, "bin/pika-start.ts")];
    const verb = ["node", "--managers", "http://127.0.0.1:1"];
    const directory = makeFolder();
    const secret = join(directory, "secret");
    writeFileSync(secret, "nobody asks");
    const flags = ["--secret-file", secret, "--data-dir", join(directory, "data"), "--port", "0"];
    const parent = spawn("unshare", ["--pid", "--fork", "--kill-child", ...program, ...verb, ...flags]);
    const gone = once(parent, "exit");
    const children = `/proc/${parent.pid}/task/${parent.pid}/children`;
    const pid = await waitFor(() => Number(readFileSync(children, "utf8").trim()) || undefined);
    await once(parent.stdout, "data");
    process.kill(pid, "SIGTERM");
    expect(await gone).toEqual([0, null]);
  });
});

describe("exit codes", () => {
  const pika = join(ROOT, "bin/pika");

  test("a command fails if its output cannot be written, but not if the reader closes the pipe early", async () => {
    const full = await run("sh", ["-c", `${pika} crds > /dev/full`]);
    expect(full).toMatchObject({ code: 1, stderr: expect.stringContaining("the output cannot be written") });
    expect(await run("bash", ["-c", `set -o pipefail; ${pika} crds | head -c 1`])).toMatchObject({ code: 0 });
  });

  test("a command that SIGTERM interrupts exits with code 143", async () => {
    const directory = makeFolder();
    // This process ignores SIGTERM, so `pika down` keeps waiting for it.
    const deaf = spawn(process.execPath, [
      "-e",
      "process.on('SIGTERM', () => console.log('heard')); console.log('up'); setInterval(() => {}, 1e9)",
    ]);
    await once(deaf.stdout, "data");
    const state = new StateDirectory(directory, "demo");
    state.prepare();
    const lists = { managers: [], nodes: [], tables: [], children: [], startFlags: {} };
    const head = { schema: "local-cluster", version: 1, cluster: "demo", supervisor: markOf(deaf.pid ?? 0) } as const;
    state.writeRecord({ ...head, ...lists, portBase: 9200, generation: 1, phase: "ready", message: "" });
    const down = spawn(pika, ["down", "demo", "--data-dir", directory]);
    const gone = once(down, "exit");
    await once(deaf.stdout, "data");
    down.kill("SIGTERM");
    expect(await gone).toEqual([143, null]);
    deaf.kill("SIGKILL");
  });
});
