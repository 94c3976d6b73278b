/** The delays with which a node slows its writers while flushes to the database are lagging. */

/** The delay of a write when the dirty limit is reached. */
export const MAX_WRITE_DELAY_MS = 50;

/**
 * A single delay cannot bound the dirty data, because many connections with large values still outrun the disk.
 * So above `dirtyLimits` times the dirty limit, a write waits for the flusher in steps of `delayMs`, for at most `limitMs`.
 */
export const OVERRUN = { dirtyLimits: 2, delayMs: 60, limitMs: 3000 };
