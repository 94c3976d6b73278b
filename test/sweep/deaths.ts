/**
 * Lists the crash points (deaths) of the operator that the kill sweep must cover, and distributes them over test runs.
 * A restarted operator knows only the stored state, so killing it tests as much as killing the first operator.
 * One cluster can therefore serve for several crashes in each phase.
 */

export interface Death {
  /** The name of the write at which the operator dies, such as `call putTable orders`. */
  readonly write: string;
  /**
   * The number of the write among the phase's writes of the same name, starting at 1.
   * The count continues across operator restarts.
   */
  readonly occurrence: number;
  readonly when: "before" | "after";
}

/** Returns two crash points for each write of a phase: one before the write and one after it. */
export function deathsAt(writes: readonly string[]): Death[] {
  const counts = new Map<string, number>();
  return writes.flatMap((write) => {
    const occurrence = (counts.get(write) ?? 0) + 1;
    counts.set(write, occurrence);
    return (["before", "after"] as const).map((when) => ({ write, occurrence, when }));
  });
}

/**
 * Whether the write depends on timing, so that another run may not send it. Such writes are:
 * - an intermediate status, because a status is written at most once a second;
 * - a repeated eviction or deletion, which is sent until the operator's cache shows the first one;
 * - a repeated drain or retire request to the manager, after a move has changed the epoch.
 */
export function comesByChance({ write, occurrence }: Death): boolean {
  return write.endsWith("/status") || (occurrence > 1 && /^delete |drain|retire|\/eviction$/.test(write));
}

/**
 * Whether the crash point needs a run without other crashes in its phase. After an earlier crash, the new operator may repeat a
 * write, and the repetition would be mistaken for the write's next occurrence.
 */
function needsOwnRun(death: Death): boolean {
  return death.occurrence > 1 && !comesByChance(death);
}

/**
 * Distributes the crash points of consecutive phases over as few runs as possible.
 * Crash points that share a run are as far apart as possible. The result is indexed by run and then by phase.
 */
export function dealDeaths(phases: readonly (readonly Death[])[], mostInPhase: number): Death[][][] {
  const parted = phases.map((deaths) => ({
    alone: deaths.filter(needsOwnRun),
    sharing: deaths.filter((death) => !needsOwnRun(death)),
  }));
  const runCount = Math.max(
    ...parted.map(({ alone, sharing }) => alone.length + Math.ceil(sharing.length / mostInPhase)),
  );
  return Array.from({ length: runCount }, (_, run) =>
    parted.map(({ alone, sharing }) => {
      const sharedCount = runCount - alone.length;
      if (run < sharedCount) return sharing.filter((_, index) => index % sharedCount === run);
      return alone.slice(run - sharedCount, run - sharedCount + 1);
    }),
  );
}
