/** The state of one seed: its Redis servers and tables, the model of its imports and backups, and the administrator's shell. */

import { join } from "node:path";
import type { Contents } from "../migration/checker.ts";
import { freePort } from "../support/free-port.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Dice } from "../swarm/plan/dice.ts";
import { Violation } from "./invariants.ts";
import { keyOf, listSome } from "./keys.ts";
import { PASSWORD, Place, SMALL_MAXMEMORY } from "./place.ts";
import type { Route } from "./route.ts";
import type { PlaceSetup } from "./setup.ts";
import type { Site } from "./site.ts";

/** Something that the administrator or an application can do. */
export interface Step {
  /** Returns the step's current probability, relative to the other steps. Returns 0 if the step is impossible. */
  weight(world: World): number;
  /** @throws Violation if the step breaks an invariant. */
  run(world: World, dice: Dice): Promise<void>;
}

/** A run of `pika import --follow` that has begun to copy. */
export interface Job {
  readonly route: Route;
  readonly stateFile: string;
  readonly deletesExtra: boolean;
  readonly process: PikaProcess;
  /** The keys and key prefixes that other clients wrote in the target during the import. `changed` has those of the source. */
  readonly foreign: Set<string>;
  readonly changed: Set<string>;
  state: "running" | "stopped" | "finished";
  stoppedStep: number;
  hasReading: boolean;
}

/** A table's contents at the time of a named backup. */
export interface Moment {
  readonly place: Place;
  readonly backup: string;
  readonly contents: Contents;
  /** The prefix of the keys that an application was writing during the backup. The values of those keys are unknown. */
  readonly liveFamily: string | undefined;
}

export interface Standby {
  readonly name: string;
  readonly source: Place;
  /** Whether the standby's source table has been removed from the backup, or recreated. */
  isCutOff: boolean;
  isPromoted: boolean;
}

export class World {
  readonly seed: number;
  readonly site: Site;
  readonly places: Place[] = [];
  /** The runs of `pika import --follow`, by the name of their state file. */
  readonly jobs = new Map<string, Job>();
  readonly moments: Moment[] = [];
  /** The number of the step in which each table was removed from `spec.backup.tables`. */
  readonly unarchivedSteps = new Map<Place, number>();
  standby: Standby | undefined;
  step = 0;
  readonly trace: string[] = [];
  readonly #startMs = performance.now();
  readonly #patienceMs: number;
  readonly #servers: PikaProcess[] = [];
  readonly #commands: PikaProcess[] = [];

  constructor(seed: number, site: Site, patienceMs: number) {
    this.seed = seed;
    this.site = site;
    this.#patienceMs = patienceMs;
  }

  get running(): Job[] {
    return [...this.jobs.values()].filter(({ state }) => state === "running");
  }

  get lastOutput(): string {
    return this.#commands.at(-1)?.lastOutput ?? "";
  }

  /** Returns the running imports that have `place` as their source or their target, depending on `side`. */
  jobsAt(side: "source" | "target", place: Place): Job[] {
    return this.running.filter(({ route }) => route[side].place === place);
  }

  async addPlace(setup: PlaceSetup): Promise<Place> {
    const port = setup.kind === "table" ? this.site.cluster.clientPort(0) : await this.#startRedis(setup);
    const place = new Place(setup, port);
    this.places.push(place);
    this.note(`port ${port}: ${JSON.stringify(setup)}`);
    return place;
  }

  note(text: string): void {
    const seconds = ((performance.now() - this.#startMs) / 1000).toFixed(1);
    this.trace.push(`${String(this.step).padStart(3)} ${seconds.padStart(5)} s  ${text}`);
  }

  /** Records that a client other than `pika import --follow` has written these keys or key prefixes. */
  noteWrites(place: Place, names: readonly string[]): void {
    place.touchedStep = this.step;
    if (names.length > 0) place.writtenStep = this.step;
    for (const { foreign } of this.jobsAt("target", place)) for (const name of names) foreign.add(keyOf(name));
    for (const { changed } of this.jobsAt("source", place)) for (const name of names) changed.add(keyOf(name));
  }

  /**
   * Starts a shell command line in the cluster's directory.
   * The shell execs the line's last command, so signals reach that command.
   */
  start(line: string): PikaProcess {
    const { dataDir } = this.site.cluster;
    const environment = {
      PATH: `${join(dataDir, "bin")}:${process.env.PATH}`,
      PIKA_SOURCE_PASSWORD: PASSWORD,
      PIKA_TARGET_PASSWORD: PASSWORD,
      AWS_EC2_METADATA_DISABLED: "true",
    };
    this.note(`$ ${line.trim().replace(/\s+/g, " ")}`);
    const command = new PikaProcess(["-c", `cd "$0" && ${line.trim()}`, dataDir], { program: ["bash"], environment });
    this.#commands.push(command);
    return command;
  }

  /** Waits until the command has ended or the condition holds. */
  async watch(command: PikaProcess, isReached: () => boolean | Promise<boolean>): Promise<void> {
    await waitFor(() => command.hasEnded || isReached(), { timeoutMs: this.#patienceMs, what: "the command" });
  }

  /** Sends the signal, if any, and waits for the command to end. Returns its exit code, or the signal that killed it. */
  async end(command: PikaProcess, signal?: NodeJS.Signals): Promise<number | string> {
    if (signal !== undefined) command.signal(signal);
    await this.watch(command, () => false);
    const code = await command.ended();
    const reason = code === 0 || signal ? "" : `: ${command.output.trim().split("\n").at(-1)?.slice(0, 240)}`;
    this.note(`  ${signal ? `got ${signal}, and ` : ""}ended with ${code}${reason}`);
    return code;
  }

  run(line: string): Promise<number | string> {
    return this.end(this.start(line));
  }

  /**
   * Starts the next step. Marks the keys that running imports may delete, and the places that they and applications may write to.
   */
  beginStep(): void {
    this.step++;
    for (const job of this.running) {
      const { place } = job.route.target;
      place.release(job.route.covers);
      place.touchedStep = this.step;
    }
    for (const place of this.places.filter(({ writer }) => writer !== undefined)) {
      place.writer?.beginWatch();
      place.touchedStep = this.step;
    }
  }

  /** Checks that every server and table answers, and has lost no key that the step was not allowed to delete. */
  async audit(): Promise<void> {
    for (const place of this.places) {
      if (place.writer?.wasSteady === false) this.note(`  the application at ${place.name} has paused`);
      const lost = await place.audit().catch((error: Error) => {
        throw new Violation("consent", `${place.name} does not serve its keys: ${error.message}`);
      });
      if (lost.length > 0) throw new Violation("consent", `${place.name} has lost keys: ${listSome(lost)}`);
    }
  }

  async stop(): Promise<void> {
    await Promise.allSettled(this.places.map(({ writer }) => writer?.stop()));
    for (const place of this.places) place.disconnect();
    for (const command of this.#commands) command.signal("SIGKILL");
    await Promise.all(this.#servers.map((server) => server.stop("SIGKILL")));
  }

  async #startRedis({ settings, limit }: PlaceSetup): Promise<number> {
    const port = await freePort();
    const usual = { bind: "127.0.0.1", port, save: "", dir: this.site.cluster.dataDir, requirepass: PASSWORD };
    const options = { ...usual, ...settings, ...(limit && { maxmemory: SMALL_MAXMEMORY, "maxmemory-policy": limit }) };
    const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]);
    this.#servers.push(new PikaProcess(args, { program: ["redis-server"] }));
    return port;
  }
}
