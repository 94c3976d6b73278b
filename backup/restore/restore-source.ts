/** Opens the archive for a restore, and finds the moment that the restore's options select. */

import { OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { parseTime, resolveTime, type TypedTime } from "../../node/base/text/typed-time.ts";
import type { RestoreChoice } from "../../operator/cli/backup/restore-verb.ts";
import type { ImportDeps } from "../../operator/redis/patience.ts";
import type { RoutedServer } from "../../operator/redis/routed-server.ts";
import type { FixedMoment } from "../archive/moments.ts";
import { describeLayout, describeRanges, readLayout } from "../archive/table-layout.ts";
import { openStore } from "../store/open-store.ts";
import { ArchiveReader, type RestorePlan } from "./archive-reader.ts";
import { checkTargetClock } from "./core/notices.ts";

export interface OpenSource {
  readonly archive: ArchiveReader;
  readonly plan: RestorePlan;
}

export class RestoreSource {
  /** The parsed `--time` option. */
  readonly time: TypedTime | undefined;
  readonly #timeMs: number | undefined;
  readonly #request: RestoreChoice;
  readonly #deps: ImportDeps;
  #archive: ArchiveReader | undefined;

  /**
   * Parses `--time`. A relative time is resolved at once, against this machine's clock.
   * @throws OperatingError `InvalidOption`
   */
  constructor(request: RestoreChoice, deps: ImportDeps) {
    this.time = readTime(request.time);
    this.#timeMs = this.time && resolveTime(this.time, deps.clock.wallMs());
    this.#request = request;
    this.#deps = deps;
  }

  /**
   * Opens the archive, plans the restore, and prints the chosen table and moment.
   * @param fixed the moment from the journal, when resuming a restore.
   */
  async open(fixed: FixedMoment | undefined, target: RoutedServer | undefined): Promise<OpenSource> {
    const { clock, output } = this.#deps;
    const { table, backup, clusterId, ownClusterId, patience } = this.#request;
    const isRelative = fixed === undefined && this.time !== undefined && "agoMs" in this.time;
    const warning = target && checkTargetClock(target.nowMs() - clock.wallMs(), { isRelative });
    if (warning !== undefined) output.line(warning);
    const archive = new ArchiveReader(await openStore(this.#request, { clock }), patience, this.#deps);
    this.#archive = archive;
    const choice = { table, timeMs: this.#timeMs, backup: backup || undefined, clusterId: clusterId || undefined };
    output.status("finding the moment and its objects");
    const plan = await archive
      .plan({ ...choice, ownClusterId, clock: this.#request.clock }, fixed)
      .finally(() => output.status(""));
    const { moment } = plan;
    const slots = countOf(plan.slots.length, "slot");
    for (const note of moment.notes) output.line(note);
    const layout = describeLayout(readLayout(moment.table));
    const shape = layout === undefined ? slots : `${slots}, ${layout}`;
    output.line(`source: table ${moment.table.name} of cluster ${moment.table.clusterId}, ${shape}`);
    const splitKeys = target?.ranges?.all.slice(1).map(({ firstKey }) => String(firstKey));
    if (splitKeys !== undefined) output.line(`target: ${describeRanges(splitKeys)}`);
    output.line(`moment: ${formatTime(moment.timeMs)}`);
    return { archive, plan };
  }

  /**
   * Returns the advice for repeating an interrupted partial restore with the same moment.
   * If the user gave a relative time or none, the same command would now select a later moment.
   * The advice then includes an absolute `--time`.
   */
  describeRerun({ timeMs, isCheckpoint }: FixedMoment): string {
    const isFixed = this.time === undefined ? this.#request.backup !== "" || isCheckpoint : "timeMs" in this.time;
    return isFixed
      ? "run the same command again"
      : `run the command again with --time ${formatTime(this.#timeMs ?? timeMs)}`;
  }

  close(): void {
    this.#archive?.close();
  }
}

function readTime(text: string): TypedTime | undefined {
  if (text === "") return undefined;
  const time = parseTime(text);
  if (time.ok) return time.value;
  throw new OperatingError("InvalidOption", `--time ${JSON.stringify(text)} ${time.message}`);
}
