/** Debian's Prometheus and promtool: a server on loopback that scrapes static targets, and checks of rule files. */

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../free-port.ts";
import { canRun } from "../not-run.ts";
import { waitFor } from "../wait-for.ts";

export type Labels = Readonly<Record<string, string>>;

export function hasPrometheus(): boolean {
  const isThere = (program: string) => spawnSync(program, ["--version"], { stdio: "ignore" }).status === 0;
  const lacks = ["prometheus", "promtool"].every(isThere) ? "" : "run make test-tools, or install Prometheus";
  return canRun("tests with Prometheus", lacks);
}

/** Writes the files into a new temporary directory, and returns its path. They are written as JSON, which is valid YAML. */
function writeFiles(files: Readonly<Record<string, unknown>>): string {
  const directory = mkdtempSync(join(tmpdir(), "pika-prometheus-"));
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), JSON.stringify(content));
  return directory;
}

/** Runs promtool in a directory with these files. Returns "" on success, and otherwise the exit code and the output. */
export function promtool(args: readonly string[], files: Readonly<Record<string, unknown>>): string {
  const cwd = writeFiles(files);
  try {
    const { status, stdout, stderr } = spawnSync("promtool", args, { cwd, encoding: "utf8" });
    // promtool exits with 0 even after a lint error, so also check its output.
    return status === 0 && !stderr.includes("FAILED") ? "" : `exit code ${status}\n${stdout}${stderr}`;
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

export interface Target {
  readonly port: number;
  /** The target's labels, including `job`. */
  readonly labels: Labels;
}

export interface Series {
  readonly labels: Labels;
  /** The values of the samples, with every NaN left out. */
  readonly values: readonly number[];
}

type Sample = readonly [time: number, value: string];

interface QueryReply {
  readonly error?: string;
  readonly data: { readonly result: readonly { metric: Labels; value?: Sample; values?: readonly Sample[] }[] };
}

/** A Prometheus process that scrapes its targets and evaluates its rules once a second. */
export class Prometheus {
  readonly #process: ChildProcess;
  readonly #directory: string;
  readonly #url: string;
  readonly #startedSeconds = Date.now() / 1000;
  #log = "";

  private constructor(directory: string, port: number) {
    this.#directory = directory;
    this.#url = `http://127.0.0.1:${port}`;
    const args = ["--config.file=config.yaml", "--storage.tsdb.path=data", `--web.listen-address=127.0.0.1:${port}`];
    this.#process = spawn("prometheus", args, { cwd: directory, stdio: ["ignore", "ignore", "pipe"] });
    this.#process.stderr?.on("data", (chunk) => {
      this.#log += chunk;
    });
  }

  /** Resolves once every target has been scraped. */
  static async start(targets: readonly Target[], groups: readonly object[]): Promise<Prometheus> {
    const staticConfigs = targets.map(({ port, labels }) => ({ targets: [`127.0.0.1:${port}`], labels }));
    const config = {
      global: { scrape_interval: "1s", evaluation_interval: "1s" },
      rule_files: ["rules.yaml"],
      scrape_configs: [{ job_name: "static", static_configs: staticConfigs }],
    };
    const server = new Prometheus(writeFiles({ "config.yaml": config, "rules.yaml": { groups } }), await freePort());
    try {
      await waitFor(async () => (await server.now("up == 1")).length === targets.length, { timeoutMs: 60_000 });
    } catch (cause) {
      await server.stop();
      throw new Error(`Prometheus did not scrape all targets:\n${server.#log}`, { cause });
    }
    return server;
  }

  now(query: string): Promise<Series[]> {
    return this.#query("query", { query });
  }

  /** Runs a range query from the server's start until now, with a step of two seconds. */
  history(query: string): Promise<Series[]> {
    return this.#query("query_range", {
      query,
      start: `${this.#startedSeconds}`,
      end: `${Date.now() / 1000}`,
      step: "2",
    });
  }

  /** The rules whose last evaluation failed or that never ran, as `name: error`. */
  async ruleErrors(): Promise<string[]> {
    type Rules = readonly { name: string; health: string; lastError?: string }[];
    const { data } = (await (await fetch(`${this.#url}/api/v1/rules`)).json()) as {
      data: { groups: { rules: Rules }[] };
    };
    const failed = data.groups.flatMap(({ rules }) => rules).filter(({ health }) => health !== "ok");
    return failed.map(({ name, health, lastError }) => `${name}: ${lastError ?? health}`);
  }

  async stop(): Promise<void> {
    if (this.#process.kill("SIGKILL")) await once(this.#process, "exit");
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #query(route: string, parameters: Labels): Promise<Series[]> {
    const body = new URLSearchParams(parameters);
    const response = await fetch(`${this.#url}/api/v1/${route}`, { method: "POST", body });
    const { error, data } = (await response.json()) as QueryReply;
    if (error !== undefined) throw new Error(`${parameters.query}: ${error}`);
    return data.result
      .map(({ metric, value, values = value ? [value] : [] }) => ({
        labels: metric,
        values: values.map(([, text]) => Number(text)).filter((number) => !Number.isNaN(number)),
      }))
      .filter(({ values }) => values.length > 0);
  }
}
