/** Bundles console/page in memory, with rolldown. `make build` uses this, and so does a console that runs from a source checkout. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { rolldown } from "rolldown";

const ROOT = join(import.meta.dirname, "../..");
const PAGE = join(ROOT, "console/page");
const CHART_STYLES = join(ROOT, "node_modules/uplot/dist/uPlot.min.css");

/** Returns the contents of the page's files, by file name. */
export async function buildPage(): Promise<Map<string, string>> {
  await using bundle = await rolldown({
    cwd: ROOT,
    input: join(PAGE, "main.tsx"),
    platform: "browser",
    tsconfig: join(PAGE, "tsconfig.json"),
  });
  const [script] = (await bundle.generate({ format: "esm", minify: true, codeSplitting: false })).output;
  const styles = readdirSync(join(PAGE, "styles"))
    .filter((name) => name.endsWith(".css"))
    .toSorted()
    .map((name) => join(PAGE, "styles", name));
  return new Map([
    ["index.html", read(join(PAGE, "shell.html"))],
    ["icon.svg", read(join(PAGE, "icon.svg"))],
    ["app.js", `/*! Licences of the bundled packages: /licenses.txt */\n${script.code}`],
    ["app.css", [CHART_STYLES, ...styles].map(read).join("\n")],
    ["licenses.txt", listLicenses(script.moduleIds)],
  ]);
}

/** Returns the licence texts of all bundled packages. @throws if a package has no licence file, so that none ships without one. */
function listLicenses(modules: readonly string[]): string {
  const folders = new Set(modules.flatMap((id) => /^.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? []));
  const sections = [...folders].toSorted().map((folder) => {
    const { name, version }: { name: string; version: string } = JSON.parse(read(join(folder, "package.json")));
    const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry));
    if (file === undefined) throw new Error(`the bundled package ${name} has no licence file`);
    return `== ${name} ${version} ==\n\n${read(join(folder, file)).trim()}\n`;
  });
  return ["The page of the console contains these packages.\n", ...sections].join("\n");
}

function read(path: string): string {
  return readFileSync(path, "utf8");
}
