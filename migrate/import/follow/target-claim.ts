/**
 * Prevents two runs of `pika import --follow` from using the same target database, where each would delete the other's keys.
 * A running import holds a *claim* key in each of its databases, and rewrites it once a second (docs/formats/import-state.md).
 *
 * The marker keys that detect lost writes (target-markers.ts) cannot serve as claims.
 * Another import does not know their names, and they are not updated while the source is down.
 */

import { type Clock, delay, every, type RepeatingTimer } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { type Server, unlessRefused } from "../../../operator/redis/server.ts";
import { workKeyOf } from "../../../operator/redis/writer/work-keys.ts";
import { settleAll } from "../settle/target-markers.ts";

export interface ClaimDeps {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** `targets` has a connection for each imported database. */
  readonly keyspaces: { readonly targets: readonly Server[] };
}

const RENEW_MS = 1000;
const CLAIM_SECONDS = 60;
/**
 * Another import counts as dead if its claim key has not been renewed for this many polls.
 * Counting polls, instead of using the key's TTL, avoids relying on the target's clock.
 */
const DEAD_POLLS = 50;
const POLL_MS = 100;

/**
 * Returns a message if another import is running into one of the target's databases.
 * @param formerRunId the last run with this state file, which is known to have ended.
 */
export async function findRival(
  formerRunId: string | undefined,
  { clock, signal, keyspaces }: ClaimDeps,
): Promise<string | undefined> {
  const watch = async (server: Server): Promise<string | undefined> => {
    const first = await readClaim(server);
    if (first === undefined || runIdOf(first) === formerRunId) return undefined;
    for (let poll = 0; poll < DEAD_POLLS; poll++) {
      await delay(clock, POLL_MS, signal);
      const claim = await readClaim(server);
      if (claim === undefined) break;
      if (claim !== first) return `another pika import --follow is running into ${describeDatabase(server)}`;
    }
    return undefined;
  };
  return (await settleAll(keyspaces.targets.map(watch))).find(Boolean);
}

/** Deletes this run's claim key in each target database. A claim that another run has overwritten is left alone. */
export async function releaseClaims(targets: readonly Server[], runId: string): Promise<void> {
  const release = async (server: Server) => {
    if (runIdOf(await readClaim(server)) === runId) await server.call(["DEL", nameClaim(server)]);
  };
  await settleAll(targets.map(release));
}

export class TargetClaim {
  readonly #runId: string;
  readonly #deps: ClaimDeps;
  /**
   * The run ids that are expected in a claim key. Any other id means that another import has taken over the target.
   * Besides this run's id, the set has the ids that this run has overwritten,
   * because a failover of the target can bring those back.
   */
  readonly #harmless: Set<string | undefined>;
  #renewalCount = 0;
  #timer: RepeatingTimer | undefined;

  constructor(runId: string, deps: ClaimDeps) {
    this.#runId = runId;
    this.#deps = deps;
    this.#harmless = new Set([runId, undefined]);
  }

  /**
   * Writes this run's claim key to each target database, overwriting any existing claim.
   * Then renews the claims until the signal aborts. Safe to retry after a rejection.
   */
  async start(fail: (error: unknown) => void): Promise<void> {
    const { clock, signal, keyspaces } = this.#deps;
    for (const claim of await settleAll(keyspaces.targets.map(readClaim))) this.#harmless.add(runIdOf(claim));
    await this.#renew();
    signal.throwIfAborted();
    const onFailure = (error: unknown) => {
      if (codeOf(error) !== "Interrupted") fail(error);
    };
    this.#timer = every(clock, RENEW_MS, () => this.#renew().catch(onFailure));
    signal.addEventListener("abort", () => this.#timer?.cancel());
  }

  /**
   * Reserves one more target database for this import. Call it before importing into that database.
   * Returns false if another running import has reserved it.
   */
  async extend(server: Server): Promise<boolean> {
    const owner = runIdOf(await readClaim(server));
    const rival = await findRival(this.#runId, { ...this.#deps, keyspaces: { targets: [server] } });
    if (rival !== undefined) return false;
    this.#harmless.add(owner);
    this.#deps.signal.throwIfAborted();
    await this.#renew([server]);
    return true;
  }

  /** Stops renewing the claims, and deletes them. Safe to retry. @throws OperatingError `TakenOver` */
  async end(): Promise<void> {
    await this.#timer?.stop();
    await this.#renew();
    await releaseClaims(this.#deps.keyspaces.targets, this.#runId);
  }

  async #renew(targets: readonly Server[] = this.#deps.keyspaces.targets): Promise<void> {
    const value = `${this.#runId} ${++this.#renewalCount}`;
    const renew = async (server: Server) => {
      if (!this.#harmless.has(runIdOf(await readClaim(server)))) {
        const finding = `another pika import --follow has taken over ${describeDatabase(server)} of the target`;
        throw new OperatingError("TakenOver", `${finding}: give each import its own table or database`);
      }
      await server.call(["SET", nameClaim(server), value, "EX", CLAIM_SECONDS]);
    };
    await settleAll(targets.map(renew));
  }
}

/**
 * Returns the name of the key that reserves a target database for one import.
 * The name depends on the database number. So if SWAPDB moves the key, it does not reserve the other database.
 */
function nameClaim({ address }: Server): Buffer {
  return workKeyOf(Buffer.from("0"), undefined, `claim ${address.database ?? 0}`).name;
}

async function readClaim(server: Server): Promise<string | undefined> {
  return (await unlessRefused(server.call(["GET", nameClaim(server)])))?.toString();
}

function runIdOf(claim: string | undefined): string | undefined {
  return claim?.split(" ")[0];
}

function describeDatabase({ address }: Server): string {
  return `database ${address.database ?? 0}`;
}
