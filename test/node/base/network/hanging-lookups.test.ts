import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { canRun } from "../../../support/not-run.ts";
import { findSealLack, runSealed } from "../../../support/processes/sealed.ts";

const ROOT = join(import.meta.dirname, "../../../..");

test.runIf(canRun("look-ups against a DNS server of their own", findSealLack()))(
  "with the thread pool of bin/pika, TCP, HTTP and gRPC clients connect while 15 DNS look-ups hang",
  async () => {
    const [, poolSize] = /UV_THREADPOOL_SIZE:-(\d+)/.exec(readFileSync(join(ROOT, "bin/pika"), "utf8")) ?? [];
    vi.stubEnv("UV_THREADPOOL_SIZE", poolSize);
    onTestFinished(() => void vi.unstubAllEnvs());
    const { output } = await runSealed(join(ROOT, "test/support/network/hanging-names.ts"), { hangingCount: 15 });
    expect(JSON.parse(output)).toEqual({ failedMeanwhile: [] });
  },
);
