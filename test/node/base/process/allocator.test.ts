import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { canRun } from "../../../support/not-run.ts";

const moduleOf = (name: string) => import.meta.resolve(`../../../../node/base/process/${name}.ts`);

/** A program for a child process. It frees 64 MB of buffers, but keeps a few that are scattered among them. */
const PROGRAM = `
  import { returnFreePages } from "${moduleOf("allocator")}";
  import { heapCollector } from "${moduleOf("heap-collector")}";
  import { measureAnonymousBytes } from "${moduleOf("process-memory")}";
  let buffers = Array.from({ length: 2000 }, () => Buffer.alloc(32_000, 1));
  buffers = buffers.filter((_, i) => i % 50 === 49);
  heapCollector()();
  const before = measureAnonymousBytes();
  returnFreePages();
  console.log(before - measureAnonymousBytes(), buffers.length);
`;

/** Returns a program that fills and frees 100 buffers of 1 MiB, one after the other, and prints the number of page faults. */
const countingFaults = (prepare: string) => `
  import { reuseFreePages } from "${moduleOf("allocator")}";
  ${prepare}
  const before = process.resourceUsage().minorPageFault;
  for (let i = 0; i < 100; i++) Buffer.allocUnsafeSlow(2 ** 20).fill(1).buffer.transfer(0);
  console.log(process.resourceUsage().minorPageFault - before);
`;

const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
const hasGlibc = canRun("tests of glibc's allocator", header.glibcVersionRuntime ? "" : "the C library is not glibc");

test.runIf(hasGlibc)("memory that was freed between live buffers returns to the system", () => {
  const flags = ["--no-concurrent-array-buffer-sweeping", "--input-type=module", "--eval", PROGRAM];
  const returnedBytes = Number.parseInt(execFileSync(process.execPath, flags, { encoding: "utf8" }), 10);
  expect(returnedBytes).toBeGreaterThan(40_000_000);
});

test.runIf(hasGlibc)(
  "reuseFreePages reduces the page faults of large buffers despite the launcher's malloc settings",
  () => {
    const env = { ...process.env, MALLOC_MMAP_THRESHOLD_: "131072", MALLOC_TRIM_THRESHOLD_: "131072" };
    const faultsAfter = (prepare: string) =>
      Number(execFileSync(process.execPath, ["--input-type=module", "--eval", countingFaults(prepare)], { env }));
    expect(faultsAfter("reuseFreePages(2 ** 22, 2 ** 25);")).toBeLessThan(faultsAfter("") / 4);
  },
);
