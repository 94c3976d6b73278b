/**
 * Decides for which of one reader's slots old log is loaded next. Pure.
 *
 * All slots share the log, so a slot that walked it alone would read the entries of all the others too.
 * Slots of one table that are near each other therefore form a convoy, whose front waits for its rear.
 * Slots of different tables, and slots far apart, never wait for each other: a quiet table must not wait for a busy one.
 * Only the rearmost convoy reads at full speed, so it tends to catch up with the others, and to share their reads.
 */

/** A slot belongs to a convoy if it is at most this far ahead of the convoy's rear. */
const CONVOY_BYTES = 8 * 1024 * 1024;
/** If no slot of a convoy has moved for this long, its front stops waiting. The rear is blocked, or its stream has been closed. */
export const STALL_MS = 500;

/** Where a reader is in one slot. */
export interface ConvoyMember {
  readonly table: number;
  /** The offset of the next bytes to read, counted through all segments. */
  readonly position: number;
  /** Whether the reader waits for those bytes. Otherwise it is expected to come back for them. */
  readonly isWaiting: boolean;
  /** When the reader last advanced or was woken, in monotonic ms. */
  readonly movedMs: number;
}

export interface ConvoyPlan<Member> {
  /** The waiting slots that are served at once, rearmost first. */
  readonly due: Member[];
  /** The waiting slots that are served at a limited rate. The convoy nearest to the log's end is first, because it ends soonest. */
  readonly paced: Member[];
  /** The slots that their convoy leaves behind. */
  readonly stalled: Member[];
  /** The position of each convoy's rear. */
  readonly rears: number[];
}

/**
 * @param members in ascending order of position.
 * @param options.leadBytes how far ahead of its convoy's rear a slot may begin a load.
 */
export function planConvoys<Member extends ConvoyMember>(
  members: readonly Member[],
  { nowMs, leadBytes }: { readonly nowMs: number; readonly leadBytes: number },
): ConvoyPlan<Member> {
  const stalled: Member[] = [];
  const rears: number[] = [];
  const ready: Member[][] = [];
  let rearmost = Number.POSITIVE_INFINITY;
  for (const convoy of formConvoys(members)) {
    const first = convoy.find(({ isWaiting }) => isWaiting);
    const isStill = convoy.every(({ movedMs }) => nowMs - movedMs >= STALL_MS);
    if (isStill && first !== undefined && first.position > rearOf(convoy) + leadBytes) {
      stalled.push(...convoy.splice(0, convoy.indexOf(first)));
    }
    const rear = rearOf(convoy);
    rears.push(rear);
    if (isStill && first === undefined) continue;
    rearmost = Math.min(rearmost, rear);
    ready.push(convoy.filter(({ isWaiting, position }) => isWaiting && position <= rear + leadBytes));
  }
  const isDue = ({ position }: Member): boolean => position <= rearmost + leadBytes;
  const due = ready.flatMap((convoy) => convoy.filter(isDue)).sort((a, b) => a.position - b.position);
  const paced = ready.toReversed().flatMap((convoy) => convoy.filter((member) => !isDue(member)));
  return { due, paced, stalled, rears };
}

/** Returns the convoys in ascending order of their rears. */
function formConvoys<Member extends ConvoyMember>(members: readonly Member[]): Member[][] {
  const convoys: Member[][] = [];
  const latest = new Map<number, Member[]>();
  for (const member of members) {
    const convoy = latest.get(member.table);
    if (convoy !== undefined && member.position <= rearOf(convoy) + CONVOY_BYTES) convoy.push(member);
    else {
      const formed = [member];
      convoys.push(formed);
      latest.set(member.table, formed);
    }
  }
  return convoys;
}

function rearOf(convoy: readonly ConvoyMember[]): number {
  return (convoy[0] as ConvoyMember).position;
}
