/**
 * Checks the project's rules for layers, names, sizes and purity. The rules have no exemptions.
 * If a file breaks a rule, change the file, or change the rule for all files.
 */

import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { describe, expect, test } from "vitest";
import {
  findBrokenAnchors,
  findMissingFiles,
  findMissingHeadings,
  findWrongImplementers,
} from "./support/tidy/citations.ts";
import { findLongSignatures } from "./support/tidy/long-signatures.ts";
import { exportedNames, listPaths, readSources, type SourceFile } from "./support/tidy/source-files.ts";

const FORMATS = ["node/base", "node/resp", "node/meta", "node/wire"];
const DATA = [...FORMATS, "node/engine", "node/binlog", "node/datatypes", "node/commands", "node/shard"];
const SCRIPTS = ["node/lua", "node/scripts"];
const PLANE = [...DATA, "node/data-plane.ts"];
const SERVING = [...PLANE, "node/peers", "node/replication", "node/calls", "node/clients", "node/options"];
const ARCHIVE = [...FORMATS, "node/binlog", "backup/store", "backup/archive"];
const COPYING = [...FORMATS, "node/datatypes", "operator/redis/writer", "operator/redis", "operator/cli"];

/** The other parts that each part of the program may import. Type imports count too. */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  "node/base": [],
  "node/resp": ["node/base"],
  "node/meta": ["node/base"],
  "node/wire": ["node/base", "node/meta", "node/resp"],
  "node/engine": ["node/base", "node/resp", "node/meta", "node/wire"],
  "node/binlog": ["node/base", "node/resp", "node/meta", "node/wire"],
  "node/datatypes": ["node/base", "node/resp", "node/meta", "node/wire", "node/engine", "node/binlog"],
  "node/commands": ["node/base", "node/resp", "node/meta", "node/engine", "node/datatypes"],
  "node/shard": [
    "node/base",
    "node/resp",
    "node/meta",
    "node/engine",
    "node/binlog",
    "node/datatypes",
    "node/commands",
  ],
  "node/lua": ["node/base", "node/resp"],
  "node/scripts": ["node/base", "node/resp", "node/meta", "node/datatypes", "node/commands", "node/lua"],
  "node/data-plane.ts": [...DATA, "node/options"],
  "node/peers": ["node/base", "node/meta", "node/wire"],
  "node/replication": [...FORMATS, "node/engine", "node/binlog", "node/shard", "node/peers"],
  "node/calls": [...FORMATS, ...SCRIPTS, "node/engine", "node/commands", "node/shard", "node/peers"],
  "node/clients": [...DATA, ...SCRIPTS, "node/calls", "node/options"],
  "node/quota": [...FORMATS, "node/engine", "node/commands", "node/shard", "node/calls"],
  "node/options": ["node/base", "node/meta"],
  "node/limits": [...PLANE, "node/options"],
  "node/storage": [...PLANE, "node/options", "node/limits"],
  "node/standalone": SERVING,
  "node/member": [...SERVING, "node/quota"],
  "node/status": [...SERVING, "node/quota", "node/member", "node/storage"],
  "node/node.ts": [
    ...SERVING,
    "node/quota",
    "node/member",
    "node/status",
    "node/limits",
    "node/storage",
    "node/standalone",
  ],
  "node/program": [...DATA, "node/scripts", "node/options", "node/member", "node/storage", "node/node.ts"],
  "operator/api": ["node/base", "node/meta"],
  "operator/diagnosis": ["node/base", "node/meta", "operator/api"],
  "operator/manager": ["node/base", "node/meta", "operator/api", "operator/diagnosis"],
  "operator/kube": ["node/base"],
  "operator/runtime": ["node/base", "operator/kube"],
  "operator/resources": ["node/base", "operator/api", "operator/kube"],
  "operator/controllers": [
    "node/base",
    "node/meta",
    "operator/api",
    "operator/diagnosis",
    "operator/manager",
    "operator/kube",
    "operator/runtime",
    "operator/resources",
  ],
  "operator/redis": ["node/base", "node/meta"],
  "operator/redis/writer": [...FORMATS, "node/datatypes", "operator/redis"],
  "operator/cli": [
    "node/base",
    "node/meta",
    "node/resp",
    "operator/api",
    "operator/diagnosis",
    "operator/manager",
    "operator/redis",
  ],
  "operator/plugin": [
    "node/base",
    "node/meta",
    "operator/api",
    "operator/diagnosis",
    "operator/manager",
    "operator/kube",
    "operator/resources",
    "operator/redis",
    "operator/cli",
  ],
  operator: [
    "node/base",
    "node/meta",
    "operator/api",
    "operator/diagnosis",
    "operator/manager",
    "operator/kube",
    "operator/runtime",
    "operator/resources",
    "operator/controllers",
    "operator/cli",
  ],
  "migrate/import": [...COPYING, "migrate/import/settle", "migrate/compare"],
  "migrate/compare": [...COPYING, "migrate/import"],
  "migrate/import/settle": [...COPYING, "migrate/import", "migrate/compare"],
  "migrate/rdb": [
    ...DATA,
    "operator/redis/writer",
    "migrate/import",
    "migrate/compare",
    "operator/redis",
    "operator/cli",
  ],
  "backup/store": ["node/base"],
  "backup/archive": [...FORMATS, "node/binlog", "backup/store"],
  "backup/archiver": [...ARCHIVE, "node/peers", "node/replication", "operator/manager"],
  "backup/restore": [
    ...ARCHIVE,
    ...PLANE,
    ...SCRIPTS,
    "node/options",
    "node/storage",
    "operator/redis/writer",
    "operator/redis",
    "operator/cli",
  ],
  "backup/changes": [...ARCHIVE, ...DATA, "backup/restore"],
  "backup/changes/feed": [...ARCHIVE, "backup/changes", "migrate/import", "operator/redis", "operator/cli"],
  "backup/cli": [...ARCHIVE, "backup/changes", "operator/cli"],
  "backup/standby": [
    ...ARCHIVE,
    "node/shard",
    "node/replication",
    "backup/archiver",
    "backup/restore",
    "backup/changes",
  ],
  "console/api": [],
  "console/page": ["console/api", "node/base"],
  "console/server": [
    "node/base",
    "node/meta",
    "operator/api",
    "operator/diagnosis",
    "operator/manager",
    "operator/cli",
    "console/api",
  ],
  bin: [
    "node/base",
    "node/limits",
    "node/options",
    "node/program",
    "operator",
    "operator/cli",
    "operator/plugin",
    "console/server",
    ...["store", "archiver", "restore", "changes/feed", "cli", "standby"].map((folder) => `backup/${folder}`),
    ...["import", "compare", "rdb"].map((folder) => `migrate/${folder}`),
  ],
};

