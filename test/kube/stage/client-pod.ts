/**
 * A pod that acts as an application: it reaches a Pika cluster through the Service, with redis-cli and ioredis.
 * The pod runs the product's image, because every Kubernetes under test has it. The scripts, ioredis and the host's redis-cli
 * with its libraries are copied in through `kubectl exec`. The pod meets the Pod Security level `restricted`.
 */

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import type { ListPlace } from "../../support/clients/list-writers.ts";
import { PROGRAM_LAYOUT } from "../images/layout.ts";
import type { LoadOptions, LoadReport } from "./pod-load.ts";

const ROOT = join(import.meta.dirname, "../../..");
const FOLDER = "/work";
const CLIENT_PACKAGE = "node_modules/ioredis";
const [LOAD, BANK] = ["test/kube/stage/pod-load.ts", "test/kube/stage/pod-transfers.ts"];
/** The source files that are copied into the pod: the two scripts and their imports. */
const SOURCES = [
  LOAD,
  BANK,
  "test/support/clients/list-writers.ts",
  "test/support/clients/swinging-values.ts",
  "test/support/wait-for.ts",
  "node/base/clock.ts",
];

/** Runs kubectl in the pod's namespace, and returns its stdout. */
export type Kubectl = (args: readonly string[], input?: string) => Promise<string>;

export interface ClientPodOptions {
  readonly name: string;
  readonly image: string;
  /** The host name of the Pika cluster's Service. */
  readonly host: string;
  readonly port: number;
  /** The Kubernetes node to run on. If absent, the scheduler chooses one. */
  readonly nodeName?: string;
}

/** The report of a finished write load, with the name of its run. */
export type FinishedLoad = LoadReport & { readonly run: string };

/** A write load that is still running. */
export interface RunningLoad {
  /** Stops the writers and returns their report. */
  stop(): Promise<FinishedLoad>;
}

const UNPACK = `const fs = require("node:fs"), path = require("node:path");
for (const [name, content] of Object.entries(JSON.parse(fs.readFileSync(0, "utf8")))) {
  fs.mkdirSync(path.dirname(name), { recursive: true });
  fs.writeFileSync(name, Buffer.from(content, "base64"), { mode: 0o755 });
}`;

export class ClientPod {
  readonly #options: ClientPodOptions;
  readonly #kubectl: Kubectl;

  constructor(options: ClientPodOptions, kubectl: Kubectl) {
    this.#options = options;
    this.#kubectl = kubectl;
  }

  /** Creates the pod, waits until it is ready, and copies the tools into it. */
  async start(): Promise<void> {
    await this.#kubectl(["apply", "-f", "-"], JSON.stringify(this.#manifest()));
    const { name } = this.#options;
    await this.#kubectl(["wait", "--for=condition=Ready", "--timeout=150s", `pod/${name}`]);
    await this.copyTools();
  }

  /** Copies the tools into the pod's folder /work. */
  async copyTools(): Promise<void> {
    await this.#exec([PROGRAM_LAYOUT.node, "-e", UNPACK], JSON.stringify({ ...clientFiles(), ...redisCliFiles() }));
  }

