/** Tests `Child`: the process can be slowed down and signalled, and never outlives its parent. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { canRun } from "../../support/not-run.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";
import { missingCommands } from "../tool-cache.ts";
import { Child } from "./child.ts";

const lacks =
  process.platform === "linux" && missingCommands(["setpriv"]).length === 0 ? "" : "no setpriv, or no Linux";

describe.runIf(canRun("tests of child processes", lacks))("a child process", () => {
  const folder = makeSuiteFolder();

  test("makes progress while it is slowed down, and finishes after the slowdown ends", async () => {
    const log = join(folder, "slow.log");
    const child = new Child(["sh", "-c", "for i in 1 2 3 4 5; do echo $i; sleep 0.02; done; echo done; cat"], { log });
    const stop = child.slowDown({ runMs: 20, pauseMs: 20 });
    await waitFor(() => child.lastWords.includes("5"));
    stop();
    await waitFor(() => child.lastWords.includes("done"));
    await child.end();
    expect(child.isRunning).toBe(false);
  });

  test("can be sent signals without an error while its subprocesses keep starting and exiting", async () => {
    const log = join(folder, "busy.log");
    const child = new Child(["sh", "-c", "echo on; while :; do /bin/true; done"], { log });
    await waitFor(() => child.lastWords.includes("on"));
    for (let i = 0; i < 5000; i++) child.signal("SIGCONT");
    expect(child.isRunning).toBe(true);
    await child.end();
  });

  test("exits when its parent is killed", async () => {
    const code = `import { Child } from ${JSON.stringify(join(import.meta.dirname, "child.ts"))};
      const child = new Child(["sh", "-c", "echo $$; exec sleep 600"], { log: ${JSON.stringify(join(folder, "dies.log"))} });
      setInterval(() => /\\d\\n/.test(child.lastWords) && process.stdout.write(child.lastWords), 20);`;
    const starter = spawn(process.execPath, ["--input-type=module-typescript", "-e", code], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const [said] = (await once(starter.stdout, "data")) as [Buffer];
    const pid = Number.parseInt(said.toString(), 10);
    expect(existsSync(`/proc/${pid}`)).toBe(true);
    starter.kill("SIGKILL");
    await waitFor(() => !existsSync(`/proc/${pid}`));
  });

  test("reports why it could not start", async () => {
    const child = new Child(["/nowhere/at-all"], { log: join(folder, "none.log") });
    await waitFor(() => !child.isRunning);
    expect(child.lastWords).toContain("/nowhere/at-all");
  });
});
