/** What nodes and the import agree on about the expiries of hash fields. Times are milliseconds since 1970. */

/** The feature level that brought them. An older node could not read such a hash. */
export const FIELD_EXPIRY_LEVEL = 3;
/** The latest expiry that can be stored. */
export const MAX_FIELD_EXPIRY_MS = 2 ** 48 - 1;
/** The latest one that commands take, here as in Redis: in the year 4199. */
export const MAX_COMMAND_EXPIRY_MS = 2 ** 46 - 1;
/** That of Redis 7.4, the first whose payloads and files can hold them. */
export const FIELD_EXPIRY_RDB_VERSION = 12;
