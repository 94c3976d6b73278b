/** Reports nodes that are short of disk space, cannot write, or have damaged data. Pure. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeLoad } from "../../../node/meta/api/manager-api.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import { describeForecast, NEAR_FULL_SECONDS } from "../../../node/meta/reports/disk-forecast.ts";
import { listRunning, type Member, namesOf, type RuleInput, type TableFacts } from "../facts.ts";
import { type Explanation, makeFinding } from "../finding.ts";
import { joinNames, nameTables } from "../wording.ts";
import { EXPIRY_REMEDY, listLateTables } from "./expiry.ts";

const DISK_REASONS = ["DiskFull", "DiskWriteFailed", "DiskSpaceLow"] as const;
type DiskReason = (typeof DISK_REASONS)[number];

const REASON_OF_STATE: ReadonlyMap<string, DiskReason> = new Map([
  ["Full", "DiskFull"],
  ["WriteFailed", "DiskWriteFailed"],
  ["Low", "DiskSpaceLow"],
]);
const TITLES: Readonly<Record<DiskReason, string>> = {
  DiskFull: "The disk is full",
  DiskWriteFailed: "The disk fails writes",
  DiskSpaceLow: "Disk space is low",
};

/**
 * Keeps `DiskFillingUp` from flapping. The finding appears if the disk is forecast to be full within NEAR_FULL_SECONDS.
 * It clears only when the forecast reaches this multiple of that time.
 */
const FORECAST_HYSTERESIS = 1.5;

/**
 * Reports disks that will soon be full. Nodes that are already low on space are skipped, because their finding from
 * `findDiskFaults` includes the forecast.
 */
export function findFillingDisks(input: RuleInput): Finding[] {
  const known = input.previous.filter(({ reason }) => reason === "DiskFillingUp").flatMap(({ nodes = [] }) => nodes);
  const found = listRunning(input).filter(({ name, load, diskForecast }) => {
    if (diskForecast === undefined || !load || reasonOf(load) !== undefined) return false;
    return diskForecast.fullInSeconds < (known.includes(name) ? FORECAST_HYSTERESIS : 1) * NEAR_FULL_SECONDS;
  });
  if (found.length === 0) return [];
  const names = namesOf(found);
  const explanation = {
    text: `at the present rate the disk will soon be full on ${listSome(names)}`,
    remedy: "raise spec.nodes.storage.size or maxSize, add nodes or delete data",
  };
  return [
    makeFinding("DiskFillingUp", {
      title: `The disk is filling up on ${joinNames(names)}`,
      ...blameExpiry(explanation, found, input.tables),
      nodes: names,
      figures: found.map(measure),
    }),
  ];
}

/**
 * Returns one finding for each kind of disk fault, with all affected nodes.
 * Its severity is "error" if one of those nodes leads slots and refuses writes, and otherwise "warning".
 */
export function findDiskFaults({ nodes, tables }: RuleInput): Finding[] {
  return DISK_REASONS.flatMap((reason) => {
    const found = nodes.filter(({ isAlive, load }) => isAlive && load && reasonOf(load) === reason);
    if (found.length === 0) return [];
    const refusesWrites = reason !== "DiskSpaceLow" && found.some(({ leads }) => leads > 0);
    const isSpace = reason !== "DiskWriteFailed";
    const explanation = {
      text: describe(reason, found, refusesWrites),
      remedy: isSpace
        ? "raise spec.nodes.storage.size, add nodes or delete data"
        : "check the volume and the kernel log",
    };
    return makeFinding(reason, {
      severity: refusesWrites ? "error" : "warning",
      title: `${TITLES[reason]} on ${joinNames(namesOf(found))}`,
      // A full disk needs room first, and can itself hold up the expiry.
      ...(reason === "DiskSpaceLow" ? blameExpiry(explanation, found, tables) : explanation),
      nodes: namesOf(found),
      figures: [...found.map(measure), ...(isSpace && tables.length > 1 ? nameLargestTable(found, tables) : [])],
    });
  });
}

/** Names expiry as the likely cause of a shortage of space, if it is behind on one of the nodes. */
function blameExpiry(plain: Explanation, nodes: readonly Member[], tables: readonly TableFacts[]): Explanation {
  const late = listLateTables(nodes, tables).map(({ table }) => table.name);
  if (late.length === 0) return plain;
  return {
    text: `${plain.text}, probably because the expiry of ${nameTables(late)} is behind`,
    remedy: `${EXPIRY_REMEDY}; to gain time, raise spec.nodes.storage.size`,
  };
}

function reasonOf({ disk }: NodeLoad): DiskReason | undefined {
  return disk && REASON_OF_STATE.get(disk.state);
}

function describe(reason: DiskReason, nodes: readonly Member[], refusesWrites: boolean): string {
  const names = listSome(
    nodes.map(({ name, load }) => {
      const errorCode = load?.disk?.errorCode;
      return errorCode === undefined || errorCode === "ENOSPC" ? name : `${name} (${errorCode})`;
    }),
  );
  if (reason === "DiskSpaceLow") return `disk space is low on ${names}`;
  const spared = "no slot is led there, so clients can still write, but replicas there can fall behind";
  if (reason === "DiskFull")
    return `the disk is full on ${names}: ${refusesWrites ? "writes to the slots led there are refused" : spared}`;
  return `the disk fails writes on ${names}: ${refusesWrites ? "writes to the slots led there fail" : spared}`;
}

function measure({ name, load, diskForecast }: Member): string {
  const { disk, roomBytes = 0 } = load ?? {};
  const free = disk ? `${formatBytes(disk.availableBytes)} of ${formatBytes(disk.sizeBytes)} free, ` : "";
  const forecast = describeForecast(diskForecast);
  return `${name}: ${free}${formatBytes(roomBytes)} above the watermark${forecast ? `, ${forecast}` : ""}`;
}

function nameLargestTable(nodes: readonly Member[], tables: readonly TableFacts[]): string[] {
  const sizes = new Map<TableId, number>();
  for (const [id, , bytes] of nodes.flatMap(({ load }) => load?.tables ?? []))
    sizes.set(id, (sizes.get(id) ?? 0) + bytes);
  return tables
    .map(({ id, name }) => ({ name, bytes: sizes.get(id) ?? 0 }))
    .filter(({ bytes }) => bytes > 0)
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, 1)
    .map(({ name, bytes }) => `the largest table led there is ${name}, with ${formatBytes(bytes)}`);
}

/**
 * Reports running nodes with damaged data. A damaged node keeps running only if it has the only copy of some slot.
 * Otherwise it stops at once, so that other replicas can replace it.
 */
export function findDamage({ nodes }: RuleInput): Finding[] {
  return nodes.flatMap(({ name, isAlive, load }) => {
    const damage = isAlive ? load?.storage?.damage : undefined;
    if (damage === undefined) return [];
    return makeFinding("DataDamaged", {
      title: `${name} has damaged data`,
      text: `${name} has damaged data, and commands that need them fail (docs/operations/troubleshoot.md): ${damage}`,
      nodes: [name],
    });
  });
}