  /** Runs redis-cli in the pod, and returns its trimmed output. */
  async redis(...args: readonly string[]): Promise<string> {
    const { host, port } = this.#options;
    const library = ["--library-path", `${FOLDER}/lib`];
    const program = [`${FOLDER}/lib/loader`, ...library, `${FOLDER}/redis-cli`, "-h", host, "-p", `${port}`];
    return (await this.#exec([...program, ...args])).trim();
  }

  /**
   * Starts a write load in the pod, and resolves once its first writes are acknowledged.
   * @param run a unique name for this load.
   */
  async load(run: string, options: Partial<Omit<LoadOptions, "folder" | "run">> = {}): Promise<RunningLoad> {
    const ended = this.#run<LoadReport>("load", { run, folder: FOLDER, ...options });
    // Avoid an unhandled rejection. `stop` awaits this promise later.
    ended.catch(() => undefined);
    await this.#run("begun", { run, folder: FOLDER });
    return {
      stop: async () => {
        await this.#stop(run);
        return { ...(await ended), run };
      },
    };
  }

  /**
   * Reads back the lists that a load has written, and returns the first ten faults, such as lost, doubled or reordered writes.
   * @param place overrides the host, table or login, for example to check a restored copy.
   */
  faults({ run }: { readonly run: string }, place: Partial<ListPlace> = {}): Promise<string[]> {
    return this.#run<string[]>("check", { run, folder: FOLDER, ...place });
  }

  /**
   * Runs a subcommand of pod-transfers.ts in the pod.
   * @param options the connection options, which may override the host.
   */
  transfers<T>(verb: "open" | "transfer" | "audit" | "receipts", options: object): Promise<T> {
    return this.#run<T>(verb, options, BANK);
  }

  /**
   * Starts bank transfers that continue through failures. `stop` returns the ids of the acknowledged transfers.
   * @param run a unique name for this load.
   */
  endure(run: string, options: object): { stop(): Promise<string[]> } {
    const ended = this.#run<string[]>("endure", { run, ...options }, BANK);
    // Avoid an unhandled rejection. `stop` awaits this promise later.
    ended.catch(() => undefined);
    return { stop: () => this.#stop(run).then(() => ended) };
  }

  #stop(run: string): Promise<string> {
    return this.#exec([PROGRAM_LAYOUT.node, "-e", `require("node:fs").writeFileSync("${FOLDER}/stop-${run}", "")`]);
  }

  async #run<T>(verb: string, options: object, script = LOAD): Promise<T> {
    const { host, port } = this.#options;
    const text = JSON.stringify({ host, port, ...options });
    return JSON.parse(await this.#exec([PROGRAM_LAYOUT.node, `${FOLDER}/${script}`, verb, text])) as T;
  }

  #exec(command: readonly string[], input?: string): Promise<string> {
    const flags = input === undefined ? [] : ["-i"];
    return this.#kubectl(["exec", ...flags, this.#options.name, "--", ...command], input);
  }

  #manifest(): unknown {
    const { name, image, nodeName } = this.#options;
    const security = { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ["ALL"] } };
    const container = {
      name: "client",
      image,
      command: [PROGRAM_LAYOUT.node, "-e", `process.once("SIGTERM", () => process.exit()); setInterval(() => {}, 1e6)`],
      securityContext: security,
      volumeMounts: [{ name: "work", mountPath: FOLDER }],
    };
    return {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name, labels: { app: name } },
      spec: {
        terminationGracePeriodSeconds: 1,
        automountServiceAccountToken: false,
        ...(nodeName === undefined ? {} : { nodeSelector: { "kubernetes.io/hostname": nodeName } }),
        securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: "RuntimeDefault" } },
        containers: [container],
        volumes: [{ name: "work", emptyDir: {} }],
      },
    };
  }
}

/** Returns the scripts, ioredis and its dependencies as base64, keyed by their paths in the pod. */
function clientFiles(): Record<string, string> {
  const lock = readFileSync(join(ROOT, "package-lock.json"), "utf8");
  const { packages } = JSON.parse(lock) as {
    readonly packages: Readonly<Record<string, { readonly dependencies?: Readonly<Record<string, string>> }>>;
  };
  const needed = new Set([CLIENT_PACKAGE]);
  for (const path of needed) {
    for (const name of Object.keys(packages[path]?.dependencies ?? {})) needed.add(`node_modules/${name}`);
  }
  const files: Record<string, string> = { [`${FOLDER}/package.json`]: encode(Buffer.from(`{"type":"module"}`)) };
  for (const path of SOURCES) files[`${FOLDER}/${path}`] = encode(readFileSync(join(ROOT, path)));
  for (const folder of needed) {
    for (const name of readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })) {
      const path = join(ROOT, folder, name);
      if (/\.(js|json|cjs|mjs)$/.test(name) && statSync(path).isFile()) {
        files[`${FOLDER}/${folder}/${name}`] = encode(readFileSync(path));
      }
    }
  }
  return files;
}

/** Returns the host's redis-cli, its shared libraries and the dynamic loader as base64, keyed by their paths in the pod. */
function redisCliFiles(): Record<string, string> {
  const program = execFileSync("sh", ["-c", "command -v redis-cli"], { encoding: "utf8" }).trim();
  const linked = execFileSync("ldd", [program], { encoding: "utf8" });
  const files: Record<string, string> = { [`${FOLDER}/redis-cli`]: encode(readFileSync(realpathSync(program))) };
  for (const [, path = ""] of linked.matchAll(/(\/\S+) \(0x/g)) {
    const name = /\/ld-linux/.test(path) ? "loader" : basename(path);
    files[`${FOLDER}/lib/${name}`] = encode(readFileSync(realpathSync(path)));
  }
  return files;
}

function encode(bytes: Buffer): string {
  return bytes.toString("base64");
}
