/**
 * What `make build` writes to dist/ for the image and the npm package. Our thousand modules become a few files, one for
 * each verb that is loaded by itself, because loading them one by one is most of a start. Packages stay in node_modules.
 * The console's page is bundled with its packages, into dist/console.
 */

import { copyFileSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type BuildOptions, defineConfig } from "rolldown";
import { buildPage } from "./console/server/page-build.ts";

const ROOT = import.meta.dirname;

export function buildInto(folder: string): BuildOptions {
  const packaging = {
    name: "packaging",
    buildStart: () => rmSync(folder, { recursive: true, force: true }),
    writeBundle: async () => {
      // The program reads its version there.
      copyFileSync(join(ROOT, "package.json"), join(folder, "package.json"));
      mkdirSync(join(folder, "console"));
      for (const [name, text] of await buildPage()) writeFileSync(join(folder, "console", name), text);
    },
  };
  return {
    cwd: ROOT,
    platform: "node",
    // A thread's program is found by its name, beside the file that starts it.
    input: [
      "bin/pika-start.ts",
      "node/status/http-worker.ts",
      "node/clients/io/io-worker.ts",
      "node/engine/rocksdb/rocksdb-worker.ts",
    ],
    // Only a checkout builds the page on demand.
    external: (id, importer) => importer !== undefined && (/^[^./]/.test(id) || id.endsWith("/page-build.ts")),
    plugins: [packaging],
    output: {
      dir: join(folder, "bin"),
      keepNames: true,
      comments: false,
      sourcemap: true,
      sourcemapExcludeSources: true,
    },
  };
}

export default defineConfig(buildInto(join(ROOT, "dist")));
