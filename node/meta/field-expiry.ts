/** Constants for the expiry of hash fields, shared by nodes and `pika import`. Times are milliseconds since 1970. */

/** The latest expiry that can be stored. */
export const MAX_FIELD_EXPIRY_MS = 2 ** 48 - 1;
/** The latest field expiry that commands accept, as in Redis. It is in the year 4199. */
export const MAX_COMMAND_EXPIRY_MS = 2 ** 46 - 1;
/** The RDB version of Redis 7.4, the first whose DUMP payloads and files can hold field expiries. */
export const FIELD_EXPIRY_RDB_VERSION = 12;
