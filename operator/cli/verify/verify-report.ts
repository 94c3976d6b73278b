/** Prints the result of `pika verify`: the slots that failed or could not be checked, a summary, and remedies. */

import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import type { Output } from "../output.ts";
import { isSound, type ReplicaResult, type SlotVerdict } from "./slot-verdict.ts";

const SHOWN_HASH_DIGITS = 16;
const SHOWN_SLOTS = 10;
const LABELS: Readonly<Record<SlotVerdict["result"], string>> = {
  equal: "equal",
  read: "read without errors",
  different: "different",
  damaged: "damaged",
  notCompared: "not compared",
};

export interface VerifyReport {
  readonly table: string;
  /** Whether every slot passed. `pika verify` then exits with 0. */
  readonly isVerified: boolean;
  /** The number of keys in the slots that were read, counting one replica of each. */
  readonly keyCount: number;
  /** The number of slots with each result. */
  readonly counts: Readonly<Record<SlotVerdict["result"], number>>;
  readonly slots: readonly SlotVerdict[];
}

export function summarize(table: string, slots: readonly SlotVerdict[]): VerifyReport {
  const counts = { equal: 0, read: 0, different: 0, damaged: 0, notCompared: 0 };
  let keyCount = 0;
  for (const { result, replicas, minority } of slots) {
    counts[result]++;
    const hashed = replicas.filter((replica) => replica.result === "hashed");
    keyCount += hashed.find(({ node }) => !minority.includes(node))?.keyCount ?? 0;
  }
  return { table, isVerified: slots.every(isSound), keyCount, counts, slots };
}

export function printReport({ table, keyCount, counts, slots }: VerifyReport, output: Output): void {
  const faulty = slots.filter(({ result }) => result === "different" || result === "damaged");
  for (const verdict of faulty) printSlot(table, verdict, output);
  printNotCompared(slots, output);
  const parts = Object.entries(LABELS).flatMap(([result, label]) => {
    const count = counts[result as SlotVerdict["result"]];
    return count > 0 ? [`${count} ${label}`] : [];
  });
  output.line(`${table}: ${countOf(slots.length, "slot")}, ${countOf(keyCount, "key")}: ${parts.join(", ")}`);
  if (counts.read > 0) output.line("the table has one replica, so there is nothing to compare");
  if (counts.notCompared > 0) output.line("verify again when the causes above are gone; see `pika status`");
  if (faulty.length > 0) printRemedy(faulty, output);
}

function printSlot(table: string, { slot, result, index, replicas, minority }: SlotVerdict, output: Output): void {
  const what = result === "different" ? `the replicas differ at log index ${index}` : "a replica is damaged";
  output.line(`${table}/${slot}: ${what}`);
  const describe = (replica: ReplicaResult): string[] =>
    replica.result === "hashed"
      ? [
          `${replica.keyCount}`,
          replica.hash.slice(0, SHOWN_HASH_DIGITS),
          minority.includes(replica.node) ? "in the minority" : "",
        ]
      : ["-", "-", `${LABELS[replica.result]}: ${replica.reason}`];
  output.table(
    ["NODE", "ROLE", "KEYS", "HASH", "NOTE"],
    replicas.map((replica) => [replica.node, replica.isLeader ? "leader" : "follower", ...describe(replica)]),
  );
  output.line();
}

/** Prints the uncompared slots grouped by reason, because one node that is down affects many slots. */
function printNotCompared(slots: readonly SlotVerdict[], output: Output): void {
  const reasons = slots
    .filter(({ result }) => result === "notCompared")
    .flatMap(({ slot, replicas, missingCount }) => [
      ...replicas.flatMap((one) => (one.result === "hashed" ? [] : [{ slot, text: `${one.node}: ${one.reason}` }])),
      ...(missingCount > 0 ? [{ slot, text: `no node for ${countOf(missingCount, "replica")}` }] : []),
    ]);
  for (const [text, same] of Map.groupBy(reasons, (reason) => reason.text)) {
    const slots = same.map(({ slot }) => slot);
    output.line(`not compared: ${text} (${pluralize(same.length, "slot")} ${listSome(slots, { max: SHOWN_SLOTS })})`);
  }
}

function printRemedy(faulty: readonly SlotVerdict[], output: Output): void {
  output.line();
  if (faulty.some(({ replicas }) => !replicas.some(({ result }) => result === "hashed"))) {
    output.line("A damaged slot has no other replica that was read. Keep its node's data: it may be the only copy.");
    output.line("If the damaged replica leads and has followers, run `pika handover NODE`, and verify again.");
    return;
  }
  if (faulty.some(({ result, minority }) => result === "different" && minority.length === 0)) {
    output.line("Without a majority, the hashes do not show which replica is wrong. Check the nodes' logs and disks.");
  }
  const suspects = new Set(
    faulty.flatMap(({ minority, replicas }) => [
      ...minority,
      ...replicas.filter(({ result }) => result === "damaged").map(({ node }) => node),
    ]),
  );
  const named = suspects.size === 0 ? "the node with the wrong data" : [...suspects].join(", then ");
  const node = suspects.size === 1 ? named : "NODE";
  output.line(`To repair, refill ${named} from the other replicas:`);
  output.line(
    `  1. Check that every table on the node has a good replica elsewhere, and run \`pika handover ${node}\``,
  );
  output.line("  2. Give the node an empty disk. On Kubernetes, delete its claim and then its pod.");
  output.line("     On one machine, run pika down, move the node's directory away, and run pika up.");
  output.line("  3. When `pika status` says that the cluster is ready, verify again.");
}
