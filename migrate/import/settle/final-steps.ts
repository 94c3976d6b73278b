/**
 * The "final steps" are everything that `pika import --follow` must do besides copying changed keys.
 * They copy consumer groups and functions, and check that the target has not lost acknowledged writes.
 * They use their own connections, because WAIT blocks a connection.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Address } from "../../../operator/redis/address.ts";
import { interrupted } from "../../../operator/redis/link.ts";
import { Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import { RoomWatch } from "../../../operator/redis/writer/target-room.ts";
import type { FinalOutcome, FinalSteps } from "../follow/ports.ts";
import { FunctionMirror } from "../functions.ts";
import { inDatabase } from "../import-steps.ts";
import type { Ends, Plan } from "../preflight.ts";
import { TargetSyncs } from "../target-syncs.ts";
import { idOf, type KeyName, RecentNames } from "./recent-names.ts";
import { compareSample } from "./sample-comparison.ts";
import { StreamSettler } from "./stream-settler.ts";
import { settleAll } from "./target-markers.ts";
import { TargetWatch } from "./target-watch.ts";

export interface FinalStepsOptions {
  /** The addresses as the user gave them. */
  readonly addresses: { readonly source: Address; readonly target: Address };
  readonly plan: Plan;
  /**
   * The numbers of the imported databases. The first is always 0, which means the database that each URL selects.
   * The caller may append more between calls.
   */
  readonly databases: readonly number[];
  readonly skipsFunctions: boolean;
  /** The user has passed --delete-extra. */
  readonly deletesExtra: boolean;
  readonly isResumed: boolean;
  /** Distinguishes this import's markers from those of another import into the same target. Default: the source's URL. */
  readonly markerSalt?: string;
  /** The memory limit for remembering the names of recently written keys. The names of streams have a separate limit of this size. */
  readonly maxNameBytes?: number;
}

/**
 * FinalSteps, plus the methods with which its owner starts and stops it. Calls must not overlap.
 * A call rejects if a command to the source or the target fails, and is then safe to retry.
 */
export interface OwnedFinalSteps extends FinalSteps {
  /**
   * Starts watching the target for lost writes. Call it before the import's first write.
   * @throws OperatingError `Unfit` if the target refuses a command that this needs.
   */
  start(): Promise<void>;
  /** Deletes the work keys in the target. Call neither `run` nor `maintain` afterwards, because they would write the keys again. */
  end(): Promise<void>;
  /** What the target has not confirmed about the durability of the writes. */
  readonly syncs: Pick<TargetSyncs, "check" | "takeNotices">;
  /** The connections through which the final steps write to the target. */
  readonly targets: readonly Server[];
  /** Closes the connections. Idempotent. */
  stop(reason: unknown): void;
}

const NAME_BYTES = 32 * 1024 * 1024;
/** The estimated fixed cost of `run`: its round trips and the comparison of the sample. */
const FIXED_MS = 300;
/**
 * The interval for copying function libraries. They are copied early, and not only at the end, so that the user learns of a
 * refused library before stopping the application's writes.
 */
const FUNCTIONS_MS = 60_000;

export function createFinalSteps(options: FinalStepsOptions, deps: { readonly clock: Clock }): OwnedFinalSteps {
  return new ServerFinalSteps(options, deps.clock);
}

class ServerFinalSteps implements OwnedFinalSteps {
  readonly syncs: TargetSyncs;
  readonly #options: FinalStepsOptions;
  readonly #ends = new Map<number, Ends>();
  readonly #targets: Server[] = [];
  readonly #observer: Server;
  readonly #recent: RecentNames;
  readonly #streams: StreamSettler;
  readonly #functions: FunctionMirror | undefined;
  readonly #watch: TargetWatch;
  readonly #room: RoomWatch;
  readonly #clock: Clock;
  /**
   * A message for the user, set once the target has evicted keys.
   * It stays set even if `evicted_keys` returns to 0, because a failover or a restart resets that counter.
   */
  #eviction: string | undefined;
  #functionLosses: readonly string[] = [];
  #functionsDueMs = 0;
  #stoppedBy: unknown;

