/**
 * The deaths of an operator that a sweep must reach, and which of them share a run. A successor knows nothing but what is
 * stored, so it is as good a victim as the first operator, and one cluster serves for several deaths in each phase.
 */

export interface Death {
  /** The write's name. */
  readonly write: string;
  /** The first time that it is sent in a phase, by any operator, is 1. */
  readonly occurrence: number;
  readonly when: "before" | "after";
}

/** Each write of a phase, before and after it. */
export function deathsAt(writes: readonly string[]): Death[] {
  const counts = new Map<string, number>();
  return writes.flatMap((write) => {
    const occurrence = (counts.get(write) ?? 0) + 1;
    counts.set(write, occurrence);
    return (["before", "after"] as const).map((when) => ({ write, occurrence, when }));
  });
}

/**
 * A status in between, which is written at most once a second; an eviction or a deletion once more, until the cache shows
 * the first; a step at the manager once more, because a move changed the epoch: another run may not have it.
 */
export function comesByChance({ write, occurrence }: Death): boolean {
  return write.endsWith("/status") || (occurrence > 1 && /^delete |drain|retire|\/eviction$/.test(write));
}

/** A successor may repeat a write of the dead operator, and that would be taken for the write's next occurrence. */
function needsOwnRun(death: Death): boolean {
  return death.occurrence > 1 && !comesByChance(death);
}

/**
 * Deals the deaths of phases that follow each other to as few runs as it takes: for each run, those of each phase.
 * Deaths that share a run lie as far apart as they can.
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
