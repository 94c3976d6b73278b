/**
 * Counts stream changes that neither a command's reply nor its record reveals.
 * Keyspace notifications compare the counters before and after a command.
 */
export const streamFacts = { createdConsumers: 0, deletedConsumers: 0, trims: 0, deletions: 0 };