  constructor(options: FinalStepsOptions, clock: Clock) {
    const { addresses, plan, deletesExtra, isResumed, maxNameBytes = NAME_BYTES } = options;
    this.#options = options;
    this.#clock = clock;
    this.#openDatabases();
    this.#observer = new Server(addresses.target, clock);
    this.syncs = new TargetSyncs(this.#observer, plan.target);
    this.#recent = new RecentNames(maxNameBytes);
    this.#streams = new StreamSettler({ ends: this.#ends, plan, maxNameBytes }, clock);
    // `--delete-extra` deletes the target's extra function libraries only if the import covers all of its databases.
    // Libraries are shared by all databases, so the clients of another database may need them.
    const ownsAll = deletesExtra && addresses.target.database === undefined;
    this.#functions = options.skipsFunctions
      ? undefined
      : new FunctionMirror(this.#ends.get(0) as Ends, plan, { ownsAll, isResumed });
    const watched = {
      servers: this.#targets,
      observer: this.#observer,
      facts: plan.target,
      syncs: this.syncs,
      salt: options.markerSalt ?? addresses.source.label,
    };
    this.#watch = new TargetWatch(watched, { names: this.#recent, clock });
    this.#room = new RoomWatch(addresses.target, clock);
  }

  get expectedMs(): number {
    return FIXED_MS + this.#streams.expectedMs;
  }

  get mayMissEvictions(): boolean {
    return this.#room.isBlind;
  }

  get targets(): readonly Server[] {
    return this.#targets;
  }

  noteStream(key: Buffer, database: number): void {
    this.#streams.note({ key, database });
  }

  noteWritten(key: Buffer, database: number): void {
    this.#recent.add(key, database);
  }

  async start(): Promise<void> {
    this.#openDatabases();
    // Call `identify` only for its side effect: each connection learns the addresses of the other nodes in its cluster.
    await settleAll(this.#listServers().map(identify));
    await this.#room.begin(this.#options.isResumed);
    await this.#functions?.begin();
    await this.#watch.check(false).catch((error: unknown) => {
      if (codeOf(error) !== "Refused") throw error;
      const needs = "WAIT, INFO, CLUSTER INFO and CLUSTER SLOTS, and GET, SET and DEL on the keys pika-import:*";
      const message = `${messageOf(error)}; to notice lost writes, --follow needs ${needs} in the target`;
      throw new OperatingError("Unfit", message, { cause: error });
    });
    if (await this.syncs.isRefused())
      throw new OperatingError("Unfit", "to sync its writes, --follow needs WAITAOF in an asynchronous table");
  }

  async maintain(): Promise<FinalOutcome> {
    this.#openDatabases();
    await settleAll([this.#check(false), this.#findEvictions()]);
    // Ignore connection failures in these two steps, which need the source.
    // The target must still be checked while the source is down.
    await settleAll([this.#streams.survey(), this.#syncFunctionsIfDue()]).catch((error: unknown) => {
      if (codeOf(error) !== "Interrupted") throw error;
    });
    const { differing, resetReason } = this.#watch.takeDoubts();
    return { differing, resetReason, losses: this.#functionLosses, eviction: this.#eviction };
  }

  async #syncFunctionsIfDue(): Promise<void> {
    if (this.#clock.monotonicMs() < this.#functionsDueMs) return;
    this.#functionLosses = (await this.#functions?.sync()) ?? [];
    this.#functionsDueMs = this.#clock.monotonicMs() + FUNCTIONS_MS;
  }

  async run(): Promise<FinalOutcome> {
    this.#openDatabases();
    const losses: string[] = [];
    let unequal: readonly KeyName[] = [];
    const compare = async () => {
      const found = await compareSample(this.#recent, { ends: this.#ends, plan: this.#options.plan }, this.#clock);
      unequal = found.differing;
      losses.push(...found.losses, ...((await this.#functions?.sync()) ?? []));
    };
    const streams = await this.#streams.settle(() => settleAll([compare(), this.#findEvictions()]));
    // Check the target for lost writes last, so that the check covers the writes and reads of the steps above.
    await this.#check(true);
    const doubts = this.#watch.takeDoubts();
    const { isDisturbed, resetReason } = doubts;
    const differing = [...doubts.differing, ...streams.differing, ...(isDisturbed ? unequal : [])];
    losses.push(...streams.losses);
    if (!isDisturbed) {
      const doubted = new Set(doubts.differing.map(idOf));
      unequal = unequal.filter((name) => !doubted.has(idOf(name)));
      return { differing, unequal, resetReason, losses, eviction: this.#eviction, busyKeys: streams.busyKeys };
    }
    if (differing.length > 0 || resetReason !== undefined) return { differing, resetReason, losses: [] };
    throw interrupted("the target may have failed over during the final steps");
  }

  async end(): Promise<void> {
    await this.#watch.removeMarkers();
    // A power cut must not bring the work keys back into a table.
    await this.syncs.sync();
  }

  stop(reason: unknown): void {
    this.#stoppedBy ??= reason;
    for (const server of this.#listServers()) server.close(reason);
    this.#room.close(reason);
  }

  #listServers(): Server[] {
    return [...[...this.#ends.values()].flatMap(({ source, target }) => [source, target]), this.#observer];
  }

  #openDatabases(): void {
    if (this.#stoppedBy !== undefined) throw this.#stoppedBy;
    const { addresses, databases } = this.#options;
    const [first] = this.#ends.values();
    for (const database of databases.filter((number) => !this.#ends.has(number))) {
      const [source, target] = (["source", "target"] as const).map((side) => {
        const server = new Server(inDatabase(addresses[side], database), this.#clock);
        server.otherNodes = first?.[side].otherNodes ?? [];
        return server;
      }) as [Server, Server];
      this.#ends.set(database, { source, target });
      this.#targets.push(target);
    }
  }

  async #check(isFinal: boolean): Promise<void> {
    await this.#watch.check(isFinal);
    if (!this.#watch.isEmptied) return;
    await this.#findEvictions();
    // If the target evicts keys, a missing marker key may have been evicted, so do not treat it as a flush.
    // Copying all keys again would only cause more evictions. `run` reports the evictions to the user.
    if (this.#eviction !== undefined) this.#watch.isEmptied = false;
  }

  async #findEvictions(): Promise<void> {
    this.#eviction = (await this.#room.findLosses())[0] ?? this.#eviction;
  }
}