/** Parts that are pure: no clock, timers, randomness, Node modules, logs or metrics. Every `core/` folder is pure too. */
const PURE = ["node/resp", "node/meta", "node/wire", "node/datatypes", "operator/diagnosis"];
const IMPURE_CODE =
  /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|queueMicrotask|performance\.|process\.|crypto\.|console\.)/;
const IMPURE_IMPORT = /^node:|\/base\/(clock|log|metrics)\.ts$/;

/** APIs that only their owner files may use. The console's page is a program of its own, with its own clock. */
const SOLE_OWNERS: readonly { readonly what: string; readonly pattern: RegExp; readonly owners: string[] }[] = [
  {
    what: "the system's clocks",
    pattern: /\bDate\.now\b|\bperformance\.now\b|\bsetTimeout\(|\bsetInterval\(/,
    owners: ["node/base/clock.ts", "console/page/clock.ts"],
  },
  {
    what: "a promise of the next turn, which is nextTurn()",
    pattern: /\bnew Promise(<void>)?\((\(\w+\) => )?setImmediate\b/,
    owners: ["node/base/clock.ts"],
  },
  { what: "the environment", pattern: /\bprocess\.env\b/, owners: ["bin/pika-start.ts"] },
];
const SOLE_IMPORTERS: readonly { readonly specifier: string; readonly owners: readonly string[] }[] = [
  { specifier: "classic-level", owners: ["node/base/files/level-database.ts"] },
  {
    specifier: "etcd3",
    owners: ["client", "store", "members"].map((what) => `operator/manager/store/etcd-${what}.ts`),
  },
  // Use node/base/network/node-http.ts instead. An import statement would load more of Node than is needed.
  { specifier: "node:http", owners: [] },
  // rolldown is a development dependency, so the built program does not have it.
  { specifier: "rolldown", owners: ["console/server/page-build.ts"] },
  // Any file may import this package's types, but loading its code takes 80 MB.
  { specifier: "@kubernetes/client-node", owners: ["operator/kube/kubeconfig-credentials.ts"] },
];

const MAX_LINES = 800;
const MAX_FOLDER_FILES = 30;
const VAGUE_NAMES = /^(utils?|helpers?|common|misc)$/;

const sources = readSources(["node", "operator", "backup", "migrate", "console", "bin"]);
/** The code that is not part of the program. */
const tests = readSources(["test", "packaging"]);
/** The files that may use test support: the tests, and the configuration that runs them. */
const testUsers = [...tests, ...readSources(["vitest.config.ts"])];
/** The name of the function that vitest calls in a file of `globalSetup`. */
const VITEST_HOOK = "setup";
const BUILD = "rolldown.config.ts";
/** All hand-written files, except the stored files of releases and the citation checks' test. Both cite missing files on purpose. */
const texts = listPaths()
  .filter((path) =>
    /\.(tsx?|css|html|md|go|sh|yaml|tpl|txt|py|rb)$|^(Makefile|Dockerfile|bin\/pika|\.ci\/.*)$/.test(path),
  )
  .filter((path) => !/^test\/(releases\/[0-9a-f]{7,8}\/|support\/tidy\/citations\.test\.ts)/.test(path))
  .map((path) => ({ path, text: readFileSync(join(import.meta.dirname, "..", path), "utf8") }));
const byPath = new Map([...sources, ...tests].map((file) => [file.path, file]));

function partOf(path: string): string {
  const folders = path.split("/");
  for (let depth = folders.length; depth > 0; depth--) {
    const part = folders.slice(0, depth).join("/");
    if (Object.hasOwn(LAYERS, part)) return part;
  }
  return "";
}

function isPure(path: string): boolean {
  return path.includes("/core/") || PURE.some((part) => path.startsWith(`${part}/`));
}

describe("imports", () => {
  test("point down the layers only", () => {
    const wrong: string[] = [];
    for (const file of sources) {
      const part = partOf(file.path);
      for (const { target } of file.imports) {
        if (target === undefined) continue;
        const other = partOf(target);
        if (other !== part && !LAYERS[part]?.includes(other)) wrong.push(`${file.path} → ${target}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  test("name files that exist, with their ending", () => {
    const wrong = [...sources, ...tests].flatMap((file) =>
      file.imports
        .filter(({ target }) => target !== undefined && !byPath.has(target))
        .filter(({ target }) => !target?.endsWith(".json") && target !== BUILD)
        .map(({ specifier }) => `${file.path}: ${specifier}`),
    );
    expect(wrong).toEqual([]);
  });

  test("make no cycles", () => {
    expect(findCycles(sources)).toEqual([]);
  });

  test("of packages with one owner stay there", () => {
    const wrong = sources.flatMap((file) =>
      SOLE_IMPORTERS.filter(
        ({ specifier, owners }) =>
          file.imports.some((used) => used.specifier === specifier && !used.isTypeOnly) && !owners.includes(file.path),
      ).map(({ specifier }) => `${file.path} imports ${specifier}`),
    );
    expect(wrong).toEqual([]);
  });
});

describe("files", () => {
  test("are named for one concept, in kebab-case", () => {
    const wrong = [...sources, ...tests]
      .map((file) => file.path)
      .filter((path) => {
        const stem = basename(path).replace(/(\.test|\.contract|\.bench)?\.tsx?$/, "");
        const isKebab = /^(v\d+(alpha|beta)?\d*|[a-z0-9]+(-[a-z0-9]+)*)$/.test(stem);
        return (
          !isKebab || stem === "index" || path.split("/").some((part) => VAGUE_NAMES.test(part.replace(/\.tsx?$/, "")))
        );
      });
    expect(wrong).toEqual([]);
  });

  test(`have at most ${MAX_LINES} lines`, () => {
    const long = [...sources, ...tests].filter((file) => file.text.split("\n").length > MAX_LINES + 1);
    expect(long.map((file) => file.path)).toEqual([]);
  });

  test(`are at most ${MAX_FOLDER_FILES} in a folder of the source or of test/support`, () => {
    const paths = listPaths().filter((path) =>
      /^(node|operator|backup|migrate|console|bin|test\/support)\//.test(path),
    );
    const crowded = [...Map.groupBy(paths, dirname)]
      .filter(([, files]) => files.length > MAX_FOLDER_FILES)
      .map(([folder, files]) => `${folder}: ${files.length} files`);
    expect(crowded, "sort these into subfolders by subject").toEqual([]);
  });

  test("open with a comment that says what they are", () => {
    const bare = sources.filter((file) => !/^(#!.*\n)?\/\*\*/.test(file.text));
    expect(bare.map((file) => file.path)).toEqual([]);
  });

  test("re-export nothing and have no default export", () => {
    const wrong = sources.filter(
      (file) => file.imports.some(({ isReexport }) => isReexport) || /^export default/m.test(file.code),
    );
    expect(wrong.map((file) => file.path)).toEqual([]);
  });

  test("name in their comments only files and headings that exist", () => {
    const commented = texts.filter(({ path }) => !path.endsWith(".md"));
    expect(findMissingFiles(commented, listPaths())).toEqual([]);
    expect(findWrongImplementers(sources)).toEqual([]);
    expect(findMissingHeadings(texts)).toEqual([]);
  });

  test("carry no notes to self, no silenced checks, no conflict marks", () => {
    const marks = new RegExp(
      ["TO", "DO|FIX", "ME|XX", "X\\b|@ts-(ignore|expect-error|nocheck)|biome-ig", "nore|^<<<<<<<|^>>>>>>>"].join(""),
      "m",
    );
    const wrong = [...sources, ...tests].filter((file) => marks.test(file.text));
    expect(wrong.map((file) => file.path)).toEqual([]);
  });
});

describe("exports", () => {
  test("of functions and classes are used by other sources, not by tests alone", () => {
    const wrong = sources.flatMap((file) =>
      exportedNames(file)
        .filter((name) => !isImported(file, name, sources) && !isContract(file, name))
        .map((name) => `${file.path}: ${name}`),
    );
    expect(wrong).toEqual([]);
  });

  test("of test support are used", () => {
    const wrong = tests.flatMap((file) =>
      exportedNames(file)
        .filter((name) => !isImported(file, name, testUsers) && !isType(file, name) && name !== VITEST_HOOK)
        .map((name) => `${file.path}: ${name}`),
    );
    expect(wrong).toEqual([]);
  });
});

const importsByTarget = new Map<readonly SourceFile[], Map<string | undefined, SourceFile["imports"]>>();

function isImported(file: SourceFile, name: string, by: readonly SourceFile[]): boolean {
  const group = () =>
    Map.groupBy(
      by.flatMap(({ imports }) => imports),
      ({ target }) => target,
    );
  const imports = importsByTarget.getOrInsertComputed(by, group).get(file.path) ?? [];
  return imports.some(({ names }) => names.includes(name) || names.includes("*"));
}

function isType(file: SourceFile, name: string): boolean {
  return new RegExp(`^export (declare )?(interface|type) ${name}\\b`, "m").test(file.code);
}

/**
 * Whether an export may exist although only tests import it. That holds for a type that another export of the file uses, and for a
 * fake that implements a port. It also holds for a constant that the file itself uses, so that a test can refer to a limit by name.
 */
function isContract(file: SourceFile, name: string): boolean {
  const uses = file.code.match(new RegExp(`(?<![\\w$])${name}(?![\\w$])`, "g"))?.length ?? 0;
  const isTested = isImported(file, name, tests);
  if (isType(file, name)) return isTested || uses > 1;
  if (new RegExp(`^export class ${name} implements `, "m").test(file.code)) return isTested;
  return isTested && uses > 1 && new RegExp(`^export const ${name}\\b`, "m").test(file.code);
}

describe("functions", () => {
  test("take at most three positional parameters, a range of bytes counted as one", () => {
    expect(findLongSignatures(new Map([...sources, ...tests].map(({ path, text }) => [path, text])))).toEqual([]);
  });
});

describe("purity", () => {
  test("pure parts have no clock, timers, randomness, Node modules, logs or metrics", () => {
    const wrong: string[] = [];
    for (const file of sources.filter(({ path }) => isPure(path))) {
      const code = IMPURE_CODE.exec(file.code);
      if (code) wrong.push(`${file.path} uses ${code[0]}`);
      for (const { specifier } of file.imports)
        if (IMPURE_IMPORT.test(specifier)) wrong.push(`${file.path} imports ${specifier}`);
    }
    expect(wrong).toEqual([]);
  });

  test("what one file owns is touched there only", () => {
    const wrong = sources.flatMap((file) =>
      SOLE_OWNERS.filter(({ pattern, owners }) => !owners.includes(file.path) && pattern.test(file.code)).map(
        ({ what }) => `${file.path} touches ${what}`,
      ),
    );
    expect(wrong).toEqual([]);
  });
});

describe("tests", () => {
  test("take the number of a property's runs from budget(), so that TEST_BUDGET scales it", () => {
    const wrong = tests.filter((file) => /^(?!.*\.sample\().*\bnumRuns: \d/m.test(file.code));
    expect(wrong.map((file) => file.path)).toEqual([]);
  });

  test("await every fc.assert, because a property that nobody awaits cannot fail", () => {
    const wrong = tests.filter((file) => /(?<!\bawait )\bfc\s*\.assert\b/.test(file.code));
    expect(wrong.map((file) => file.path)).toEqual([]);
  });

  test("none is skipped or singled out, none sleeps", () => {
    const wrong = tests
      .filter((file) => file.path !== "test/tidy.test.ts")
      .filter((file) =>
        /\b(test|it|describe)\.(only|skip|todo|fails)\b|\bsleep\(|setTimeout\((resolve|done|r)\b/.test(file.code),
      );
    expect(wrong.map((file) => file.path)).toEqual([]);
  });
});

describe("documents", () => {
  const paths = listPaths();
  const documents = texts.filter(({ path }) => path.endsWith(".md"));

  test("have the headings that other documents, alerts and messages link to", () => {
    expect(findBrokenAnchors(texts)).toEqual([]);
  });

  test("are all in the index of the manual", () => {
    const index = documents.find(({ path }) => path === "docs/README.md")?.text ?? "";
    const missing = documents
      .map(({ path }) => path)
      .filter((path) => /^docs\/(?!README|decisions\/|formats\/)/.test(path))
      .filter((path) => !index.includes(`](${path.slice("docs/".length)})`));
    expect(missing, "link these pages from docs/README.md").toEqual([]);
  });

  test("name paths that exist", () => {
    const folders = new Set(paths.flatMap((path) => [path, ...parentsOf(path)]));
    const wrong = documents.flatMap(({ path, text }) => {
      const linked = [...text.matchAll(/\]\(([^)#:]+)(?:#[^)]*)?\)/g)].map((match) =>
        join(dirname(path), match[1] ?? ""),
      );
      const quoted = [
        ...text.matchAll(
          /`((?:backup|bin|charts|console|crds|docs|examples|migrate|node|operator|packaging|test)\/[\w./-]*)`/g,
        ),
      ];
      return [...linked, ...quoted.map((match) => match[1] ?? "")]
        .map((named) => named.replace(/\/$/, ""))
        .filter((named) => !folders.has(named))
        .map((named) => `${path}: ${named}`);
    });
    expect(wrong).toEqual([]);
  });

  test("and comments cite no chapter of a text that a reader does not have", () => {
    const cited = /§ ?\d|\bDESIGN\b/;
    const wrong = [...documents, ...sources, ...tests.filter(({ path }) => path !== "test/tidy.test.ts")]
      .filter(({ text }) => cited.test(text))
      .map(({ path }) => path);
    expect(wrong).toEqual([]);
  });

  test("number each decision once, and call it by its number", () => {
    const records = documents.filter(({ path }) => path.startsWith("docs/decisions/"));
    const numbers = records.map(({ path }) => basename(path).slice(0, 4));
    expect(numbers).toEqual([...new Set(numbers)]);
    for (const { path, text } of records)
      expect(text, path).toMatch(new RegExp(`^# ${Number(basename(path).slice(0, 4))}\\. `));
  });
});

function parentsOf(path: string): string[] {
  const folders = path.split("/").slice(0, -1);
  return folders.map((_, depth) => folders.slice(0, depth + 1).join("/"));
}

describe("the checks themselves", () => {
  test("see the sources", () => {
    expect(sources.length).toBeGreaterThan(20);
    expect(exportedNames(byPath.get("node/base/assert.ts") as SourceFile)).toContain("assert");
    expect(sources.every((file) => partOf(file.path) !== "")).toBe(true);
  });

  test("find a cycle where there is one", () => {
    const file = (path: string, target: string): SourceFile => ({
      path,
      text: "",
      code: "",
      imports: [{ specifier: target, target, names: [], isReexport: false, isTypeOnly: false }],
    });
    expect(findCycles([file("a.ts", "b.ts"), file("b.ts", "c.ts"), file("c.ts", "b.ts")])).toEqual([
      "b.ts → c.ts → b.ts",
    ]);
  });
});

function findCycles(files: readonly SourceFile[]): string[] {
  const targets = new Map(files.map((file) => [file.path, file.imports.map(({ target }) => target)]));
  const cycles: string[] = [];
  const state = new Map<string, "open" | "closed">();
  const trail: string[] = [];
  const visit = (path: string): void => {
    if (state.get(path) === "open") {
      cycles.push([...trail.slice(trail.indexOf(path)), path].join(" → "));
      return;
    }
    if (state.get(path) === "closed") return;
    state.set(path, "open");
    trail.push(path);
    for (const target of targets.get(path) ?? []) if (target !== undefined && targets.has(target)) visit(target);
    trail.pop();
    state.set(path, "closed");
  };
  for (const path of targets.keys()) visit(path);
  return cycles;
}

test("no path in the project names a machine or a vague folder", () => {
  const wrong = listPaths().filter((path) => path.split("/").some((part) => VAGUE_NAMES.test(part)));
  expect(wrong).toEqual([]);
});
