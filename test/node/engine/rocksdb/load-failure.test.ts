import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { explainLoadFailure, NEEDED_VERSIONS } from "../../../../node/engine/rocksdb/load-failure.ts";

const BINARY = join(
  import.meta.dirname,
  "../../../../node_modules/@harperfast/rocksdb-js-linux-x64-glibc/rocksdb-js.node",
);
const missing = Object.assign(new Error("Cannot find module 'x'\nRequire stack:"), { code: "MODULE_NOT_FOUND" });
const linkerError = (text: string) => Object.assign(new Error(text), { code: "ERR_DLOPEN_FAILED" });

test.each([
  ["/lib64/libstdc++.so.6: version `GLIBCXX_3.4.30' not found (required by a.node)", /GCC 12.*RHEL 9.*LD_LIBRARY_PATH/],
  ["Error loading shared library libstdc++.so.6: No such file or directory", /libstdc\+\+ of GCC 12/],
  ["/lib64/libc.so.6: version `GLIBC_2.34' not found (required by a.node)", /glibc 2\.34 or later; upgrade/],
])("a failure to load RocksDB is explained with the linker's message and a remedy: %j", (text, remedy) => {
  for (const errors of [
    [linkerError(text), missing],
    [missing, linkerError(text)],
  ]) {
    expect(explainLoadFailure("linux-x64", errors)).toContain(text);
    expect(explainLoadFailure("linux-x64", errors)).toMatch(remedy);
  }
});

test("if no native package is installed, the error points to --omit=optional", () => {
  expect(explainLoadFailure("linux-x64", [missing, missing])).toMatch(/^[^\n]*--omit=optional[^\n]*$/);
});

test.runIf(existsSync(BINARY))(
  "NEEDED_VERSIONS matches the glibc and libstdc++ versions that the RocksDB binary requires",
  () => {
    const text = readFileSync(BINARY, "latin1");
    const newest = (pattern: RegExp) =>
      [...new Set(text.match(pattern))].sort((a, b) => a.localeCompare(b, "en", { numeric: true })).at(-1);
    expect({ libstdcxx: newest(/GLIBCXX_[\d.]+/g), glibc: newest(/GLIBC_[\d.]+/g) }).toEqual(NEEDED_VERSIONS);
  },
);
