import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { settingsForSmallMemory } from "../../bin/small-memory.ts";

const MIB = 1024 * 1024;

const launcher = readFileSync(join(import.meta.dirname, "../../bin/pika"), "utf8");
const launched = {
  flags: /^exec "\$node"(.*)"\$main"/ms.exec(launcher)?.[1]?.match(/--\S+/g) ?? [],
  environment: { HOME: "/home", MALLOC_MMAP_THRESHOLD_: /MALLOC_MMAP_THRESHOLD_:-(\d+)/.exec(launcher)?.[1] },
};

test("with less than 512 MiB of memory, Pika starts with a smaller V8 semi-space and a malloc mmap threshold of 32 KiB", () => {
  expect(settingsForSmallMemory(launched, 512 * MIB)).toBeUndefined();
  const small = settingsForSmallMemory(launched, 511 * MIB);
  expect(small).toEqual({
    flags: ["--max-semi-space-size=4", ...launched.flags.slice(1)],
    environment: { HOME: "/home", MALLOC_MMAP_THRESHOLD_: "32768" },
  });
  expect(small && settingsForSmallMemory(small, 511 * MIB)).toBeUndefined();
});

test("memory settings that the user chose are not replaced", () => {
  const environment = { MALLOC_MMAP_THRESHOLD_: "65536" };
  expect(settingsForSmallMemory({ ...launched, environment }, 200 * MIB)?.environment).toEqual(environment);
  expect(settingsForSmallMemory({ ...launched, flags: ["--max-semi-space-size=8"] }, 200 * MIB)).toBeUndefined();
});
