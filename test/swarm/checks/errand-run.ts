/**
 * Runs a step's errand, which is a heavy write that the fault may interrupt, and checks the data that the errand leaves behind.
 */

import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { logIn } from "../clients/connection-kinds.ts";
import { ERRANDS } from "../clients/errands.ts";
import { explain } from "../clients/load.ts";
import { clientPortOf, numberOf } from "../cluster/ports.ts";
import type { Scene } from "../faults/fault.ts";
import { clusterSettings, tableSettings } from "../plan/setup.ts";
import type { SwarmOperation } from "./episode.ts";
import type { Loss, TablePromise } from "./promises.ts";

/** The database number for errands. Neither the sequences nor the import in followed-redis.ts use it. */
const DATABASE = 7;
const WAIT_MS = 30_000;
const clock = new SystemClock();

export interface ErrandFacts extends Pick<SwarmOperation, "outcome" | "error"> {
  /** The result of `Errand.inspect`, such as `before` or `after`. */
  readonly state: string;
  readonly loss: Loss;
  readonly mayFail: boolean;
}

export function findErrandProblems({ outcome, error, state, loss, mayFail }: ErrandFacts): string[] {
  const errors = error === undefined || mayFail ? [] : [`it should see no error: ${error}`];
  // If the fault allows writes to vanish without a trace, the errand's initial data may be lost too, so accept any state.
  if (loss !== "none" && loss !== "saved") return errors;
  const allowed = [
    ...(outcome === "done" && loss === "none" ? [] : ["before", "partial"]),
    ...(outcome === "refused" ? [] : ["after"]),
  ];
  return allowed.includes(state) ? errors : [...errors, `its outcome is "${outcome}", and the table has: ${state}`];
}

export interface ErrandRun {
  /** Sends the command, and does not wait for its reply. */
  send(): void;
  /** The command as an operation. Undefined until it has ended. */
  readonly operation: SwarmOperation | undefined;
  /** Checks the errand's reply and data. Call it after the cluster has healed. */
  check(promise: TablePromise, facts: { readonly hit: readonly string[]; readonly isStarved: boolean }): Promise<void>;
}

/** Writes and replicates the errand's initial data. If that fails, records a violation and returns undefined. */
export async function prepareErrand({
  cluster,
  step,
  others,
  expect,
  fail,
  note,
}: Scene): Promise<ErrandRun | undefined> {
  const { name, place } = present(step.errand, "an errand");
  const errand = ERRANDS[name];
  const node = others.find((one) => numberOf(one) < 3) ?? "";
  const table = () => tableSettings(cluster.setup, step.table);
  const connect = () => logIn(clientPortOf(numberOf(node)), { table: table(), database: DATABASE, kinds: [] });
  const use = async (work: (connection: RespClient) => Promise<string[]>) => {
    const connection = await connect();
    return await work(connection).finally(() => connection.close());
  };
  const isPrepared = await expect(`preparation of ${name}`, () =>
    use(async (connection) => {
      const followerCount = table().replicas - 1;
      const replies = await connection.askAll([
        ["FLUSHDB"],
        ...errand.prepare(place),
        ["WAIT", followerCount, WAIT_MS],
      ]);
      return Number(replies.at(-1)) >= followerCount ? [] : [`WAIT finds ${replies.at(-1)} followers`];
    }),
  );
  if (!isPrepared) return undefined;
  const [sender, command] = [await connect(), errand.command(place)];
  let result: SwarmOperation | undefined;
  return {
    get operation() {
      return result;
    },
    send() {
      const write = { kind: "write", table: step.table, key: name, value: 0, mayReadStale: false } as const;
      const sentMs = clock.monotonicMs();
      void sender
        .ask(...command)
        .then(() => ({ outcome: "done" as const }), explain)
        .then((ended) => {
          result = { ...write, node: `${numberOf(node)}`, sentMs, endedMs: clock.monotonicMs(), ...ended };
          sender.close();
        });
    },
    async check({ loss, mayFail }, { hit, isStarved }) {
      await expect(`reply to ${name}`, () => (result ? [] : [`${command[0]} still runs`]));
      const ended = result;
      if (ended === undefined) return;
      const lacksMemory = clusterSettings(cluster.setup).memoryBytes !== undefined && ended.error?.startsWith("OOM");
      const isExcused = mayFail || isStarved || hit.includes(node) || lacksMemory === true;
      await expect(`read after ${name}`, () =>
        use(async (connection) => {
          const state = await errand.inspect(connection, place);
          note(`${name}: ${ended.error ?? ended.outcome}; the table has: ${state}`);
          for (const problem of findErrandProblems({ ...ended, state, loss, mayFail: isExcused })) fail(name, problem);
          return [];
        }),
      );
      await expect(`flush after ${name}`, () => use((connection) => connection.ask("FLUSHDB").then(() => [])));
    },
  };
}
