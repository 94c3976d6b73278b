/** JSON documents and Bloom filters, the types that Redis has as modules. */

/** The feature level that introduced JSON documents and Bloom filters. An older node could not read such a key. */
export const MODULE_TYPES_LEVEL = 4;

/** What TYPE replies, and the names in DUMP payloads and RDB files. */
export const JSON_TYPE_NAME = "ReJSON-RL";
export const BLOOM_TYPE_NAME = "MBbloom--";
