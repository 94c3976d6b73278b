/** Reports slots that are not served, refuse writes or lack a replica. Tables with the same fault share a finding. Pure. */

import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { SlotCounts } from "../../../node/meta/api/manager-api.ts";
import { namesOf, type RuleInput, type TableFacts } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import type { Reason } from "../reasons.ts";
import { joinNames, nameTables } from "../wording.ts";

interface SlotFault {
  readonly reason: Reason;
  readonly count: (slots: SlotCounts) => number;
  readonly verb: readonly [singular: string, plural: string];
  /** The finding's text after its subject. The subject is a count such as `3 of 64 slots`. */
  readonly text: readonly [singular: string, plural: string];
  /** Builds the remedy text. `comeBack` is the advice to bring back the nodes that are down, or "" if no node is down. */
  readonly remedy: (comeBack: string, tables: readonly string[]) => string;
}

/** The slot faults, worst first. A table gets only the first fault that applies, because each implies the later ones. */
const FAULTS: readonly SlotFault[] = [
  {
    reason: "SlotsLost",
    count: ({ lost }) => lost,
    verb: ["has lost its data", "have lost their data"],
    text: [
      "has no replica left that has its data: it was on a node whose disk is lost",
      "have no replica left that has their data: it was on a node whose disk is lost",
    ],
    remedy: (_, tables) =>
      `\`pika accept-loss ${tables.length === 1 ? tables[0] : "TABLE"}\` lets them start again empty`,
  },
  {
    reason: "MajorityLost",
    count: ({ withoutMajority = 0 }) => withoutMajority,
    verb: ["has no majority", "have no majority"],
    text: [
      "has lost the majority of its replicas and is not served",
      "have lost the majority of their replicas and are not served",
    ],
    remedy: () =>
      "bring the missing nodes back. If their data is gone for good, `pika failover --accept-data-loss` continues with the surviving replicas",
  },
  {
    reason: "SlotsWithoutLeader",
    count: ({ total, withLeader }) => total - withLeader,
    verb: ["has no leader", "have no leader"],
    text: ["has no leader", "have no leader"],
    remedy: (comeBack) => comeBack,
  },
  {
    reason: "TooFewInSync",
    count: ({ refusingWrites = 0 }) => refusingWrites,
    verb: ["refuses writes", "refuse writes"],
    text: [
      "refuses writes, because fewer followers are in sync than minInSyncReplicas",
      "refuse writes, because fewer followers are in sync than minInSyncReplicas",
    ],
    remedy: (comeBack) => comeBack,
  },
  {
    reason: "ReplicasBehind",
    count: ({ underReplicated }) => underReplicated,
    verb: ["is under-replicated", "are under-replicated"],
    text: ["has a replica that is not in sync", "have a replica that is not in sync"],
    remedy: (comeBack) => comeBack,
  },
];

/** This fault is reported in addition to one of `FAULTS`, because it says what is at stake and they do not. */
const ON_ONE_COPY: SlotFault = {
  reason: "SlotsOnOneCopy",
  count: ({ onOneCopy = 0 }) => onOneCopy,
  verb: ["runs on one copy", "run on one copy"],
  text: ["runs on one copy, and cannot fail over", "run on one copy, and cannot fail over"],
  remedy: (comeBack) => comeBack,
};

export function findSingleCopies(input: RuleInput): Finding[] {
  const tables = input.tables.filter(({ isSettling, slots }) => !isSettling && ON_ONE_COPY.count(slots) > 0);
  return tables.length === 0 ? [] : [describe(ON_ONE_COPY, tables, input)];
}

export function findSlotFaults(input: RuleInput): Finding[] {
  const known = input.tables.filter(({ isSettling }) => !isSettling);
  const byFault = Map.groupBy(known, ({ slots }) => FAULTS.find(({ count }) => count(slots) > 0));
  return FAULTS.flatMap((fault) => {
    // Skip the tables for which the manager has already reported this fault, because its finding names the exact cause.
    const explained = new Set(input.reported.flatMap(({ reason, tables }) => (reason === fault.reason ? tables : [])));
    const tables = (byFault.get(fault) ?? []).filter(({ name }) => !explained.has(name));
    return tables.length === 0 ? [] : [describe(fault, tables, input)];
  });
}

function describe(fault: SlotFault, tables: readonly TableFacts[], { nodes, holdersOf }: RuleInput): Finding {
  const names = namesOf(tables);
  const slots = tables.reduce((sum, table) => sum + fault.count(table.slots), 0);
  const total = tables.reduce((sum, table) => sum + table.slots.total, 0);
  const down = namesOf(
    nodes.filter(({ name, word }) => word === "down" && tables.some((one) => holdersOf(one).has(name))),
  );
  return makeFinding(fault.reason, {
    title: `${countOf(slots, "slot")} of ${nameTables(names)} ${pluralize(slots, ...fault.verb)}`,
    text: `${slots} of ${countOf(total, "slot")} ${pluralize(slots, ...fault.text)}`,
    remedy: fault.remedy(down.length > 0 ? `bring ${joinNames(down)} back` : "", names),
    nodes: down,
    tables: names,
    slots,
  });
}
