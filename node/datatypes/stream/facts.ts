/** Counts of what neither the reply nor the record of a stream command shows. Keyspace notifications look at their growth. */
export const streamFacts = { createdConsumers: 0, deletedConsumers: 0, trims: 0, deletions: 0 };
